/**
 * Hidden streams (presence-stream-name.ts) as their author sees them: kept, handed over and read like the history of any channel, but nobody
 * publishes to them. Only their sequencer writes there, of its own accord (presence/reconciler.ts).
 */

import type { Position } from '../message.js';
import type { History } from './history.js';
import { containsPosition } from './position.js';
import type { LeaderState } from './replication/leader-state.js';
import { laterDue, type Stream } from './storage/stream.js';
import type { StreamRule, StreamStore } from './storage/stream-store.js';

/** A stream while this node leads it; after the next hand-over it is another `lead`. */
export interface LedStream {
  readonly stream: Stream;
  readonly lead: LeaderState;
}

export class InternalStreams {
  private readonly streams: StreamStore;
  constructor(private readonly history: History) {
    this.streams = history.streams;
  }

  /** Null while this node does not lead it. */
  led(name: string): LedStream | null {
    const stream = this.streams.find(name);
    const lead = stream === undefined ? null : this.history.leadership.leadOf(stream);
    return lead?.ready ? { stream: stream!, lead } : null;
  }

  /** Where it is this node's to lead, it does so as soon as that may be; then `then` is called, or when it is another's. */
  seek(name: string, then: () => void): void {
    const stream = this.streams.get(name);
    const lead = this.history.leadership.leadOf(stream);
    if (!this.history.leadership.isMine(stream)) this.streams.release(stream);
    else if (!lead?.ready) this.history.leader.park(stream, then, () => {});
  }

  /** False: it takes no more now. */
  write({ stream, lead }: LedStream, data: Uint8Array, rule: StreamRule): boolean {
    return this.history.leader.write(stream, lead, data, rule);
  }

  /** The world outside is to be told from that offset on; 0: of nothing. */
  tellFrom({ stream, lead }: LedStream, notifyOffset: number): void {
    if (stream.notifyOffset === notifyOffset) return;
    stream.notifyOffset = notifyOffset;
    this.history.replicator.told(stream, lead);
  }

  /** It was told up to there. Where another node leads the stream by now, that one hears of it. */
  told(name: string, last: Position): void {
    const notifyOffset = last.offset + 1;
    const stream = this.streams.find(name);
    if (stream !== undefined && containsPosition(stream, last))
      stream.notifyOffset = laterDue(stream.notifyOffset, notifyOffset);
    this.replicateNotifyOffset(name, last.epoch, notifyOffset);
  }

  /** Sends the notification offset to the replicas, or to the leader if another node leads the stream now. */
  replicateNotifyOffset(name: string, epoch: string, notifyOffset: number): void {
    const led = this.led(name);
    if (led !== null) this.history.replicator.told(led.stream, led.lead);
    else
      this.history.leaderOf(name)?.outbox.sendUnsequenced({ kind: 'notifyOffset', channel: name, epoch, notifyOffset });
  }
}
