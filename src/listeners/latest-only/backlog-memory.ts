/**
 * Limits the heap that the backlogs of all slow clients take. The limit for send buffers cannot do that, because it can be far
 * larger than the heap.
 */
import type { HeapBudget } from '../../flow-control/heap-budget.js';

/** The approximate heap of a slot, and of a message, which the slots of one channel usually share. */
const SLOT_BYTES = 200;
const MESSAGE_BYTES = 400;
/** The backlogs may take this share of the budget for waiting requests. */
const BUDGET_SHARE = 0.5;
/** Backlogs are emptied until the total falls to this fraction of the limit, so that the backlogs are rarely sorted. */
const LOW_WATER_FRACTION = 0.9;

interface SlotHolder {
  readonly slotCount: number;
  /** Removes all slots, by sending their messages or by closing the client. */
  freeSlots(): void;
}

export class BacklogMemory {
  private bytes = 0;
  private readonly slotsByChannel = new Map<string, number>();

  constructor(
    private readonly budget: HeapBudget,
    private readonly backlogs: ReadonlySet<SlotHolder>,
  ) {}

  addSlot(channel: string): void {
    const others = this.slotsByChannel.get(channel) ?? 0;
    this.slotsByChannel.set(channel, others + 1);
    this.charge(SLOT_BYTES + (others === 0 ? MESSAGE_BYTES : 0));
  }

  removeSlot(channel: string): void {
    const others = this.slotsByChannel.get(channel)! - 1;
    if (others === 0) this.slotsByChannel.delete(channel);
    else this.slotsByChannel.set(channel, others);
    this.charge(-SLOT_BYTES - (others === 0 ? MESSAGE_BYTES : 0));
  }

  /** The bytes are taken even from a full budget, so that a peak of requests does not close clients. */
  private charge(bytes: number): void {
    this.bytes += bytes;
    this.budget.usedBytes += bytes;
  }

  /** Empties the largest backlogs if the limit is exceeded. */
  enforce(): void {
    const maxBytes = this.budget.maxBytes * BUDGET_SHARE;
    if (this.bytes <= maxBytes) return;
    for (const backlog of [...this.backlogs].sort((a, b) => b.slotCount - a.slotCount)) {
      if (this.bytes <= maxBytes * LOW_WATER_FRACTION) return;
      backlog.freeSlots();
    }
  }
}
