/**
 * Gives a `LogConsumer` (history/ports.ts) write access to its logs, and replicates its cursor. The cursor is the first
 * offset that the consumer has not finished processing, so a new leader's consumer resumes from it. Frames and logs
 * store the cursor as `notifyOffset`.
 */

import type { Position } from '../../message/message.js';
import { type ChannelLog, laterNotifyOffset, type RetentionRule } from '../log/channel-log.js';
import type { LeaderState } from '../log/leader-state.js';
import { containsPosition } from '../log/position.js';
import type { LogStore } from './log-store.js';
import type { MemoryGroup } from './memory-group.js';

/** A log that this node leads. Each leadership transfer creates a new `leaderState`. */
export interface LedChannelLog {
  readonly channelLog: ChannelLog;
  readonly leaderState: LeaderState;
}

export class InternalLogs {
  private readonly logs: LogStore;
  constructor(private readonly group: MemoryGroup) {
    this.logs = group.logs;
  }

  /** Returns the log if this node is its leader and is ready, otherwise null. */
  ledChannelLog(name: string): LedChannelLog | null {
    const channelLog = this.logs.find(name);
    const leaderState = channelLog === undefined ? null : this.group.leadership.leaderStateOf(channelLog);
    return leaderState?.ready ? { channelLog: channelLog!, leaderState } : null;
  }

  /**
   * Starts the takeover if this node is assigned to lead the log but is not ready. Calls `then` once this node is
   * ready or the log is reassigned.
   */
  acquire(name: string, then: () => void): void {
    const channelLog = this.logs.get(name);
    const leaderState = this.group.leadership.leaderStateOf(channelLog);
    if (!this.group.leadership.isAssigned(channelLog)) this.logs.release(channelLog);
    else if (!leaderState?.ready) this.group.leader.park(channelLog, then, () => {});
  }

  /** Appends an entry. Returns false if too many entries are uncommitted. */
  write({ channelLog, leaderState }: LedChannelLog, data: Uint8Array, rule: RetentionRule): boolean {
    return this.group.leader.write(channelLog, leaderState, data, rule);
  }

  /** Sets and replicates the cursor. A cursor of 0 means that the consumer does not need any entries. */
  setCursor({ channelLog, leaderState }: LedChannelLog, notifyOffset: number): void {
    if (channelLog.notifyOffset === notifyOffset) return;
    channelLog.notifyOffset = notifyOffset;
    this.group.replicator.replicateCursor(channelLog, leaderState);
  }

  /** Moves the cursor past `last`. If leadership has moved, the new leader is informed. */
  advanceCursor(name: string, last: Position): void {
    const notifyOffset = last.offset + 1;
    const channelLog = this.logs.find(name);
    if (channelLog !== undefined && containsPosition(channelLog, last))
      channelLog.notifyOffset = laterNotifyOffset(channelLog.notifyOffset, notifyOffset);
    this.replicateCursor(name, last.epoch, notifyOffset);
  }

  /** Sends the cursor to the replicas, or to the leader if another node leads the log now. */
  replicateCursor(name: string, epoch: string, notifyOffset: number): void {
    const ledChannelLog = this.ledChannelLog(name);
    if (ledChannelLog !== null)
      return this.group.replicator.replicateCursor(ledChannelLog.channelLog, ledChannelLog.leaderState);
    const leader = this.group.peers.find(this.group.replicasOf(name)[0] ?? '');
    leader?.sendQueue.sendUnsequenced({ kind: 'notifyOffset', channel: name, epoch, notifyOffset });
  }
}
