/**
 * Decides how many operations of one kind a node may have unfinished. The limit is the number that the node has completed
 * within the target latency, so it follows the speed of the cluster and needs no setting (Little's law).
 */

import { ADMISSION } from '../core/timeouts.js';
import { Fifo } from '../core/util/fifo.js';

/** Limits how long one very slow operation delays the expiry of others. */
const MAX_LATENCY_MS = 5000;
/** Other work, such as a flood of handshakes, also causes latency. A lower floor would leave that work most of the CPU. */
const MIN_FLOOR_SHARE = 1 / 4;
/** An idle node raises its floor by one in this time. */
const IDLE_STEP_MS = 10;

export interface WindowLimits {
  /** The initial and highest floor. The floor is the limit of a node that has completed few operations recently. */
  readonly maxFloor: number;
  /** An operation that takes this long is close to its timeout, and lowers the floor. A faster one raises it. */
  readonly slowMs: number;
}

/** The operations that began at the same time share one slot. */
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
  late = 0;
  /** The number of recent completions, which decays exponentially. */
  private completed = 0;
  /** The highest recent latency, which decays linearly. */
  private latencyMs = 0;
  private floor: number;
  private current: Slot = { beganAt: 0, count: 0 };
  private readonly recentSlots = new Fifo<Slot>();
  private readonly lateSlots = new Fifo<Slot>();

  constructor(private readonly limits: WindowLimits) {
    this.floor = limits.maxFloor;
  }

  /** Late operations have their own limit, because many fast ones could otherwise hide a backlog of slow ones. */
  get isFull(): boolean {
    return this.active >= this.floor && (this.active >= this.completed || this.late >= this.floor);
  }

  begin(): Slot {
    this.active++;
    this.current.count++;
    return this.current;
  }

  /** An operation that has not completed does not raise the limit. */
  end(slot: Slot, hasCompleted: boolean): void {
    const age = this.time - slot.beganAt;
    if (hasCompleted) this.learn(age);
    if (slot.count === 0) return;
    slot.count--;
    this.active--;
    if (age >= ADMISSION.targetMs) this.late--;
  }

  private learn(latencyMs: number): void {
    this.latencyMs = Math.max(this.latencyMs, Math.min(latencyMs, MAX_LATENCY_MS));
    if (latencyMs >= this.limits.slowMs) return this.moveFloor(-2);
    this.completed++;
    this.moveFloor(1 / 2);
  }

  private moveFloor(by: number): void {
    const { maxFloor } = this.limits;
    this.floor = Math.max(maxFloor * MIN_FLOOR_SHARE, Math.min(maxFloor, this.floor + by));
  }

  advance(ms: number): void {
    this.time += ms;
    this.latencyMs = Math.max(0, this.latencyMs - ms / 2);
    if (this.active === 0) this.moveFloor(ms / IDLE_STEP_MS);
    this.completed *= Math.exp(-ms / ADMISSION.targetMs);
    if (this.current.count > 0) this.recentSlots.push(this.current);
    this.current = { beganAt: this.time, count: 0 };
    while (this.oldestAge(this.recentSlots) >= ADMISSION.targetMs) {
      const slot = this.recentSlots.shift()!;
      this.late += slot.count;
      this.lateSlots.push(slot);
    }
    while (this.oldestAge(this.lateSlots) >= this.latencyMs + ADMISSION.expiryMs) {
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
