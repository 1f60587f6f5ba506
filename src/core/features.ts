/**
 * Optional extensions of the peer protocol. Each node lists the features that it supports in HELLO and ACCEPT, and a node sends a
 * frame, field, enum value or request that belongs to a feature only to peers that listed it. Nodes of release 0.1.0 list none.
 * A relay re-encodes the handshake, so a session through a 0.1.0 relay has no features either.
 *
 * The names travel between nodes and must never change.
 */
export const ACK_NOTICES = 'ack-notices';
export const BADGES = 'badges';
export const BATCH_LOOKUP = 'batch-lookup';
export const CLIENT_ACTIVITY = 'client-activity';
export const CLUSTER_BACKUP = 'cluster-backup';
export const CONSUMERS = 'consumers';
export const CONDITIONAL_PUBLISH = 'conditional-publish';
export const CRASH_GUARD = 'crash-guard';
export const DEAD_LETTER_RETRY = 'dead-letter-retry';
export const DELETION_MARKS = 'deletion-marks';
export const DURABLE = 'durable';
export const DURABLE_AWAY = 'durable-away';
export const DURABLE_DISPLACE = 'durable-displace';
export const DURABLE_INCREMENTAL = 'durable-incremental';
export const DURABLE_LATENCY = 'durable-latency';
export const DURABLE_SILENCE = 'durable-silence';
export const ERASE = 'erase';
export const EARLY_SUBSCRIBE = 'early-subscribe';
export const EXCLUDE = 'exclude';
export const FORWARD = 'forward';
export const GATEWAY_ROLE = 'gateway-role';
export const HALTING_APPEND = 'halting-append';
export const HOOK_LIST = 'hook-list';
export const IDEMPOTENCY = 'idempotency';
export const JOINT_LEAVE = 'joint-leave';
export const LEADER_KEYS = 'leader-keys';
export const LOGIN_QUEUE = 'login-queue';
export const LOSS_REPORTS = 'loss-reports';
export const MAP_ADMIN = 'map-admin';
export const MAP_VALUE_CONDITION = 'map-value-condition';
export const MAP_WRITE_OPTIONS = 'map-write-options';
export const MAPS = 'maps';
export const OCCUPANCY = 'occupancy';
export const PAGE_BYTES = 'page-bytes';
export const PAGED_REPORTS = 'paged-reports';
export const PARTIAL_PURGE = 'partial-purge';
export const PRESENCE_SYNC = 'presence-sync';
export const PUSHER = 'pusher';
export const READ_WITHOUT_DATA = 'read-without-data';
export const SHARED_CONSUMERS = 'shared-consumers';
export const SHARED_RULES = 'shared-rules';
export const SHARED_SETTINGS = 'shared-settings';
export const PUSHER_CONNECTIONS = 'pusher-connections';
export const REBALANCE = 'rebalance';
export const RECURRING_DEADLINES = 'recurring-deadlines';
export const RETRY_KEYS = 'retry-keys';
export const REVOCATIONS = 'revocations';
export const SESSION_REVOCATIONS = 'session-revocations';
export const STORAGE_ADMIN = 'storage-admin';
export const STORAGE_REPORT = 'storage-report';
export const STREAMS = 'streams';
export const TIMELINE = 'timeline';
export const WALL_CLOCK = 'wall-clock';
export const WHEN_FULL = 'when-full';
export const ZONES = 'zones';

/**
 * The features, by the release that introduced them. If a release required a minimum version of its peers, it could remove the
 * checks for the features of that version and of all earlier ones, except `durable`, which also depends on the node's settings.
 */
const FEATURES_BY_RELEASE: Readonly<Record<string, readonly string[]>> = {
  '0.2.0': [
    'centrifuge-override', // A subscribe command from Centrifugo's server API can carry `override`.
    EXCLUDE, // The headers of a message can name a connection that must not receive it.
    IDEMPOTENCY, // The requests that reserve, release and commit idempotency keys.
    OCCUPANCY, // Presence reports and streams under occupancy keys (presence-log-name.ts).
    PRESENCE_SYNC, // The requests that confirm presence members and correct reported events, and correction entries in presence logs.
    PUSHER, // The request that counts the subscribers of Pusher channels.
  ],
  '0.3.0': [
    DURABLE, // Roster requests, `DurableBatch` and the `durable` flag. Only a node with a data directory lists it.
    PAGED_REPORTS, // Replica reports can follow the sync barrier (ReportProgress and ReportRequest).
    STORAGE_REPORT, // The request that returns a node's storage status for the admin API.
    ZONES, // Member records carry a zone, and replicas are placed by zone. Older nodes ignore the field.
  ],
  '0.4.0': [
    JOINT_LEAVE, // The request with which a leaving node waits for the history transfer of another.
  ],
  '0.5.0': [
    CLIENT_ACTIVITY, // The requests that list refusals, and that start, read and stop traces.
    CONSUMERS, // The requests that use and list named consumers, and that end their subscriptions.
    CONDITIONAL_PUBLISH, // The headers of an `Append` can begin with a condition, and its outcome can be `conflict`.
    DURABLE_INCREMENTAL, // Durable channels are taken over on demand and copied in pages, and members may lack a data directory.
    PAGE_BYTES, // A `Read` can limit the size of its response.
    SHARED_RULES, // `HistoryRules` carries the rules themselves, and every member applies the rules of all members.
    PUSHER_CONNECTIONS, // The request that counts the connections of a Pusher app.
    REVOCATIONS, // The requests that distribute and compare token revocations.
    STORAGE_ADMIN, // The requests that list stored channels and read a backup.
    STREAMS, // The request for resumable streams, and channel names that begin with `stream `.
  ],
  '0.6.0': [
    CRASH_GUARD, // The request with which a node asks for permission to exit after an uncaught exception.
    DURABLE_AWAY, // A roster can have members that are away, and a term can leave out a member that is silent.
    DURABLE_DISPLACE, // An uncommitted append can remove the entry that it displaces, and a takeover that loses it keeps the entry.
    MAPS, // The request that reads a map, an `Append` that writes to one, and the outcomes of such a write.
    SHARED_CONSUMERS, // The request that opens a consumer's subscription can carry `shared`, and a leader announces new consumers.
    SESSION_REVOCATIONS, // The same requests for revoked sessions and tokens, and the question whether a node has the lists.
    WHEN_FULL, // The outcome of an `Append` can be `full`.
  ],
  '0.7.0': [
    ACK_NOTICES, // A shared subscription can ask to be told when its consumer's position advances.
    DEAD_LETTER_RETRY, // The consumer request `retried`, and messages that only one worker pool receives.
    FORWARD, // The leader of a durable channel applies the `forward` entries of its history rule.
    LEADER_KEYS, // A leader checks the idempotency keys that have left its log, so a publisher need not reserve them.
    LOGIN_QUEUE, // The request for the number of waiting logins, by which a leaving node paces its drain.
    MAP_ADMIN, // The request that lists maps, and the `compacts` flag of the request that reads one.
    MAP_WRITE_OPTIONS, // A write to a map can carry a position as its condition, and the client that made it.
  ],
  '0.8.0': [
    DELETION_MARKS, // Segments and reports of durable channels say which removals were requested.
    DURABLE_LATENCY, // The request with which the nodes with disks compare their sync and response times.
    ERASE, // An entry can erase earlier ones, and the outcome of an `Append` can be `unknown_position`.
    EARLY_SUBSCRIBE, // The requests that let a node confirm a durable subscribe without a silent member.
    GATEWAY_ROLE, // Member records carry `node.role`, and gateways own no part of the ring. Older nodes ignore the field.
    REBALANCE, // The request that counts a node's clients and closes some of them.
  ],
  '0.9.0': [
    BADGES, // An eraser can be an edit, a purge sends notices, and requests create a consumer or query its position.
    DURABLE_SILENCE, // The requests with which the members agree that a replica is silent, before a probe has failed.
    'log-age', // Reports and full syncs of a log in memory carry its age. Older nodes ignore the field.
  ],
  '0.10.0': [
    READ_WITHOUT_DATA, // A `Read` can ask for entries without their payloads.
  ],
  '0.11.0': [
    WALL_CLOCK, // The request that reads a node's wall clock.
  ],
  '0.12.0': [
    MAP_VALUE_CONDITION, // A write to a map can require that the value which it replaces contains a text.
    RECURRING_DEADLINES, // The request that asks whether a node declares a recurring deadline.
    RETRY_KEYS, // A retry key can be reserved on just a majority of its replicas, and its commit can share a message's write.
  ],
  '0.14.0': [
    BATCH_LOOKUP, // The request that returns the interested nodes of many channels.
    HOOK_LIST, // The request that lists a node's presence and occupancy hooks.
    SHARED_SETTINGS, // Member records carry `cluster.ring`, and a request reads the other settings that must match.
  ],
  '0.15.0': [
    TIMELINE, // The requests that search a node's records for the past events of a trace.
  ],
  '0.16.0': [
    CLUSTER_BACKUP, // The requests that copy the files of a store, and that record the time of the last backup.
  ],
  '0.17.0': [
    HALTING_APPEND, // A leader honors `Append.haltsIfFull`.
    LOSS_REPORTS, // The requests by which a node tells another on which channels it may have missed publishes.
    PARTIAL_PURGE, // A `Read` that purges can name the last position to remove.
  ],
};

export const FEATURES: readonly string[] = Object.values(FEATURES_BY_RELEASE).flat();
