/**
 * Why a message or a connection was given up: the labels of `drops_total`, each with what happened and what its operator can do.
 * Whoever counts a new reason adds its row here; docs/operations.md has the same table.
 */
import type { Log, LogFields, Meter } from './ports.js';

export interface Drop {
  readonly what: string;
  readonly cure: string;
  /** It happens on any healthy node: counted, but no event. */
  readonly routine?: true;
}

/**
 * Counts one, and says whose it was: who looks for the cause wants to know which. It may be said of thousands: the node writes the first
 * ones, and how many more there were (node/admin/drop-log-limiter.ts).
 */
export function recordDrop(
  { log, meter }: { readonly log: Log; readonly meter: Pick<Meter, 'count'> },
  reason: string,
  whose: LogFields,
): void {
  meter.count('drops_total', 1, reason);
  const { what, cure, routine } = DROPS[reason];
  if (!routine) log.warn(what, { event: 'limit', reason, ...whose, cure });
}

/** How a client is named in such a line. */
export const clientFields = (client: {
  readonly id: string;
  readonly user: string;
  readonly remoteAddress: string;
}): LogFields => ({ client: client.id, user: client.user, address: client.remoteAddress });

export const DROPS: Readonly<Record<string, Drop>> = {
  slow_consumer: {
    what: 'More than `maxBackpressureBytes` would have waited for a client, and it was closed.',
    cure: 'Look at that client; raise the bound if bursts are large.',
  },
  slow_consumer_skipped: {
    what: 'More than `maxBackpressureBytes` would have waited for a client, and a message to it was left out (`slowConsumerPolicy: drop`).',
    cure: 'Look at that client; raise the bound if bursts are large.',
  },
  subscribe_backlog: {
    what: 'A client has asked for a channel, and more came on it than is kept until the mesh knows: 1 MB (Centrifugo), or 1,000 messages (Redis). The rest was left out.',
    cure: 'Does a node answer late? `lumesh members` has the round trips.',
  },
  history_bytes: {
    what: 'All kept messages together would have had more than `historyBytes`: the channels that were longest without a message lost theirs, and who comes back to them is told that it missed something.',
    cure: 'Raise it, or keep fewer messages of each channel (`history.0.size`).',
  },
  waiting_bytes: {
    what: 'More than `maxBufferedBytes` waited for all clients together; those for whom most waited were cut off.',
    cure: 'Look at who does not read, or give the node more memory.',
  },
  unfinished: {
    what: 'More than `maxBufferedBytes` had come of requests and messages that were not whole, or that scripts did not take; those that had begun first were refused.',
    cure: 'Look at who stops half way, and at what scripts wait for, or give the node more memory.',
  },
  too_many_calls: {
    what: 'Calls of a back end were refused: over `api.requestsPerSecond`, or on one connection over `api.connectionRequestsPerSecond`.',
    cure: 'Raise the limit, or look at that back end.',
  },
  slow_back_end: {
    what: 'A back end did not read what it asked for and was closed.',
    cure: 'Read faster, or use several connections.',
  },
  silent_back_end: {
    what: 'A back end did not answer pings, or did not end a request that it had begun, and was closed.',
    cure: 'Its network is gone, or it stands still.',
  },
  unanswered: {
    what: 'A client went on sending beyond `maxBackpressureBytes` (Centrifugo over HTTP: 1 MB) while nothing of it was taken, or sent 40,000 messages at once, and was closed.',
    cure: 'Look at that client.',
  },
  control_frames: {
    what: 'A WebSocket client sent more than 1,000 pings and pongs within a tenth of `idleTimeoutSeconds`, and was closed with 1008.',
    cure: 'Look at that client.',
  },
  unsent: {
    what: 'A client was gone while bytes for it still waited here: messages counted as success that it did not get.',
    cure: 'See [what success means](#what-success-means).',
    routine: true,
  },
  closed: {
    what: 'A message was for a client that is being closed.',
    cure: 'Nothing: it has gone.',
    routine: true,
  },
  idle_timeout: {
    what: 'A client was silent for `idleTimeoutSeconds` and was closed.',
    cure: 'Nothing; if clients should stay, let them send pings.',
    routine: true,
  },
  handshake_timeout: {
    what: 'A script did not answer `on_handshake` in time.',
    cure: 'Look at what it waits for.',
  },
  protocol_error: {
    what: 'A client broke the protocol of its port, or the `protocol_input` of a script refused what it sent, and it was closed.',
    cure: 'Look at that client.',
  },
  invalid_utf8: {
    what: 'A client sent text that is no UTF-8 and was closed.',
    cure: 'Let it send binary messages.',
  },
  too_large: {
    what: 'A client sent more than `maxPayloadBytes` and was closed.',
    cure: 'Raise the bound, or look at the client.',
  },
  packet_too_large: {
    what: 'A TCP client sent a packet of more than `maxPayloadBytes` and was closed.',
    cure: 'Raise the bound, or look at the client.',
  },
  encode_failed: {
    what: 'The `protocol_encode` of a script gave nothing for a message.',
    cure: 'The log has its error.',
  },
  on_publish_failed: {
    what: 'The `on_publish` of a script failed, so those who asked for positions did not get a message.',
    cure: 'The log has its error.',
  },
  binary_event: {
    what: 'A binary message was on a channel that somebody follows as server-sent events, which are text.',
    cure: 'Publish text there, or base64.',
  },
  origin: {
    what: 'A web page that is not in `origins` wanted to connect.',
    cure: 'Add its origin, if it is yours.',
  },
  head_too_large: {
    what: 'An upgrade request had more than `maxHeaderBytes`.',
    cure: 'Raise the bound; large cookies are the usual cause.',
  },
  proxy_header: {
    what: 'A trusted proxy sent a broken PROXY header.',
    cure: 'The log names it.',
  },
  connection_limit: {
    what: 'A connection was refused: `maxConnections` were there.',
    cure: 'Raise it, or add nodes.',
  },
  too_many_connections: {
    what: 'A client of the Redis door was refused: `api.maxConnections` were there.',
    cure: 'Raise it, or look at who connects.',
  },
  no_descriptors: {
    what: 'The process had no file descriptors left; its ports for clients were closed until it had (counted once per burst).',
    cure: 'Raise `ulimit -n` (LimitNOFILE), or lower `maxConnections`.',
  },
  pending_messages: {
    what: 'A client that kept sending while its callback waited was closed.',
    cure: 'Look at what the script waits for, and at `lua.pendingMessages`.',
  },
  too_many_subscriptions: {
    what: 'A connection wanted more than `maxSubscriptions` channels and patterns.',
    cure: 'Raise it, or look at the script.',
  },
  too_many_patterns: {
    what: 'Clients wanted more patterns than one connection, or this node (`cluster.maxPatterns`), may have.',
    cure: 'Raise it, or look at the script.',
  },
  presence_too_large: {
    what: 'A client is listed in presence without its `info`, because `info` is over 1 KB, `user` is over 255 bytes, or one of them is invalid Unicode. An invalid `user` is omitted too.',
    cure: 'Shorten the `info` or `user` that the token, proxy or script sets.',
  },
  too_many_channels: {
    what: 'Clients of this node wanted more channels than there is memory for: a quarter of what V8 may use.',
    cure: 'Who has so many? Lower `maxSubscriptions`, give the node more memory, or spread its clients over more nodes.',
  },
  queue_full: {
    what: '`mix.queue.push` failed: the topic has `lua.queue.topicSize` values.',
    cure: 'Is a consumer running? `queue_age_seconds` says since when not.',
  },
  queue_topics: {
    what: '`mix.queue.push` failed: there are `lua.queue.maxTopics` topics.',
    cure: 'Does a script make up names of topics?',
  },
  queue_bytes: {
    what: '`mix.queue.push` failed: all topics together keep `lua.queue.maxBytes`.',
    cure: 'Is a consumer running, and does it acknowledge?',
  },
  context_full: {
    what: 'A context would have had more than `lua.contextBytes`.',
    cure: 'What does the script, or a back end, keep there?',
  },
  redis_full: {
    what: 'Scripts asked a Redis for more than `maxPending` at once.',
    cure: 'Is that server slow? Its calls are waiting.',
  },
  http_full: {
    what: 'Scripts had more than `maxPending` HTTP requests at once.',
    cure: 'Is that server slow? Its calls are waiting.',
  },
  peer_queue_full: {
    what: 'More than `cluster.queueBytes` or `cluster.queueFrames` would have waited for a peer, and messages were not sent to it.',
    cure: 'The link or the peer is overloaded: `lumesh members` shows which.',
  },
  peer_denied: {
    what: 'Two nodes refused each other: their cluster names, secrets or protocols differ, a certificate is not accepted, or both have one `node.id`.',
    cure: 'The log names it.',
  },
  peer_openings: {
    what: 'Too many connections to the peers’ port at once that had not become links.',
    cure: 'Something else talks to `cluster.port`.',
  },
  peer_silent: {
    what: 'A connection to the peers’ port that never became a link.',
    cure: 'Something else talks to `cluster.port`.',
  },
  frame_too_large: {
    what: 'A frame between nodes over `cluster.maxFrameBytes`.',
    cure: 'Is the setting the same on all nodes?',
  },
  malformed_batch: {
    what: 'A peer sent what this node does not understand.',
    cure: 'Are their versions neighbours?',
  },
};
