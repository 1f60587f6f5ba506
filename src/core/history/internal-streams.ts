/**
 * Gives the presence components write access to presence streams (presence-stream-name.ts). These streams are
 * replicated, transferred and read like channel history, but only their leader appends to them.
 */

import type { Position } from '../message.js';
import type { History } from './history.js';
import { containsPosition } from './position.js';
import type { LeaderState } from './replication/leader-state.js';
import { laterNotifyOffset, type Stream } from './storage/stream.js';
import type { StreamRule, StreamStore } from './storage/stream-store.js';

/** A stream that this node leads. Each leadership transfer creates a new `leaderState`. */
export interface LedStream {
  readonly stream: Stream;
  readonly leaderState: LeaderState;
}

export class InternalStreams {
  private readonly streams: StreamStore;
  constructor(private readonly history: History) {
    this.streams = history.streams;
  }

  /** Returns the stream if this node is its leader and is ready, otherwise null. */
  ledStream(name: string): LedStream | null {
    const stream = this.streams.find(name);
    const leaderState = stream === undefined ? null : this.history.leadership.leaderStateOf(stream);
    return leaderState?.ready ? { stream: stream!, leaderState } : null;
  }

  /**
   * Starts the takeover if this node is assigned to lead the stream but is not ready. Calls `then` once this node is
   * ready or the stream is reassigned.
   */
  acquire(name: string, then: () => void): void {
    const stream = this.streams.get(name);
    const leaderState = this.history.leadership.leaderStateOf(stream);
    if (!this.history.leadership.isAssigned(stream)) this.streams.release(stream);
    else if (!leaderState?.ready) this.history.leader.park(stream, then, () => {});
  }

  /** Appends an entry. Returns false if too many entries are uncommitted. */
  write({ stream, leaderState }: LedStream, data: Uint8Array, rule: StreamRule): boolean {
    return this.history.leader.write(stream, leaderState, data, rule);
  }

  /** Sets and replicates the first offset that presence hooks have not received yet (0 if there are no hooks). */
  setNotifyOffset({ stream, leaderState }: LedStream, notifyOffset: number): void {
    if (stream.notifyOffset === notifyOffset) return;
    stream.notifyOffset = notifyOffset;
    this.history.replicator.replicateNotifyOffset(stream, leaderState);
  }

  /** Records that hooks have received the entries up to `last`. If leadership has moved, the new leader is informed. */
  markNotified(name: string, last: Position): void {
    const notifyOffset = last.offset + 1;
    const stream = this.streams.find(name);
    if (stream !== undefined && containsPosition(stream, last))
      stream.notifyOffset = laterNotifyOffset(stream.notifyOffset, notifyOffset);
    this.replicateNotifyOffset(name, last.epoch, notifyOffset);
  }

  /** Sends the notification offset to the replicas, or to the leader if another node leads the stream now. */
  replicateNotifyOffset(name: string, epoch: string, notifyOffset: number): void {
    const ledStream = this.ledStream(name);
    if (ledStream !== null) this.history.replicator.replicateNotifyOffset(ledStream.stream, ledStream.leaderState);
    else
      this.history.leaderOf(name)?.outbox.sendUnsequenced({ kind: 'notifyOffset', channel: name, epoch, notifyOffset });
  }
}
