/**
 * What this node has for one peer: control frames, small data frames, and the numbered frames (publishes) that stay here
 * until the peer acknowledged them, so that a session that comes back can go on where it stopped (rules 14 and 16).
 * Everything of one event-loop turn leaves as one batch per lane.
 */
import type { ControlFrame, DataFrame, Dropped, Frame, NumberedFrame } from '../frames/index.js';
import type { Tuning } from '../mesh-options.js';
import { bytesOf, type Message, type Position } from '../message.js';
import type { LinkId, Links } from '../ports.js';
import type { PublishTracker } from './publish-tracker.js';

/** Where a subscriber count is remembered: a row of the directory, or of a lease. */
export interface Counted {
  lastCount: number;
}

/** So many publishes were refused, on these channels. */
type Refused = Pick<Dropped, 'count' | 'channels'>;

/** A numbered frame that the peer has not acknowledged. It is made when it is sent, and its number is its place. */
interface InFlight {
  readonly content: Message | Refused;
  pending: PublishTracker | null;
  /** Null for one that may come again, and is answered with nothing then. */
  row: Counted | null;
}

export type OutboxLimits = Pick<Tuning, 'queueBytes' | 'queueFrames'>;

/** Channel names a DROPPED frame carries; beyond it the receiver takes any channel as hit. */
const NAMED_DROPS = 64;
/** What a frame costs beside its payload and channel: about what it takes in memory. */
const FRAME_BYTES = 64;
/** One batch carries at most so many numbered frames, and no further one once they are over so many bytes. */
const BATCH_FRAMES = 4096;
const BATCH_BYTES = 1_048_576;
/** Compact the ring when so many entries in front of it are done. */
const COMPACT = 1024;

const NOWHERE: Position = { epoch: '', offset: 0 };

export class Outbox {
  /** Bytes of the numbered frames that wait or are not acknowledged. */
  bytes = 0;
  /** Publishes that the peer does not get. */
  refused = 0;
  /** Since when a lane takes nothing, for each lane; null while it does. */
  private controlFull: number | null = null;
  private dataFull: number | null = null;

  private control: ControlFrame[] = [];
  private loose: DataFrame[] = [];
  /** Unacknowledged numbered frames; those before `head` are done. `flight[head]` has number `firstSeq`. */
  private flight: InFlight[] = [];
  private head = 0;
  private firstSeq = 1;
  /** Number of the next frame to hand to the link. */
  private nextToSend = 1;
  /** Every frame below it is acknowledged or its time is over. */
  private nextToExpire = 1;
  /**
   * For each call of `expire`, as long as something is waited for, its time and the last number then: to read the clock at each publish
   * costs a twentieth of it.
   */
  private readonly looks: { readonly at: number; readonly lastSeq: number }[] = [];
  /** Those that the peer was not told of yet, and their channels. */
  private untold = 0;
  private untoldChannels: string[] = [];

  constructor(
    readonly nodeId: string,
    /** Names this numbering: another process, or the same after it forgot the peer, has another. */
    readonly epoch: number,
    private readonly limits: OutboxLimits,
    private readonly links: Links,
    /** Asks for a `flush` at the end of the turn. */
    private readonly wake: () => void,
  ) {}

  /** Numbered frames that wait or are not acknowledged. */
  get frames(): number {
    return this.flight.length - this.head;
  }
  get lastSeq(): number {
    return this.firstSeq + this.frames - 1;
  }
  /** Control and small data frames that wait. */
  get waiting(): number {
    return this.control.length + this.loose.length;
  }

  sendControl(frame: ControlFrame): void {
    this.control.push(frame);
    this.wake();
  }
  sendUnsequenced(frame: DataFrame): void {
    this.loose.push(frame);
    this.wake();
  }

  /** Takes a publish; false when the bound is reached, and then the peer is told how many were refused. */
  publish(message: Message, pending: PublishTracker | null, row: Counted | null): boolean {
    const size = sizeOf(message);
    this.reportDrops();
    if (this.untold > 0 || !this.hasRoom(size)) {
      this.refuse(message.channel);
      return false;
    }
    this.bytes += size;
    this.flight.push({ content: message, pending, row });
    pending?.expect(this.nodeId);
    this.wake();
    return true;
  }

  private hasRoom(size: number): boolean {
    return this.frames < this.limits.queueFrames && this.bytes + size <= this.limits.queueBytes;
  }

  /** The peer does not get a publish on that channel, and hears of it by and by. */
  refuse(channel: string): void {
    this.refused++;
    this.untold++;
    if (this.untold > NAMED_DROPS) this.untoldChannels = [];
    else if (!this.untoldChannels.includes(channel)) this.untoldChannels.push(channel);
  }

  /**
   * Between what was sent before and after them, once half of the queue is free; until then all others are refused, too. A link that
   * is too slow would else take one for each that it sent, and every one of them would bring a gap.
   */
  reportDrops(): void {
    if (this.untold === 0 || this.frames * 2 > this.limits.queueFrames || this.bytes * 2 > this.limits.queueBytes)
      return;
    const content = { count: this.untold, channels: this.untoldChannels };
    this.untold = 0;
    this.untoldChannels = [];
    this.bytes += FRAME_BYTES;
    this.flight.push({ content, pending: null, row: null });
    this.wake();
  }

  /** Hands what waits to the link, as far as its lanes take it. */
  flush(link: LinkId, now: number): void {
    if (this.control.length > 0 && this.controlFull === null) {
      const batch = this.control;
      this.control = [];
      if (!this.links.send(link, 'control', batch)) this.controlFull = now;
    }
    while (this.dataFull === null && (this.loose.length > 0 || this.nextToSend <= this.lastSeq)) {
      const batch: Frame[] = this.loose;
      this.loose = [];
      const last = Math.min(this.lastSeq, this.nextToSend + BATCH_FRAMES - 1);
      let room = BATCH_BYTES;
      while (this.nextToSend <= last && room > 0) {
        const { content } = this.flight[this.head + this.nextToSend - this.firstSeq];
        batch.push(frameOf(content, this.nextToSend));
        room -= sizeOf(content);
        this.nextToSend++;
      }
      if (!this.links.send(link, 'data', batch)) this.dataFull = now;
    }
  }

  drained(lane: 'control' | 'data'): void {
    if (lane === 'control') this.controlFull = null;
    else this.dataFull = null;
    this.wake();
  }

  get takesControl(): boolean {
    return this.controlFull === null;
  }
  /** The data lane takes more now. */
  get takesData(): boolean {
    return this.dataFull === null;
  }

  /** Since when a lane takes nothing; null when both do (rule 14). */
  get stalledSince(): number | null {
    if (this.controlFull === null) return this.dataFull;
    return this.dataFull === null ? this.controlFull : Math.min(this.controlFull, this.dataFull);
  }

  /** Applies the peer's counts: triples (frames, success, fail) from number `seq` on. False when they do not fit what was sent. */
  delivered(seq: number, counts: readonly number[]): boolean {
    if (seq !== this.firstSeq || counts.length % 3 !== 0) return false;
    let frames = 0;
    for (let i = 0; i < counts.length; i += 3) frames += counts[i];
    if (this.firstSeq + frames > this.nextToSend) return false;
    for (let i = 0; i < counts.length; i += 3) {
      const success = counts[i + 1];
      const fail = counts[i + 2];
      for (let run = counts[i]; run > 0; run--) this.acknowledge(success, fail);
    }
    this.compact();
    this.reportDrops();
    return true;
  }

  /** The peer answers something that the data lane has carried: where that is still full it is slow, not stalled. */
  answered(now: number): void {
    if (this.dataFull !== null) this.dataFull = now;
  }

  private acknowledge(success: number, fail: number): void {
    const { row, pending } = this.shift();
    if (row !== null) row.lastCount = success + fail;
    pending?.settle(success, fail, this.nodeId);
  }

  /** Whatever became of the first one, it waits no longer. */
  private shift(): InFlight {
    const entry = this.flight[this.head];
    this.flight[this.head] = DONE;
    this.head++;
    this.firstSeq++;
    this.bytes -= sizeOf(entry.content);
    return entry;
  }

  private compact(): void {
    if (this.head === this.flight.length) {
      this.flight.length = 0;
      this.head = 0;
    } else if (this.head >= COMPACT && this.head * 2 >= this.flight.length) {
      this.flight.splice(0, this.head);
      this.head = 0;
    }
  }

  /**
   * Publishes that were there when this was called `timeoutMs` ago are no longer waited for; they stay until acknowledged.
   * True: others still are.
   */
  expire(now: number, timeoutMs: number): boolean {
    this.looks.push({ at: now, lastSeq: this.lastSeq });
    let upTo = 0;
    while (this.looks[0].at <= now - timeoutMs) upTo = this.looks.shift()!.lastSeq;
    this.expireUpTo(upTo);
    if (this.nextToExpire <= this.lastSeq) return true;
    this.looks.length = 0;
    return false;
  }

  private expireUpTo(seq: number): void {
    this.nextToExpire = Math.max(this.nextToExpire, this.firstSeq);
    for (; this.nextToExpire <= seq; this.nextToExpire++) {
      this.unconfirm(this.flight[this.head + this.nextToExpire - this.firstSeq]);
    }
  }

  private unconfirm(entry: InFlight): void {
    const pending = entry.pending;
    entry.pending = null;
    pending?.unconfirm(this.nodeId, entry.row?.lastCount ?? 1);
  }

  /** Discards the queued control and small data frames. Numbered frames stay, because every version understands them. */
  discardUnnumbered(): void {
    this.control = [];
    this.loose = [];
  }

  /** The session is lost: nobody waits for counts of what it carried, small frames are gone, numbered ones stay for its return. */
  sessionLost(): void {
    this.discardUnnumbered();
    this.controlFull = null;
    this.dataFull = null;
    this.nextToSend = this.firstSeq;
    this.expireUpTo(this.lastSeq);
    for (let i = this.head; i < this.flight.length; i++) this.flight[i].row = null;
  }

  /**
   * A session begins whose other side has everything up to `lastReceived` of `lastEpoch`. Says which number comes first now.
   * When it knows another numbering, what it may have got is unknown and is not sent twice.
   */
  sessionBegins(lastEpoch: number, lastReceived: number): void {
    const known = lastEpoch === this.epoch && lastReceived <= this.lastSeq;
    const upTo = known ? lastReceived : this.lastSeq;
    while (this.firstSeq <= upTo) this.shift();
    this.compact();
    this.nextToSend = this.firstSeq;
    this.loose.unshift({ kind: 'sequenceStart', epoch: this.epoch, first: this.firstSeq });
    this.wake();
  }

  /** Gives up what waits, when the peer did not come back in time: the next session's NUMBERING tells it (rule 16). */
  giveUp(): void {
    while (this.frames > 0) this.shift();
    this.compact();
    this.nextToSend = this.firstSeq;
  }
}

const DONE: InFlight = { content: { count: 0, channels: [] }, pending: null, row: null };

function frameOf(content: Message | Refused, seq: number): NumberedFrame {
  if ('count' in content) return { kind: 'dropped', seq, ...content };
  const { channel, binary, data, headers = '', position } = content;
  const { epoch, offset } = position ?? NOWHERE;
  return { kind: 'publish', seq, channel, binary, data, epoch, offset, headers };
}

function sizeOf(content: Message | Refused): number {
  return 'count' in content ? FRAME_BYTES : FRAME_BYTES + content.channel.length + bytesOf(content);
}
