/** The loads of a seed (swarm.ts): what its clients do. Shapes only. */

export interface Load {
  readonly channels: number;
  readonly subscribers: number;
  /** Mean time between subscribes and unsubscribes, and between publishes, of one node. */
  readonly churnMs: number;
  readonly publishMs: number;
  /** Publishes in one turn, at most. */
  readonly burst: number;
  /** Pairs of a node and a channel that it publishes to every `hotMs`. */
  readonly hot: number;
  readonly hotMs: number;
  readonly degradedShare: number;
  readonly brokenShare: number;
  readonly maxPayload: number;
  /** Patterns that clients subscribe to as well, and the mean time between such events of one node. */
  readonly patterns: readonly string[];
  readonly patternChurnMs: number;
}

export type Patterns = Pick<Load, 'patterns' | 'patternChurnMs'>;

/** Channels with presence and their clients (presence-load.ts). */
export interface PresenceShape {
  readonly channels: number;
  /** Clients that come, go and come back elsewhere, and those that follow who is there. */
  readonly people: number;
  readonly watchers: number;
  /** Mean time until somebody does something, and the longest that one is away. */
  readonly stayMs: number;
  readonly awayMs: number;
  /** The world outside is told. */
  readonly hooks: boolean;
  /** Every second watcher only applies events and never fetches the list again. */
  readonly passiveWatchers?: boolean;
  /** The longest time that hooks take for a batch. Slow hooks still have a backlog when a partition heals. */
  readonly hookMs?: number;
}

/** Channels with history and their clients (history-load.ts). */
export interface HistoryShape {
  readonly channels: number;
  readonly size: number;
  readonly ttlMs: number;
  /** Clients that follow a channel, go away and come back. */
  readonly roamers: number;
  /** Mean time that a client stays on one node, and the longest that it is away. */
  readonly stayMs: number;
  readonly awayMs: number;
  /** Mean time between publishes of the whole mesh, and how many come in one turn at most. */
  readonly publishMs: number;
  readonly burst: number;
  /** Share of publishes with a key of the caller, and of those that are published twice. */
  readonly keyShare: number;
  readonly twiceShare: number;
  readonly maxPayload: number;
  /** Mean time until somebody has the messages of a channel removed; 0: nobody does. */
  readonly removeMs: number;
}
