/**
 * Hands the result of a read to its callers over several iterations of the event loop. Thousands of callers can share one
 * response of the leader, and serving them at once would block the node until its peers declare it dead.
 */
import type { Clock } from '../../ports.js';

interface Delivery {
  readonly weight: number;
  /** In reverse order. */
  readonly callers: (() => void)[];
  readonly finished: (() => void) | undefined;
}

/** Returns the weight of a result. The unit is the work of sending one small entry. */
export const weightOf = (entries: number, bytes: number): number => entries + Math.ceil(bytes / 1000);

export function weightOfEntries(entries: readonly { readonly data: Uint8Array }[]): number {
  const bytes = entries.reduce((sum, { data }) => sum + data.length, 0);
  return weightOf(entries.length, bytes);
}

/** The fixed work for each caller. */
const CALLER_WEIGHT = 50;
/** Less work than this is not paced. */
export const SMALL_WEIGHT = 1000;
/** A slice ends at either limit. Time alone is not enough, because the sockets are written after the slice. */
const SLICE_WEIGHT = 10_000;
const SLICE_MS = 2;
/**
 * On a busy node, a slice grows to this share of the time since the previous one, so that the callers are not starved. That
 * time includes the previous slice's socket writes, so a larger share would make the slices lengthen each other.
 */
const MIN_TIME_SHARE = 1 / 16;
const MAX_SLICE_MS = 20;
/** Each delivery keeps its result in memory. Beyond this total weight, some are completed at once. */
const MAX_HELD_WEIGHT = 50_000;

/** Returns the work of completing a delivery for each unit of weight that this frees. */
const costToFree = ({ weight, callers }: Delivery): number => (callers.length * (weight + CALLER_WEIGHT)) / weight;

export class ReadPacer {
  private readonly deliveries = new Set<Delivery>();
  private heldWeight = 0;
  private isScheduled = false;
  private isStopped = false;

  constructor(private readonly clock: Clock) {}

  /** Calls each caller once, in order, possibly before it returns. `finished` is called when none has to wait any longer. */
  deliver(weight: number, callers: readonly (() => void)[], finished?: () => void): void {
    if (this.isStopped || (weight + CALLER_WEIGHT) * callers.length <= SMALL_WEIGHT) {
      finished?.();
      for (const caller of callers) caller();
      return;
    }
    this.deliveries.add({ weight, callers: callers.toReversed(), finished });
    this.heldWeight += weight;
    if (!this.isScheduled) this.clock.defer(() => this.runSlice(SLICE_MS));
    this.isScheduled = true;
    if (this.heldWeight > MAX_HELD_WEIGHT) this.freeMemory();
  }

  /** Completes the deliveries with the fewest callers, so that a few large reads do not end the pacing of a crowd. */
  private freeMemory(): void {
    const held = [...this.deliveries].filter(({ weight }) => weight > 0).sort((a, b) => costToFree(a) - costToFree(b));
    // The last one stays even if it exceeds the limit alone.
    for (const delivery of held.slice(0, -1)) if (this.heldWeight > MAX_HELD_WEIGHT) this.complete(delivery);
  }

  private runSlice(ms: number): void {
    const deadline = this.clock.now() + ms;
    let weightLeft = (SLICE_WEIGHT * ms) / SLICE_MS;
    try {
      for (const delivery of this.deliveries) {
        this.serveNext(delivery);
        weightLeft -= delivery.weight + CALLER_WEIGHT;
        if (weightLeft <= 0 || this.clock.now() >= deadline) break;
      }
    } finally {
      // A node may keep running after an exception, so the remaining callers must not be lost.
      this.scheduleSlice();
    }
  }

  /** The pause leaves about half of the time to other work, which often needs many short iterations. */
  private scheduleSlice(): void {
    this.isScheduled = this.deliveries.size > 0;
    if (!this.isScheduled) return;
    const pausedAt = this.clock.now();
    this.clock.after(SLICE_MS, () => {
      const shareMs = (this.clock.now() - pausedAt) * MIN_TIME_SHARE;
      this.runSlice(Math.min(MAX_SLICE_MS, Math.max(SLICE_MS, shareMs)));
    });
  }

  /** The deliveries take turns, so the callers of one read do not delay those of another. */
  private serveNext(delivery: Delivery): void {
    const caller = delivery.callers.pop()!;
    this.deliveries.delete(delivery);
    if (delivery.callers.length > 0) this.deliveries.add(delivery);
    else {
      this.heldWeight -= delivery.weight;
      delivery.finished?.();
    }
    caller();
  }

  private complete(delivery: Delivery): void {
    while (delivery.callers.length > 0) this.serveNext(delivery);
  }

  stop(): void {
    this.isStopped = true;
    for (const delivery of this.deliveries) this.complete(delivery);
  }
}
