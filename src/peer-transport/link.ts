/**
 * An open, authenticated link, which carries frames on two lanes until it closes. dial.ts and accept.ts perform the
 * handshake and then pass their lanes to a Link.
 */
import { status as Status } from '@grpc/grpc-js';
import type { Frame } from '../core/frames/index.js';
import type { Lane as LaneName, LinkEnd, LinkId, Meter, OutputThrottle } from '../core/ports.js';
import { readBatch } from '../wire/batch.js';
import type { WireFrame } from '../wire/frame-registry.js';
import { MalformedBatch } from '../wire/protobuf.js';
import { ChannelInterner } from '../wire/string-interner.js';
import { BatchAssembler, type FrameLimit } from './batch-parts.js';
import type { Lane, StreamEnd } from './lane.js';
import type { LinkLimits } from './options.js';

export interface Lanes {
  readonly control: Lane;
  readonly data: Lane;
}

/** The events that a link reports to its transport. */
export interface LinkOwner {
  readonly frameLimit: FrameLimit;
  received(link: LinkId, lane: LaneName, frames: readonly Frame[]): void;
  drained(link: LinkId, lane: LaneName): void;
  /** The peer, a network failure or a protocol violation ended the link. Not called after `close`. */
  closed(link: Link, end: LinkEnd, text: string): void;
  /** The link has released its sockets. */
  released(link: Link): void;
  refused(link: Link, frame: WireFrame): void;
  /** The peer sent a frame or member record that this version cannot interpret. */
  skipped(link: Link, cause: string): void;
}

/** The connections that carry the lanes. */
export interface Carrier {
  /** The peer's "ip:port". */
  readonly remote: string;
  /** Closes the connections gracefully, after flushing written data. */
  release(): void;
  /** Destroys the connections immediately. */
  destroy(): void;
}

const LANES = ['control', 'data'] as const;

/** Frames delivered between checks of the output throttle. Each frame can fan out to tens of thousands of clients. */
const FRAMES_PER_SLICE = 8;
const NO_FRAMES: readonly WireFrame[] = [];

export class Link {
  private readonly names = new ChannelInterner();
  private readonly assemblers: Readonly<Record<LaneName, BatchAssembler>>;
  private readonly onSkipped = (cause: string): void => this.owner.skipped(this, cause);
  /** Lanes on which the peer has sent a closing frame or whose stream has closed. */
  private readonly over = { control: false, data: false };
  private readonly streamOver = { control: false, data: false };
  private state: 'open' | 'closing' | 'gone' = 'open';
  /** The reason in the peer's closing frame, if one has arrived. */
  private peerCloseReason: string | null = null;
  /** Data frames held back by the output throttle. Later frames stay in the paused stream. */
  private throttled = NO_FRAMES;
  /** The number of data batches whose delivery is deferred until client sockets have been read. */
  private deferredBatches = 0;
  /** The end of the data stream, if it arrived while batches were deferred. */
  private deferredEnd: StreamEnd | null = null;
  /** The time at which the last control batch was received. */
  private controlReceivedAt = 0;
  /** The time at which a data batch was first sent after the last received one, or null if none has been sent. */
  private dataSilentSince: number | null = null;

  constructor(
    readonly id: LinkId,
    /** The peer's authenticated node ID. */
    readonly peer: string,
    readonly carrier: Carrier,
    private readonly lanes: Lanes,
    private readonly limits: LinkLimits,
    private readonly owner: LinkOwner,
    private readonly meter: Meter,
    private readonly outflow: OutputThrottle,
    private readonly readClientsFirst: boolean,
  ) {
    owner.frameLimit.raiseTo(lanes.data.peerFrameBytes);
    this.assemblers = { control: new BatchAssembler(owner.frameLimit), data: new BatchAssembler(owner.frameLimit) };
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
    this.lanes[lane].allowFrames(this.owner.frameLimit.bytes);
    return this.lanes[lane].send(frames, (frame) => this.owner.refused(this, frame));
  }

  queuedBytes(lane: LaneName): number {
    return this.lanes[lane].queuedBytes;
  }

  /** Closes the link gracefully. Queued data is flushed for up to closeMs. */
  close(reason: string): void {
    if (this.state !== 'open') return;
    this.finish(reason);
  }

  private finish(reason: string): void {
    this.state = 'closing';
    for (const lane of LANES) this.lanes[lane].finish(reason);
    this.destroyAfter(this.limits.closeMs);
    this.releaseIfEnded();
  }

  private read(lane: LaneName, bytes: Buffer): WireFrame[] {
    return readBatch(bytes, lane, this.names, this.owner.frameLimit.bytes, this.onSkipped);
  }

  private batch(lane: LaneName, bytes: Buffer): void {
    if (this.state !== 'open') return;
    this.meter.count('peer_received_bytes_total', bytes.length, lane);
    if (lane === 'data') this.dataSilentSince = null;
    else this.controlReceivedAt = performance.now();
    let frames: WireFrame[];
    try {
      frames = this.read(lane, bytes);
      if (frames.length === 1 && frames[0].kind === 'batchPart') {
        const whole = this.assemblers[lane].add(frames[0]);
        if (whole === null) return;
        frames = this.read(lane, whole);
      }
    } catch (error) {
      if (!(error instanceof MalformedBatch)) throw error;
      this.meter.count('drops_total', 1, 'malformed_batch');
      this.fail('reset', `the peer sent a malformed batch on the ${lane} lane: ${error.message}`);
      return;
    }
    const last = frames.at(-1);
    if (last?.kind === 'closing') this.peerCloseReason = last.reason;
    if (lane !== 'data') this.deliver(lane, frames);
    else if (this.readClientsFirst) this.deliverAfterPoll(frames);
    else this.deliverThrottled(frames);
  }

  /**
   * Delivers a batch after every socket that is readable now has been read. This requires waiting for the poll phase of
   * the next event-loop iteration, because the current phase covers only the sockets that were readable when it began.
   */
  private deliverAfterPoll(frames: readonly WireFrame[]): void {
    this.deferredBatches++;
    const deliver = (): void => {
      this.deferredBatches--;
      if (this.throttled === NO_FRAMES) this.deliverThrottled(frames);
      else this.throttled = this.throttled.concat(frames);
    };
    setImmediate(() => setImmediate(deliver));
  }

  private deliver(lane: LaneName, frames: readonly WireFrame[]): void {
    if (this.state !== 'open') return;
    const closing = frames.at(-1)?.kind === 'closing';
    const payload = closing ? frames.slice(0, -1) : frames;
    if (payload.length > 0) this.owner.received(this.id, lane, payload as readonly Frame[]);
    if (closing) this.onLaneClosed(lane);
  }

  /** Delivers frames until the output throttle is full, and pauses the lane until the rest are delivered. */
  private deliverThrottled(frames: readonly WireFrame[]): void {
    let next = 0;
    for (; next < frames.length && !this.outflow.isFull; next += FRAMES_PER_SLICE)
      this.deliver('data', frames.slice(next, next + FRAMES_PER_SLICE));
    this.throttled = next < frames.length ? frames.slice(next) : NO_FRAMES;
    if (this.throttled !== NO_FRAMES) {
      this.lanes.data.pause();
      this.outflow.whenFree(() => this.deliverThrottled(this.throttled));
    } else if (this.deferredEnd === null) this.lanes.data.resume();
    else this.streamEnded('data', this.deferredEnd);
  }

  /** A graceful close waits for both lanes, because earlier frames may still be in flight on the other one. */
  private onLaneClosed(lane: LaneName): void {
    if (this.state !== 'open') return;
    this.over[lane] = true;
    if (this.over.control && this.over.data) this.endGracefully();
    else this.scheduleGracefulEnd();
  }

  private scheduleGracefulEnd(): void {
    const end = () => (this.throttled === NO_FRAMES ? this.endGracefully() : this.scheduleGracefulEnd());
    setTimeout(end, this.limits.closeMs).unref();
  }

  private endGracefully(): void {
    if (this.state !== 'open') return;
    this.finish('');
    this.owner.closed(this, 'ended', this.peerCloseReason || 'the peer closed the link');
  }

  private streamEnded(lane: LaneName, end: StreamEnd): void {
    if (lane === 'data') {
      this.deferredEnd = this.deferredBatches > 0 ? end : null;
      if (this.deferredEnd !== null) return;
    }
    this.streamOver[lane] = true;
    if (this.state === 'closing') this.releaseIfEnded();
    else if (this.peerCloseReason !== null) this.onLaneClosed(lane);
    else if (end.code === Status.RESOURCE_EXHAUSTED) this.fail('reset', `a batch exceeded the size limit: ${end.text}`);
    else this.fail('reset', this.mtuHint() ?? (end.text || `the ${lane} stream closed unexpectedly`));
  }

  /**
   * Returns a hint about the MTU if only the control lane works. That lane carries small packets, so large packets are
   * probably being dropped.
   */
  private mtuHint(): string | null {
    const now = performance.now();
    const silentMs = now - (this.dataSilentSince ?? now);
    if (silentMs < this.limits.keepaliveMs || now - this.controlReceivedAt > this.limits.keepaliveMs) return null;
    return `small packets arrive, but the connection for messages has had no response for ${Math.round(silentMs / 1000)} s; the network may be dropping large packets (MTU)`;
  }

  private fail(end: LinkEnd, text: string): void {
    if (this.state !== 'open') return;
    this.destroy();
    this.owner.closed(this, end, text);
  }

  private releaseIfEnded(): void {
    if (this.state !== 'closing' || !this.streamOver.control || !this.streamOver.data) return;
    this.state = 'gone';
    this.carrier.release();
    // Destroy connections that stay open after their streams have closed.
    setTimeout(() => this.carrier.destroy(), this.limits.closeMs).unref();
    this.owner.released(this);
  }

  private destroyAfter(ms: number): void {
    setTimeout(() => {
      if (this.state === 'closing') this.destroy();
    }, ms).unref();
  }

  private destroy(): void {
    this.state = 'gone';
    this.carrier.release();
    this.carrier.destroy();
    this.owner.released(this);
  }
}
