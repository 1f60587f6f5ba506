/**
 * Keeps a busy channel from using up the limit on unfinished operations. Every operation counts toward the main window. The
 * first few of each channel also count toward a second one, and a channel that is not busy needs room in only one of the two.
 * If the load is spread over many channels, both windows are the same.
 */

import { DEFAULTS } from '../core/mesh-options.js';
import { type Slot, type WindowLimits, WorkWindow } from './work-window.js';

/** A channel is busy while it has this many unfinished operations. */
export const BUSY_OPERATIONS = 16;

/**
 * The core refuses writes beyond `historyQueueBytes`. To avoid that, new writes wait while less than one eighth of that
 * limit is free.
 */
const MAX_WRITE_BYTES = (DEFAULTS.historyQueueBytes * 7) / 8;

export interface Operation {
  readonly channel: string | undefined;
  /** The size of the payload, if the operation is a write. */
  readonly bytes: number;
  readonly slot: Slot;
  /** Null if the channel was busy when the operation began. */
  readonly quietSlot: Slot | null;
}

export class ChannelWindow {
  readonly all: WorkWindow;
  private readonly quiet: WorkWindow;
  private readonly unfinished = new Map<string | undefined, number>();
  private bytes = 0;

  constructor(limits: WindowLimits) {
    this.all = new WorkWindow(limits);
    this.quiet = new WorkWindow(limits);
  }

  /** True if every channel has room. */
  get isOpen(): boolean {
    return !this.all.isFull && !this.isFull;
  }

  /** True if no channel has room. */
  get isFull(): boolean {
    return this.bytes > MAX_WRITE_BYTES || (this.all.isFull && this.quiet.isFull);
  }

  hasRoomFor(channel: string | undefined): boolean {
    return this.isOpen || (!this.isFull && !this.isBusy(channel));
  }

  isBusy(channel: string | undefined): boolean {
    return this.countOf(channel) >= BUSY_OPERATIONS;
  }

  countOf(channel: string | undefined): number {
    return this.unfinished.get(channel) ?? 0;
  }

  counts(): Iterable<readonly [channel: string | undefined, operations: number]> {
    return this.unfinished;
  }

  begin(channel: string | undefined, bytes: number): Operation {
    this.bytes += bytes;
    const count = this.countOf(channel);
    if (channel !== undefined) this.unfinished.set(channel, count + 1);
    return { channel, bytes, slot: this.all.begin(), quietSlot: count < BUSY_OPERATIONS ? this.quiet.begin() : null };
  }

  end({ channel, bytes, slot, quietSlot }: Operation, hasCompleted: boolean): void {
    this.bytes -= bytes;
    const count = this.countOf(channel);
    if (count > 1) this.unfinished.set(channel, count - 1);
    else this.unfinished.delete(channel);
    this.all.end(slot, hasCompleted);
    if (quietSlot !== null) this.quiet.end(quietSlot, hasCompleted);
  }

  advance(ms: number): void {
    this.all.advance(ms);
    this.quiet.advance(ms);
  }
}
