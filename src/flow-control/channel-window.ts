/**
 * Keeps a busy channel from using up the limit on unfinished operations. Every operation counts toward the main window. The
 * first few of each channel also count toward a second one, and a channel that is not busy needs room in only one of the two.
 * If the load is spread over many channels, both windows are the same.
 */
import { type Slot, type WindowLimits, WorkWindow } from './work-window.js';

/** A channel is busy while it has this many unfinished operations. */
export const BUSY_OPERATIONS = 16;

export interface Operation {
  readonly channel: string | undefined;
  readonly slot: Slot;
  /** Null if the channel was busy when the operation began. */
  readonly quietSlot: Slot | null;
}

export class ChannelWindow {
  readonly all: WorkWindow;
  private readonly quiet: WorkWindow;
  private readonly unfinished = new Map<string | undefined, number>();

  constructor(limits: WindowLimits) {
    this.all = new WorkWindow(limits);
    this.quiet = new WorkWindow(limits);
  }

  /** True if no channel has room. */
  get isFull(): boolean {
    return this.all.isFull && this.quiet.isFull;
  }

  hasRoomFor(channel: string | undefined): boolean {
    return !this.all.isFull || (!this.quiet.isFull && !this.isBusy(channel));
  }

  isBusy(channel: string | undefined): boolean {
    return this.countOf(channel) >= BUSY_OPERATIONS;
  }

  countOf(channel: string | undefined): number {
    return this.unfinished.get(channel) ?? 0;
  }

  begin(channel: string | undefined): Operation {
    const count = this.countOf(channel);
    if (channel !== undefined) this.unfinished.set(channel, count + 1);
    return { channel, slot: this.all.begin(), quietSlot: count < BUSY_OPERATIONS ? this.quiet.begin() : null };
  }

  end({ channel, slot, quietSlot }: Operation, hasCompleted: boolean): void {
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
