/**
 * Decides how many operations of one kind a node may have unfinished. The limit is the number that the node has completed
 * within the target latency, so it follows the speed of the cluster and needs no setting (Little's law).
 */
import { Fifo } from '../core/util/fifo.js';

/** A saturated node completes an operation in about this time, which is well below every timeout. */
const TARGET_MS = 500;
/**
 * An operation no longer counts if it takes this much longer than the last one that completed. It then waits for a failed node
 * and not in a backlog, so it uses no resources.
 */
const EXPIRY_MS = 2000;

/** The operations that began at the same time share one slot, so an operation needs no allocation. */
export interface Slot {
  readonly beganAt: number;
  /** The number of operations that still count. */
  count: number;
}

export class WorkWindow {
  /** The sum of the durations that were passed to `advance`. */
  time = 0;
  /** The number of unfinished operations. */
  active = 0;
  /** The number of unfinished operations that have exceeded the target latency. */
  private late = 0;
  /** The number of recent completions, which decays exponentially. */
  private completed = 0;
  private lastLatencyMs = 0;
  private current: Slot = { beganAt: 0, count: 0 };
  private readonly recentSlots = new Fifo<Slot>();
  private readonly lateSlots = new Fifo<Slot>();

  constructor(private readonly minLimit: number) {}

  /** Late operations have their own limit, because many fast ones could otherwise hide a backlog of slow ones. */
  get isFull(): boolean {
    return this.active >= this.minLimit && (this.active >= this.completed || this.late >= this.minLimit);
  }

  begin(): Slot {
    this.active++;
    this.current.count++;
    return this.current;
  }

  /** An operation that has not completed does not raise the limit. */
  end(slot: Slot, hasCompleted: boolean): void {
    if (slot.count === 0) return;
    const age = this.time - slot.beganAt;
    slot.count--;
    this.active--;
    if (age >= TARGET_MS) this.late--;
    if (!hasCompleted) return;
    this.completed++;
    this.lastLatencyMs = age;
  }

  advance(ms: number): void {
    this.time += ms;
    this.completed *= Math.exp(-ms / TARGET_MS);
    if (this.current.count > 0) this.recentSlots.push(this.current);
    this.current = { beganAt: this.time, count: 0 };
    while (this.oldestAge(this.recentSlots) >= TARGET_MS) {
      const slot = this.recentSlots.shift()!;
      this.late += slot.count;
      this.lateSlots.push(slot);
    }
    while (this.oldestAge(this.lateSlots) >= this.lastLatencyMs + EXPIRY_MS) {
      const slot = this.lateSlots.shift()!;
      this.late -= slot.count;
      this.active -= slot.count;
      slot.count = 0;
    }
  }

  private oldestAge(slots: Fifo<Slot>): number {
    return this.time - (slots.first()?.beganAt ?? this.time);
  }
}
