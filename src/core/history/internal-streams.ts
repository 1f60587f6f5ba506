/**
 * Hidden streams (presence-stream-name.ts) as their author sees them: kept, handed over and read like the history of any channel, but nobody
 * publishes to them. Only their sequencer writes there, of its own accord (presence/reconciler.ts).
 */
import type { Message, Position } from '../message.js';
import type { Peer } from '../peers/peer.js';
import { containsPosition } from './position.js';
import type { Leader } from './replication/leader.js';
import type { LeaderState } from './replication/leader-state.js';
import type { Leadership } from './replication/leadership.js';
import type { MembersOf } from './replication/read-handler.js';
import type { Replicator } from './replication/replicator.js';
import { laterDue, type Stream } from './storage/stream.js';
import type { StreamRule, StreamStore } from './storage/stream-store.js';

/** Who writes them. */
export interface InternalStreamWriter {
  /** This node leads that stream from now on, and all keepers have what was there. */
  began(name: string): void;
  /** All keepers have that entry. False: it is not to be sent to anybody. */
  committed(message: Message): boolean;
  readonly members: MembersOf;
}

/** A stream while this node leads it; after the next hand-over it is another `lead`. */
export interface LedStream {
  readonly stream: Stream;
  readonly lead: LeaderState;
}

export class InternalStreams {
  constructor(
    private readonly streams: StreamStore,
    private readonly succession: Pick<Leadership, 'leadOf' | 'isMine'>,
    private readonly sequencer: Pick<Leader, 'write' | 'park'>,
    private readonly copies: Pick<Replicator, 'told'>,
    /** Another node that is the stream's sequencer. */
    private readonly leaderOf: (name: string) => Peer | undefined,
    /** False leaves the rule `told-to-keepers` out. */
    private readonly spread: boolean,
  ) {}

  /** Null while this node does not lead it. */
  led(name: string): LedStream | null {
    const stream = this.streams.find(name);
    const lead = stream === undefined ? null : this.succession.leadOf(stream);
    return lead?.ready ? { stream: stream!, lead } : null;
  }

  /** Where it is this node's to lead, it does so as soon as that may be; then `then` is called, or when it is another's. */
  seek(name: string, then: () => void): void {
    const stream = this.streams.get(name);
    const lead = this.succession.leadOf(stream);
    if (!this.succession.isMine(stream)) this.streams.release(stream);
    else if (!lead?.ready) this.sequencer.park(stream, then, () => {});
  }

  /** False: it takes no more now. */
  write({ stream, lead }: LedStream, data: Uint8Array, rule: StreamRule): boolean {
    return this.sequencer.write(stream, lead, data, rule);
  }

  /** The world outside is to be told from that offset on; 0: of nothing. */
  tellFrom({ stream, lead }: LedStream, due: number): void {
    if (stream.notifyOffset === due) return;
    stream.notifyOffset = due;
    this.copies.told(stream, lead);
  }

  /** It was told up to there. Where another node leads the stream by now, that one hears of it. */
  told(name: string, last: Position): void {
    const due = last.offset + 1;
    const stream = this.streams.find(name);
    if (stream !== undefined && containsPosition(stream, last))
      stream.notifyOffset = laterDue(stream.notifyOffset, due);
    if (!this.spread) return;
    const led = this.led(name);
    if (led !== null) this.copies.told(led.stream, led.lead);
    else this.leaderOf(name)?.outbox.sendUnsequenced({ kind: 'told', channel: name, epoch: last.epoch, due });
  }
}
