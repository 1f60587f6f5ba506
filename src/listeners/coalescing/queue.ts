/**
 * The coalesced messages that wait for one client until the next pass (scheduler.ts). They are older than all of the client's other
 * unwritten output, so the connection may write them at any time, and must do so before it writes anything else.
 */
import type { CoalescingScheduler } from './scheduler.js';

/** A larger write would save almost no more time. */
const MAX_BYTES = 65_536;
const MAX_FRAMES = 256;
/** The queue also holds at most this share of the client's send buffer limit. */
const BUFFER_SHARE = 0.25;
/** Estimated CPU cost in microseconds that each byte adds to a write. The cost of a frame is rounded up. */
const BYTE_US = 0.001;

/** An encoded message, which is usually shared by many queues. */
export interface Frame {
  readonly data: Uint8Array;
  readonly binary: boolean;
}

export interface CoalescingWriter {
  /** Takes the frames from the queue and writes them. */
  writeCoalesced(): void;
}

export class CoalescingQueue {
  bytes = 0;
  /** The number of ticks that have added frames, each of which would have needed its own write. */
  ticks = 0;
  /** True while the queue is in the list of a pass. */
  isListed = false;
  private frames: Frame[] = [];
  private costUs = 0;
  private lastTick = 0;
  private readonly maxBytes: number;

  constructor(
    readonly writer: CoalescingWriter,
    private readonly scheduler: CoalescingScheduler,
    maxBufferedBytes: number,
  ) {
    this.maxBytes = Math.min(MAX_BYTES, maxBufferedBytes * BUFFER_SHARE);
  }

  get isEmpty(): boolean {
    return this.ticks === 0;
  }

  /** Returns false if the connection must write a frame of this size, and the earlier ones, without waiting for a pass. */
  fits(bytes: number): boolean {
    return this.bytes + bytes <= this.maxBytes && this.frames.length < MAX_FRAMES;
  }

  add(frame: Frame, compressionUs = 0): void {
    const { scheduler, frames } = this;
    const { data } = frame;
    const costUs = 1 + Math.floor(data.length * BYTE_US + compressionUs);
    frames.push(frame);
    this.bytes += data.length;
    this.costUs += costUs;
    scheduler.addFrame(data, costUs);
    if (this.ticks === 0 || this.lastTick !== scheduler.tick) {
      this.lastTick = scheduler.tick;
      this.ticks++;
      scheduler.requestWrite(this);
    }
    // The queues of a channel become full together, and their writes would then block the thread.
    if (2 * this.bytes >= this.maxBytes || 2 * frames.length >= MAX_FRAMES) scheduler.skipDelay();
  }

  take(): Frame[] {
    const { frames } = this;
    this.scheduler.removeCost(this.costUs);
    this.frames = [];
    this.bytes = this.ticks = this.costUs = 0;
    return frames;
  }
}
