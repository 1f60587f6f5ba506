/** The options and the result of a repair. `lumesh storage repair --json` prints these types, so their fields must stay. */
import type { OffsetRange } from '../../../core/history/durable/model/store.js';

export interface RepairOptions {
  /** Keeps messages even if a lost record may have purged or erased them. */
  readonly keepDoubtful?: boolean;
  /** Repairs a store with losses although other nodes should have replicas of it. */
  readonly replicasLost?: boolean;
  readonly onProgress?: (progress: RepairProgress) => void;
}

export interface RepairProgress {
  readonly step: 'read' | 'written' | 'verified';
  readonly percent: number;
}

export type Problem =
  | 'channel_lost'
  | 'head_outdated'
  | 'log_differs'
  | 'epochs_lost'
  | 'state_lost'
  | 'state_outdated'
  | 'map_outdated'
  | 'map_cleared'
  | 'stream_removed'
  | 'continued';

export interface ChannelReport {
  readonly channel: string;
  /** The number of messages that the channel has after the repair. */
  readonly kept: number;
  /** The offsets of the messages that no readable record holds. */
  readonly lost: readonly OffsetRange[];
  /** The offsets of the readable messages that were left out, because they may have been purged or erased. */
  readonly withheld: readonly OffsetRange[];
  /** True if clients get `recovered: false` for their earlier positions. */
  readonly isReset: boolean;
  readonly problems: readonly Problem[];
}

export interface StoreReport {
  /** The store that was read, and the new data directory. */
  readonly source: string;
  readonly directory: string;
  /** True if the store's own checksum proves that the result has every record in its newest version. */
  readonly isComplete: boolean;
  readonly channels: number;
  /** This includes the log entries of maps. */
  readonly messages: number;
  /** The number of deleted or unused records that were left out. */
  readonly droppedRecords: number;
  readonly resetChannels: number;
  /** The number of messages that were saved in set-aside/ in the new directory. */
  readonly setAsideMessages: number;
  /** Sentences about the damage that does not concern a single channel. */
  readonly findings: readonly string[];
  /** If every channel was reset, this lists only those with a further problem. */
  readonly affected: readonly ChannelReport[];
}
