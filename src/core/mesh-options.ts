/** Who the node is. */
export interface NodeIdentity {
  /** Stable across restarts, unique in the mesh. */
  readonly nodeId: string;
  /** host:port that peers dial. */
  readonly address: string;
  /** host:port of the HTTP API, for people and tools; may be empty. */
  readonly api: string;
  readonly version: string;
  /** The protocol features that the node announces. Defaults to all of features.ts; an empty list behaves like release 0.1.0. */
  readonly features?: readonly string[];
}

/** The numbers of the mesh. */
export interface Tuning {
  /** Timings of failure detection (membership/timing-profiles.ts): local finds a silent host in 3 s, lan in 10 s, wan tolerates slow links. */
  readonly profile: 'local' | 'lan' | 'wan';
  /** Up to so many members, each owns every channel. Higher: more memory and traffic per node; lower: look-ups on cold channels. Same on all nodes. */
  readonly replicateAllUpTo: number;
  /** Owners of a channel in a larger mesh. Higher: more acknowledgements per subscribe; lower: fewer crashes survived without flooding. Same on all nodes. */
  readonly replicas: number;

  /** Whether this node may begin a mesh alone: when every seed refused the connection (auto), also when seeds do not answer (always), never. */
  readonly beginAlone: 'auto' | 'always' | 'never';
  /** Seeds that all refused for so long leave the node alone in a mesh of its own. Lower: two nodes started together may each begin alone. */
  readonly seedsRefusedMs: number;
  /** So long nodes that are all joining wait for a seed that does not answer, before they begin a mesh together. Lower: more meshes begin split. */
  readonly seedsUnreachableMs: number;
  /** First pause before a failed dial is tried again; doubles up to `redialMaxMs`, with jitter. Lower: more dials at dead hosts. */
  readonly redialMinMs: number;
  readonly redialMaxMs: number;
  /** A link whose handshake is not done by then is closed. Lower: slow hosts never join. */
  readonly handshakeMs: number;
  /** One dead member or seed is dialed again every so often, and seeds' names are looked up. Default: the profile's. */
  readonly healMs: number;
  readonly lookUpMs: number;
  /** How long a member waits to be dialed, or to dial, before it asks a third one to relay (rule 15). */
  readonly relayAfterMs: number;

  /**
   * A view change is announced to every member; the next announcement waits members / this seconds after the last one, so
   * that a burst of joins is few rounds. Lower: less traffic in bursts, later subscribes.
   */
  readonly announcementsPerSecond: number;
  /** Registrations gather for so long before they leave (rule 4). Higher: fewer frames and slower subscribes. */
  readonly registerBatchMs: number;
  /** Interest outlives its last subscriber by so long, so that churn costs nothing (rule 4); of the last 100,000 channels. Higher: more stray messages. */
  readonly lingerMs: number;
  /** A subscribe (rule 5) or a history read fails after this time. The default outlasts the profile's failure detection. */
  readonly subscribeTimeoutMs: number;
  /** Memory for the channels that have a local subscriber, and for its subscriptions, about; one more is refused with `node_limit`. */
  readonly subscriptionBytes: number;
  /**
   * Patterns that may have a local subscriber at once; one more is refused with `node_limit`. Higher: more to tell each new
   * peer, and more to compare with every publish of the mesh for those that begin alike.
   */
  readonly maxPatterns: number;
  /** Channels looked at in one turn after a view change. Higher: settles sooner, blocks the event loop longer. */
  readonly walkChannels: number;

  /** A publish whose nodes have not all answered by then is incomplete (rule 13). */
  readonly publishTimeoutMs: number;
  /** Publishes that may wait for one channel's look-up; one more is refused. */
  readonly lookupQueue: number;
  /** Publishes that may wait for look-ups of all channels; one more is refused. */
  readonly lookupQueueTotal: number;
  /** The second owner is asked after this, and the look-up given up after that (rule 17). */
  readonly lookupHedgeMs: number;
  readonly lookupGiveUpMs: number;
  /** Whole-view sends per second, and how many may come at once (rule 17). Higher: more traffic while the view is in doubt. */
  readonly floodsPerSecond: number;
  readonly floodBurst: number;
  /** From so many publishes per second on, a channel's publisher asks for a lease (rule 9). */
  readonly leaseFromPerSecond: number;
  /** Time a publisher keeps an owner's answer (rule 9). Higher: fewer look-ups, later acknowledgement when a holder dies. */
  readonly leaseMs: number;
  /** An owner waits that much longer than the holder keeps: ten percent of clock drift and this. */
  readonly leaseGraceMs: number;
  /** Lease records an owner keeps, and leases a publisher holds; beyond it questions are answered without lease. */
  readonly maxLeases: number;

  /** Bound of what waits for one peer or is not acknowledged by it (rule 14). Beyond it, messages to that peer are refused. */
  readonly queueBytes: number;
  readonly queueFrames: number;
  /** A lane that takes nothing for so long closes the session (rule 14). */
  readonly stalledMs: number;
  /** How often stalled lanes and the join gate's patience are looked at. */
  readonly watchMs: number;
  /** Time for a lost session to come back before its unsent messages are given up (rule 16). */
  readonly resumeMs: number;

  /** A request to another node fails when it is not answered by then. */
  readonly askTimeoutMs: number;
  /** Requests to one peer that may wait for an answer; one more fails. */
  readonly maxAsks: number;
  /** One peer is sent a canary every so often, each in turn; a new session at once. Lower: fresher round trips for people, more wakes at rest. */
  readonly canaryEveryMs: number;
  /** The longest a leave waits for the others at each of its steps (rule 18). */
  readonly leaveStepMs: number;

  /** Bytes of history of a node, all copies together; beyond it the streams that were longest without a message lose their entries. */
  readonly historyBytes: number;
  /**
   * So many entries of the last two `publishTimeoutMs` stay where the channel's rule keeps fewer and half of `historyBytes` is free. Higher: fewer
   * messages that come twice, or are missed, on a busy channel that gets another sequencer.
   */
  readonly historyRecent: number;
  /** Positions of a channel without messages are remembered so long. Higher: memory for channels that nobody uses. */
  readonly historyMetaTtlMs: number;
  /** A stream that is used again within that time stays awake (history/storage/idle-streams.ts). Higher: more memory, less work for channels that are used now and then. */
  readonly historyAwakeMs: number;
  /** One that has slept for so long is compressed (history/storage/log.ts). Higher: the same. */
  readonly historyCompressMs: number;
  /** Publishes on channels with history that may wait for their sequencer at the publishing node, and their bytes. */
  readonly historyQueue: number;
  readonly historyQueueBytes: number;
  /** Messages, and their bytes, that are held for one channel while a hole is read or a subscriber recovers. */
  readonly historyHeld: number;
  readonly historyHeldBytes: number;
  /** Whole copies that may be under way to one keeper. Higher: a rejoined node is whole sooner, and its link busier. */
  readonly historyCopies: number;

  /** A client with a user that goes counts as there for so long, in case that user comes back; 0: it does not. */
  readonly presenceGraceMs: number;
  /** With more members than that on a channel, single changes are sent to nobody. Higher: more traffic, members times changes. */
  readonly presenceChangesUpTo: number;
  /** Members in one answer to who is there. */
  readonly presenceListed: number;

  /** How long an idempotency key suppresses further publishes with that key. */
  readonly idempotencyWindowMs: number;
  /** The memory for idempotency keys on one node. Above it, the oldest keys are evicted. */
  readonly idempotencyBytes: number;
}

export const DEFAULTS: Tuning = {
  profile: 'lan',
  replicateAllUpTo: 8,
  replicas: 3,
  beginAlone: 'auto',
  seedsRefusedMs: 2000,
  seedsUnreachableMs: 10_000,
  redialMinMs: 100,
  redialMaxMs: 5000,
  handshakeMs: 5000,
  healMs: 5000,
  lookUpMs: 30_000,
  relayAfterMs: 3000,
  announcementsPerSecond: 2000,
  registerBatchMs: 2,
  lingerMs: 30_000,
  subscribeTimeoutMs: 22_000,
  subscriptionBytes: 1_073_741_824,
  maxPatterns: 10_000,
  walkChannels: 2000,
  publishTimeoutMs: 2000,
  lookupQueue: 4096,
  lookupQueueTotal: 65_536,
  lookupHedgeMs: 50,
  lookupGiveUpMs: 150,
  floodsPerSecond: 500,
  floodBurst: 500,
  leaseFromPerSecond: 3,
  leaseMs: 5000,
  leaseGraceMs: 500,
  maxLeases: 100_000,
  queueBytes: 16_777_216,
  queueFrames: 65_536,
  stalledMs: 10_000,
  watchMs: 250,
  resumeMs: 5000,
  askTimeoutMs: 2000,
  maxAsks: 65_536,
  canaryEveryMs: 5000,
  leaveStepMs: 5000,
  historyBytes: 268_435_456,
  historyRecent: 100,
  historyMetaTtlMs: 3_600_000,
  historyAwakeMs: 1000,
  historyCompressMs: 10_000,
  historyQueue: 65_536,
  historyQueueBytes: 16_777_216,
  historyHeld: 10_000,
  historyHeldBytes: 16_777_216,
  historyCopies: 256,
  presenceGraceMs: 0,
  presenceChangesUpTo: 1000,
  presenceListed: 10_000,
  idempotencyWindowMs: 300_000,
  idempotencyBytes: 67_108_864,
};

/** One entry of the configuration's `history`. */
export interface HistoryRule {
  /** Patterns of channels (core/pattern.ts). */
  readonly channels: readonly string[];
  /** Entries kept of a channel; 0: none, the rule is for presence alone. */
  readonly size: number;
  readonly ttlMs: number;
  /** The mesh knows who is on these channels. */
  readonly presence?: boolean;
}

export interface MeshOptions {
  readonly node: NodeIdentity;
  readonly tuning?: Partial<Tuning>;
  /** Channels with a history (docs/history.md); none without. */
  readonly history?: readonly HistoryRule[];
}
