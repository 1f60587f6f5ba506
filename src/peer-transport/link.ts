/**
 * An open, authenticated link: frames in and out on two lanes, and its end. How it came to be is in dial.ts and accept.ts,
 * which both hand their lanes over to a Link.
 */
import { status as Status } from '@grpc/grpc-js';
import type { Frame } from '../core/frames/index.js';
import type { Lane as LaneName, LinkEnd, LinkId, Meter, OutputThrottle } from '../core/ports.js';
import { readBatch } from '../wire/batch.js';
import type { WireFrame } from '../wire/frame-registry.js';
import { MalformedBatch } from '../wire/protobuf.js';
import { ChannelInterner } from '../wire/string-interner.js';
import type { Lane, StreamEnd } from './lane.js';
import type { LinkLimits } from './options.js';

export interface Lanes {
  readonly control: Lane;
  readonly data: Lane;
}

/** What a link tells of itself. */
export interface LinkOwner {
  received(link: LinkId, lane: LaneName, frames: readonly Frame[]): void;
  drained(link: LinkId, lane: LaneName): void;
  /** The other side, the network or a broken rule ended it. Not called after close. */
  closed(link: Link, end: LinkEnd, text: string): void;
  /** Its sockets are given back; nothing is left. */
  gone(link: Link): void;
  refused(link: Link, frame: WireFrame): void;
}

/** What carries the lanes, and how to let go of it. */
export interface Carrier {
  /** "ip:port" of the other side. */
  readonly remote: string;
  /** Ends the connections politely: what was written still goes out. */
  release(): void;
  /** Cuts the connections at once. */
  sever(): void;
}

const LANES = ['control', 'data'] as const;

/** Frames that are handed over before the outflow is looked at again: each may go to tens of thousands of clients. */
const PORTION = 8;
const NOTHING: readonly WireFrame[] = [];

export class Link {
  private readonly names = new ChannelInterner();
  /** Lanes on which the other side said that it closes, or whose stream has ended. */
  private readonly over = { control: false, data: false };
  private readonly streamOver = { control: false, data: false };
  private state: 'open' | 'closing' | 'gone' = 'open';
  /** The other side's reason, once it said that it closes. */
  private goodbye: string | null = null;
  /** Frames of the data lane that wait for the outflow; what comes after them waits in the stream. */
  private waiting = NOTHING;
  /** When the control lane brought something last, and since when the data lane has brought no answer to what it sent. */
  private controlHeardAt = 0;
  private dataSilentSince: number | null = null;

  constructor(
    readonly id: LinkId,
    /** The other side's name, as it proved to be of our cluster. */
    readonly peer: string,
    readonly carrier: Carrier,
    private readonly lanes: Lanes,
    private readonly limits: LinkLimits,
    private readonly owner: LinkOwner,
    private readonly meter: Meter,
    private readonly outflow: OutputThrottle,
  ) {
    for (const lane of LANES) {
      lanes[lane].events = {
        batch: (bytes) => this.batch(lane, bytes),
        sent: (bytes) => {
          meter.count('peer_sent_bytes_total', bytes, lane);
          if (lane === 'data') this.dataSilentSince ??= performance.now();
        },
        drained: () => {
          if (this.state === 'open') owner.drained(id, lane);
        },
        ended: (end) => this.streamEnded(lane, end),
      };
    }
  }

  send(lane: LaneName, frames: readonly Frame[]): boolean {
    if (this.state !== 'open') return false;
    return this.lanes[lane].send(frames, (frame) => this.owner.refused(this, frame));
  }

  queuedBytes(lane: LaneName): number {
    return this.lanes[lane].queuedBytes;
  }

  /** Ends the link from this side: what was sent before still goes out, for at most closeMs. */
  close(reason: string): void {
    if (this.state !== 'open') return;
    this.finish(reason);
  }

  private finish(reason: string): void {
    this.state = 'closing';
    for (const lane of LANES) this.lanes[lane].finish(reason);
    this.goneWithin(this.limits.closeMs);
    this.goneWhenOver();
  }

  private batch(lane: LaneName, bytes: Buffer): void {
    if (this.state !== 'open') return;
    this.meter.count('peer_received_bytes_total', bytes.length, lane);
    if (lane === 'data') this.dataSilentSince = null;
    else this.controlHeardAt = performance.now();
    let frames: WireFrame[];
    try {
      frames = readBatch(bytes, lane, this.names, this.limits.maxFrameBytes);
    } catch (error) {
      if (!(error instanceof MalformedBatch)) throw error;
      this.meter.count('drops_total', 1, 'malformed_batch');
      this.fail('reset', `the peer sent what no node sends on the ${lane} lane: ${error.message}`);
      return;
    }
    const last = frames.at(-1);
    if (last?.kind === 'closing') this.goodbye = last.reason;
    if (lane === 'data') this.handOverByAndBy(frames);
    else this.handOver(lane, frames);
  }

  private handOver(lane: LaneName, frames: readonly WireFrame[]): void {
    if (this.state !== 'open') return;
    const closing = frames.at(-1)?.kind === 'closing';
    const theirs = closing ? frames.slice(0, -1) : frames;
    if (theirs.length > 0) this.owner.received(this.id, lane, theirs as readonly Frame[]);
    if (closing) this.laneOver(lane);
  }

  /** As much as the outflow has room for; the lane stands still until the rest is handed over, too. */
  private handOverByAndBy(frames: readonly WireFrame[]): void {
    let next = 0;
    for (; next < frames.length && !this.outflow.isFull; next += PORTION)
      this.handOver('data', frames.slice(next, next + PORTION));
    this.waiting = next < frames.length ? frames.slice(next) : NOTHING;
    if (this.waiting === NOTHING) return this.lanes.data.resume();
    this.lanes.data.pause();
    this.outflow.whenFree(() => this.handOverByAndBy(this.waiting));
  }

  /** Both lanes must be over before a polite end is one: what the peer sent before it may still be under way on the other. */
  private laneOver(lane: LaneName): void {
    if (this.state !== 'open') return;
    this.over[lane] = true;
    if (this.over.control && this.over.data) this.politeEnd();
    else this.politeEndSoon();
  }

  private politeEndSoon(): void {
    const end = () => (this.waiting === NOTHING ? this.politeEnd() : this.politeEndSoon());
    setTimeout(end, this.limits.closeMs).unref();
  }

  private politeEnd(): void {
    if (this.state !== 'open') return;
    this.finish('');
    this.owner.closed(this, 'ended', this.goodbye || 'the peer closed the link');
  }

  private streamEnded(lane: LaneName, end: StreamEnd): void {
    this.streamOver[lane] = true;
    if (this.state === 'closing') this.goneWhenOver();
    else if (this.goodbye !== null) this.laneOver(lane);
    else if (end.code === Status.RESOURCE_EXHAUSTED) this.fail('reset', `a batch over the bound: ${end.text}`);
    else this.fail('reset', this.dataStuck() ?? (end.text || `the ${lane} stream broke`));
  }

  /** The control lane has small packets only: where that one alone works, large ones may be lost without a word. */
  private dataStuck(): string | null {
    const now = performance.now();
    const silentMs = now - (this.dataSilentSince ?? now);
    if (silentMs < this.limits.keepaliveMs || now - this.controlHeardAt > this.limits.keepaliveMs) return null;
    return `small packets pass, but messages have had no answer for ${Math.round(silentMs / 1000)} s: perhaps large packets are lost on the way (MTU)`;
  }

  private fail(end: LinkEnd, text: string): void {
    if (this.state !== 'open') return;
    this.goneNow();
    this.owner.closed(this, end, text);
  }

  private goneWhenOver(): void {
    if (this.state !== 'closing' || !this.streamOver.control || !this.streamOver.data) return;
    this.state = 'gone';
    this.carrier.release();
    // A connection that does not end by itself after its streams have is cut.
    setTimeout(() => this.carrier.sever(), this.limits.closeMs).unref();
    this.owner.gone(this);
  }

  private goneWithin(ms: number): void {
    setTimeout(() => {
      if (this.state === 'closing') this.goneNow();
    }, ms).unref();
  }

  private goneNow(): void {
    this.state = 'gone';
    this.carrier.release();
    this.carrier.sever();
    this.owner.gone(this);
  }
}
