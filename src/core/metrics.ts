/**
 * Every number that a node counts, with its help text and unit: names only, no library. observability/prometheus.ts turns the table into
 * Prometheus metrics with the prefix `lumesh_`; whoever counts something adds its row here.
 */

export interface MetricRow {
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly help: string;
  /** Name of the one label, for metrics that have one. */
  readonly label?: string;
  /** Upper bounds of a histogram's buckets, in the metric's unit. */
  readonly buckets?: readonly number[];
}

/** Gauges are read when asked for (observability/prometheus.ts `gauge`), counters and histograms are fed through the Meter port. */
export const METRICS = {
  connections: { type: 'gauge', help: 'Open client connections.', label: 'protocol' },
  subscriptions: { type: 'gauge', help: 'Subscriptions of local subscribers, to channels and to patterns.' },
  channels: { type: 'gauge', help: 'Channels with at least one local subscriber.' },
  patterns: { type: 'gauge', help: 'Patterns with at least one local subscriber.' },
  peers: {
    type: 'gauge',
    help: 'Members in the view, by state; detour: reached only through another one.',
    label: 'state',
  },
  peer_queue_bytes: { type: 'gauge', help: 'Bytes waiting to be sent to a peer.', label: 'peer' },
  peer_sent_bytes_total: { type: 'counter', help: 'Bytes of frames sent to peers, by lane.', label: 'lane' },
  peer_received_bytes_total: { type: 'counter', help: 'Bytes of frames received from peers, by lane.', label: 'lane' },
  messages_received_total: { type: 'counter', help: 'Messages received from clients.', label: 'protocol' },
  publishes_total: { type: 'counter', help: 'Publishes that entered the mesh at this node.' },
  deliveries_total: { type: 'counter', help: 'Messages handed to local subscribers.' },
  drops_total: { type: 'counter', help: 'Messages or connections given up, by reason.', label: 'reason' },
  tokens_rejected_total: { type: 'counter', help: 'Client tokens that were rejected, by reason.', label: 'reason' },
  jwks_fetch_errors_total: { type: 'counter', help: 'Failed requests for a JSON Web Key Set.' },
  log_lines_dropped_total: { type: 'counter', help: 'Log lines that standard output did not take.' },
  lookups_total: { type: 'counter', help: 'Times that an owner was asked who is interested in a channel.' },
  floods_total: {
    type: 'counter',
    help: 'Publishes sent to all or most of the view because nothing proved who is interested.',
  },
  gaps_total: { type: 'counter', help: 'Times that messages from a peer may have been missed.' },
  suspicions_total: { type: 'counter', help: 'Members that came under suspicion, as this node sees it.' },
  refutations_total: {
    type: 'counter',
    help: 'Times this node had to contradict what others said of it.',
    label: 'of',
  },
  publish_seconds: {
    type: 'histogram',
    help: 'Time from a publish to its complete counts, in seconds.',
    buckets: [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5],
  },
  peer_round_trip_seconds: {
    type: 'gauge',
    help: 'Round trip of the last canary to a peer, in seconds.',
    label: 'peer',
  },
  peer_dropped: {
    type: 'gauge',
    help: 'Messages that a peer did not get because its queue was full or it was out of reach for too long, since it is known.',
    label: 'peer',
  },
  leases: { type: 'gauge', help: 'Leases of channels, by side: granted to others, held from others.', label: 'side' },
  directory_entries: {
    type: 'gauge',
    help: 'Pairs of a channel that this node owns, or a pattern, and an interested node.',
  },
  publishes_waiting: { type: 'gauge', help: 'Publishes that wait for a look-up.' },
  subscribes_waiting: { type: 'gauge', help: 'Subscribes that wait until the whole mesh knows.' },
  history_streams: { type: 'gauge', help: 'Channels with history of which this node holds a copy.' },
  history_entries: { type: 'gauge', help: 'Messages in those copies.' },
  history_bytes: { type: 'gauge', help: 'Bytes of those copies, about; the limit is historyBytes.' },
  history_leading: { type: 'gauge', help: 'Channels with history whose sequencer this node is.' },
  history_appends_total: { type: 'counter', help: 'Messages that got a position here.' },
  history_append_seconds: {
    type: 'histogram',
    help: 'Time from a publish on a channel with history to its complete counts, at the publishing node, in seconds.',
    buckets: [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5],
  },
  history_publishes_failed_total: {
    type: 'counter',
    help: 'Publishes on channels with history that not all keepers acknowledged in time.',
  },
  history_handovers_total: { type: 'counter', help: 'Streams that this node took over as their sequencer.' },
  history_roots_total: {
    type: 'counter',
    help: 'Streams whose past could not be proved: their older positions are not recoverable.',
    label: 'reason',
  },
  history_evictions_total: { type: 'counter', help: 'Streams that lost their entries because of historyBytes.' },
  history_recoveries_total: { type: 'counter', help: 'Subscribers that came back with a position.', label: 'outcome' },
  history_received_total: {
    type: 'counter',
    help: 'Messages of channels with history that were read to fill a hole (healed), dropped as doubles, or channels that began anew (reset).',
    label: 'what',
  },
  idempotency_keys_total: {
    type: 'counter',
    help: 'Idempotency keys, by outcome: new, duplicate, failed (not published) or evicted (forgotten before the window ended).',
    label: 'outcome',
  },
  presence_clients: {
    type: 'gauge',
    help: 'Clients of this node on channels with presence, each counted on each of them.',
  },
  presence_channels: { type: 'gauge', help: 'Channels with somebody on them whose presence this node records.' },
  presence_changes_total: { type: 'counter', help: 'Changes of presence that this node recorded.', label: 'event' },
  presence_withheld_total: {
    type: 'counter',
    help: 'Changes that were sent to nobody, because the channel has too many members.',
  },
  presence_recalls_total: {
    type: 'counter',
    help: 'Times that a node was asked for all its clients on a channel, because what it said before differed.',
  },
  presence_untold_total: {
    type: 'counter',
    help: 'Changes that hooks never heard of, because they were too far behind.',
  },
  webhook_requests_total: {
    type: 'counter',
    help: 'Requests that told a webhook of presence, by outcome: delivered, failed and tried again, given_up.',
    label: 'outcome',
  },
  lua_callbacks_total: { type: 'counter', help: 'Lua callbacks that were started, by name.', label: 'callback' },
  lua_pauses_total: { type: 'counter', help: 'Times reading from a client paused because its callbacks wait.' },
  lua_errors_total: { type: 'counter', help: 'Lua callbacks that ended with an error, by name.', label: 'callback' },
  lua_callback_seconds: {
    type: 'histogram',
    help: 'Time that a Lua callback ran, waiting not included, in seconds.',
    buckets: [0.000005, 0.00001, 0.000025, 0.00005, 0.0001, 0.00025, 0.001, 0.005, 0.025, 0.1, 1],
  },
  lua_waiting: { type: 'gauge', help: 'Lua callbacks that wait for something now, by server.', label: 'server' },
  lua_memory_bytes: { type: 'gauge', help: 'Memory that a Lua VM uses, in bytes, by server.', label: 'server' },
  api_requests_total: { type: 'counter', help: 'Calls of back ends, by transport.', label: 'transport' },
  api_errors_total: { type: 'counter', help: 'Errors that back ends were answered with, by kind.', label: 'kind' },
  api_connections: { type: 'gauge', help: 'Open WebSocket API connections and gRPC streams.', label: 'transport' },
  queue_depth: { type: 'gauge', help: 'Values of mix.queue that wait for a consumer, by topic.', label: 'topic' },
  queue_unacknowledged: {
    type: 'gauge',
    help: 'Values of mix.queue that consumers have and did not acknowledge, by topic.',
    label: 'topic',
  },
  queue_bytes: { type: 'gauge', help: 'Bytes of all values of mix.queue that nobody is done with yet.' },
  certificate_ends_seconds: {
    type: 'gauge',
    help: 'Time until a certificate in use ends, in seconds; below 0 when it has.',
    label: 'cert',
  },
  queue_age_seconds: { type: 'gauge', help: 'Age of the oldest waiting value, in seconds.', label: 'topic' },
} as const satisfies Readonly<Record<string, MetricRow>>;

export type MetricName = keyof typeof METRICS;
type OfType<T extends MetricRow['type']> = {
  [K in MetricName]: (typeof METRICS)[K]['type'] extends T ? K : never;
}[MetricName];
export type CounterName = OfType<'counter'>;
export type GaugeName = OfType<'gauge'>;
export type HistogramName = OfType<'histogram'>;
