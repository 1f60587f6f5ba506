/**
 * A replication group stores one class of channels: `MemoryGroup` those in memory, and `DurableGroup` those on disk.
 * `History.groupFor` selects the group once per request, and everything else is the same for both.
 */

import type { HistoryRule } from '../../mesh-options.js';
import type { PublishRefusal } from '../../message/publish-refusal.js';
import type { Peer } from '../../peers/peer.js';
import type { AnyChannelLog } from '../log/channel-log.js';
import type { ClusterRules } from '../log/cluster-rules.js';
import type { AppendCallback } from '../log/leader-state.js';
import type { HistoryHost } from '../ports.js';
import type { AppendRequest, Leader } from './leader.js';
import type { MapWriter } from './led-log.js';
import type { ReadReply, ReadRequest } from './read-handler.js';

export interface GroupCounts {
  readonly logs: number;
  readonly entries: number;
  readonly bytes: number;
  readonly leading: number;
}

export interface ReplicationGroup {
  readonly isDurable: boolean;
  /** Null while this node cannot lead any channel of the group. */
  readonly leader: Leader | null;
  /** Returns the node IDs of the channel's replicas with the leader first, or an empty array if there is no leader. */
  replicasOf(channel: string): readonly string[];
  /** Returns why a publish with these headers cannot succeed soon, or null. */
  refusal(channel: string, headers?: string): PublishRefusal | null;
  /** Returns true if the group continues without a member that has stopped responding. */
  isLeftOut?(nodeId: string): boolean;
  /** Handles a publish from `peer`, or from this node if it is null. Refuses it unless this node leads the channel. */
  append(peer: Peer | null, request: AppendRequest, respond: AppendCallback): void;
  /** Handles a read. Refuses it unless this node leads the channel. */
  read(request: ReadRequest, reply: (response: ReadReply) => void): void;
  /** Returns this node's log for the channel, and whether this node is its ready leader. */
  inspect(channel: string): { readonly channelLog: AnyChannelLog | undefined; readonly leads: boolean };
  counts(): GroupCounts;

  viewChanged(): void;
  /** Passes batched entries and acknowledgements to the send queues at the end of a tick. */
  flush(): void;
  /** Returns true once a leaving node has transferred all the logs that it can. */
  handedOver(): boolean;
  stop(): void;
}

/** Follows the changes of durable channels. An attachment that it sets on the leader is stored in the same write. */
export interface LogObserver {
  /** These two are called on the leader. `erased` lists the offsets that the new entry erases. */
  appended(channel: string, erased: readonly number[]): void;
  purged(channel: string, upTo: number): void;
  /** Called when a replica has received attachments from its leader or in a takeover. */
  attachmentsChanged(channel: string, attachments: ReadonlyMap<string, Uint8Array>): void;
}

/** The `History` that a group belongs to. */
export interface GroupOwner {
  readonly host: HistoryHost;
  readonly policies: ClusterRules;
  readonly mapWriter: MapWriter;
  readonly logObserver: LogObserver;
  /** Returns the history rule of a channel or internal log, or null if it has none. */
  ruleFor(channel: string): HistoryRule | null;
  /** Called once all replicas have the log that this node inherited as the channel's leader. */
  leadershipBegan(channelLog: AnyChannelLog, isDurable: boolean): void;
  /** Announces the log's epochs to the interested nodes, which would otherwise need a read before the next delivery. */
  epochBegan(channelLog: AnyChannelLog, isDurable: boolean): void;
  /** If a durable channel that this node leads must keep its oldest message (`whenFull: refuse`), describes who needs it. */
  blockerOf(channel: string, headers: string): string | undefined;
  /** Resends the pending publishes and reads whose leader has changed. */
  retryRequests(): void;
  /** Gives publishes the time for a change of leaders. */
  extendPublishTimeouts(): void;
  /** Makes the local subscribers of the selected durable channels check for messages that they have missed. */
  checkSubscribed(isSelected: (channel: string) => boolean): void;
  /** Makes recoveries on durable channels wait until the leader has verified the position that this node has delivered. */
  markPositionsUnverified(): void;
  /**
   * Fetches the messages of these channels that local pattern subscribers have missed. Returns false if a channel's
   * position is unknown, or known only since an epoch for which `isLater` is true.
   */
  checkPatterns(channels: Iterable<string>, isLater: (epoch: string) => boolean): boolean;
  /** Makes the channel's leader take it over, and calls `done` once it serves reads. A timeout does not call `done`. */
  awaitLeader(channel: string, done: () => void): void;
  /** Sets the part of `historyBytes` that is not available to channels in memory. */
  reserveMemory(bytes: number): void;
}
