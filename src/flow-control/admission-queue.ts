/**
 * Makes new work wait while the node has too much unfinished work, and refuses it if the wait is too long. Work that waits has
 * not begun, so a refusal has no effect and costs little.
 */
import type { Clock } from '../core/ports.js';
import { type Slot, type WindowLimits, WorkWindow } from './work-window.js';

export const TICK_MS = 25;
/** A longer tick counts as this long, so that a paused process does not refuse its queue when it resumes. */
const MAX_TICK_MS = 500;
/** The shortest deadline of a waiter. It is below the 5-second timeout of Centrifugo's clients. */
export const WAIT_MS = 4000;
/** The queue counts as overloaded for this long after a refusal. */
const OVERLOAD_MS = 2000;
/** Starting or refusing a whole burst at once would delay the responses to other nodes' probes. */
const WAITERS_PER_ITERATION = 256;
/** The approximate memory of a waiter, apart from its request. */
const WAITER_BYTES = 1024;

export interface QueueLimits extends WindowLimits {
  /** New work is refused at once if the oldest has waited this long. */
  readonly burstWaitMs: number;
  /** Replaces `burstWaitMs` during an overload, when a long queue only adds latency. */
  readonly overloadWaitMs: number;
  readonly maxBytes: number;
}

/** The queue calls either `start` or `refuse`, once. */
export interface Waiter {
  /** The memory that the request retains while it waits. */
  readonly bytes: number;
  /** The deadline, if it is longer than WAIT_MS. */
  readonly maxWaitMs?: number;
  /** Returns true if the caller has disconnected. The waiter is then refused, which does not count as overload. */
  isCancelled?(): boolean;
  start(): void;
  refuse(): void;
}

export class AdmissionQueue {
  /** The number of operations that have ever begun. */
  begun = 0;
  private readonly window: WorkWindow;
  /** The waiters and their arrival times, oldest first. */
  private readonly waiters = new Map<Waiter, number>();
  private bytes = 0;
  private refusedAt = Number.NEGATIVE_INFINITY;
  private tickedAt: number;
  private isTicking = false;
  private isStartScheduled = false;

  constructor(
    private readonly clock: Clock,
    private readonly limits: QueueLimits,
    private readonly onRefused: () => void,
  ) {
    this.window = new WorkWindow(limits);
    this.tickedAt = clock.now();
  }

  /** True if new work may start now. Otherwise the caller must pass it to `wait`. */
  get isOpen(): boolean {
    return this.waiters.size === 0 && !this.window.isFull;
  }
  get isOverloaded(): boolean {
    return this.clock.now() - this.refusedAt < OVERLOAD_MS;
  }
  get hasLateWork(): boolean {
    return this.window.late > 0;
  }
  get waiting(): number {
    return this.waiters.size;
  }

  /** Counts an unfinished operation until `end` is called. Operations that bypass the queue count too. */
  begin(): Slot {
    this.startTicking();
    this.begun++;
    return this.window.begin();
  }

  end(slot: Slot): void {
    this.window.end(slot, true);
    this.scheduleStarts();
  }

  /** Like `end`, for an operation whose end says nothing about the cluster's capacity. */
  discard(slot: Slot): void {
    this.window.end(slot, false);
    this.scheduleStarts();
  }

  /** Refuses the waiter now or later, or starts it at the end of an event-loop iteration. */
  wait(waiter: Waiter): void {
    const { burstWaitMs, overloadWaitMs, maxBytes } = this.limits;
    const [oldest = this.window.time] = this.waiters.values();
    const isTooSlow = this.window.time - oldest >= (this.isOverloaded ? overloadWaitMs : burstWaitMs);
    if (isTooSlow || this.bytes >= maxBytes) this.refuse(waiter);
    else this.add(waiter);
  }

  /** Waits without a deadline, for a connection that has stopped reading. The returned function leaves the queue. */
  pause(resume: () => void): () => void {
    const waiter = { bytes: 0, maxWaitMs: Number.POSITIVE_INFINITY, start: resume, refuse: resume };
    this.add(waiter);
    return () => this.remove(waiter);
  }

  private add(waiter: Waiter): void {
    this.startTicking();
    this.waiters.set(waiter, this.window.time);
    this.bytes += waiter.bytes + WAITER_BYTES;
  }

  private remove(waiter: Waiter): void {
    if (this.waiters.delete(waiter)) this.bytes -= waiter.bytes + WAITER_BYTES;
  }

  private refuse(waiter: Waiter): void {
    this.remove(waiter);
    if (!waiter.isCancelled?.()) {
      this.refusedAt = this.clock.now();
      this.onRefused();
    }
    waiter.refuse();
  }

  /** An operation usually ends inside a callback of the core, which new work must not reenter. */
  private scheduleStarts(): void {
    if (this.waiters.size === 0 || this.isStartScheduled || this.window.isFull) return;
    this.isStartScheduled = true;
    this.clock.defer(() => {
      this.isStartScheduled = false;
      let left = Math.min(this.waiters.size, WAITERS_PER_ITERATION);
      for (const waiter of this.waiters.keys()) {
        if (this.window.isFull || left-- === 0) break;
        this.remove(waiter);
        if (waiter.isCancelled?.()) waiter.refuse();
        else waiter.start();
      }
      this.scheduleStarts();
    });
  }

  private startTicking(): void {
    if (this.isTicking) return;
    this.isTicking = true;
    this.advance(Number.POSITIVE_INFINITY);
    this.clock.after(TICK_MS, this.tick);
  }

  private advance(maxMs: number): void {
    const now = this.clock.now();
    this.window.advance(Math.min(now - this.tickedAt, maxMs));
    this.tickedAt = now;
  }

  private readonly tick = (): void => {
    this.advance(MAX_TICK_MS);
    this.isTicking = this.window.active + this.waiters.size > 0;
    if (this.isTicking) this.clock.after(TICK_MS, this.tick);
    const minSize = this.waiters.size - WAITERS_PER_ITERATION;
    for (const [waiter, since] of this.waiters) {
      if (this.waiters.size <= minSize) break;
      const waitedMs = this.window.time - since;
      if (waitedMs >= (waiter.maxWaitMs ?? WAIT_MS) || waiter.isCancelled?.()) this.refuse(waiter);
      else if (waitedMs < WAIT_MS) break;
    }
    this.scheduleStarts();
  };
}
