/** `mix.timer`. A timer belongs to the script version that created it and is canceled when that version is replaced. */

import { setLongTimeout } from '../../runtime/timers.js';
import type { ConnectionState } from '../connections/connection-state.js';
import { ScriptError, type Stack } from '../vm/stack.js';
import type { ModuleFactory } from './module.js';
import { warnOfSurplusArguments } from './surplus-arguments.js';

/** Maximum number of active timers per script. */
const MAX_TIMERS = 10_000;
const MIN_DELAY_MS = 1;

interface Timer {
  readonly generation: number;
  /** Null for a timer that fires once. */
  readonly intervalMs: number | null;
  /** True if the timer was set for zero seconds, so it does not wait for a manual clock. */
  readonly isImmediate: boolean;
  dueAt: number;
  stop: () => void;
  /** Registry reference of the timer's function. */
  readonly ref: number;
  /** Null if the timer acts as the server. */
  readonly client: ConnectionState | null;
}

interface TimerCallbacks {
  /** Returns the client that a timer acts as if the coroutine `L` starts it now. */
  clientOf(L: number): ConnectionState | null;
  /** Runs the function with registry reference `ref` as a callback. */
  run(ref: number, client: ConnectionState | null): void;
}

export class Timers {
  /** The time that a test has skipped. */
  private skippedMs = 0;
  private readonly timers = new Map<number, Timer>();
  private last = 0;

  constructor(
    private readonly stack: Stack,
    private readonly L: number,
    private readonly callbacks: TimerCallbacks,
    /** Returns the script version of the running callback. */
    private readonly generation: () => number,
    /** Returns the script version that new callbacks use. */
    private readonly current: () => number,
    /** If set, the clock starts at this Unix time, and only `advance` moves it. */
    private readonly manualClockStart?: number,
  ) {}

  /** Returns the script's Unix time in milliseconds. */
  now(): number {
    return (this.manualClockStart ?? Date.now()) + this.skippedMs;
  }

  /** Returns the time by which timers are scheduled. */
  private monotonicNow(): number {
    return this.manualClockStart === undefined ? performance.now() : this.skippedMs;
  }

  get size(): number {
    return this.timers.size;
  }

  readonly module: ModuleFactory = (vm) => ({
    functions: warnOfSurplusArguments(vm, {
      'mix.timer.after': (L) => this.set(L, false),
      'mix.timer.every': (L) => this.set(L, true),
      'mix.timer.cancel': (L) => {
        this.stack.pushBoolean(L, this.cancel(this.stack.checkNumber(L, 1)) ? 1 : 0);
        return 1;
      },
    }),
  });

  /** Cancels all timers of a script version. */
  cancelOf(generation: number): void {
    for (const [id, timer] of this.timers) if (timer.generation === generation) this.cancel(id);
  }

  /** Skips time. Each timer that becomes due fires once, as after a pause of the process. */
  advance(ms: number): void {
    const now = this.monotonicNow() + ms;
    this.skippedMs += ms;
    for (const [id, timer] of [...this.timers].sort(([, a], [, b]) => a.dueAt - b.dueAt)) {
      if (!this.timers.has(id)) continue;
      timer.stop();
      if (timer.dueAt <= now) this.fire(id, timer);
      else this.schedule(id, timer, timer.dueAt - now);
    }
  }

  close(): void {
    for (const id of this.timers.keys()) this.cancel(id);
  }

  private set(L: number, repeats: boolean): number {
    const { stack } = this;
    const seconds = stack.checkNumber(L, 1);
    stack.lua.luaL_checktype(L, 2, 6);
    if (!(seconds >= 0)) {
      const name = repeats ? 'every' : 'after';
      throw new ScriptError(`bad argument #1 to '${name}' (seconds must not be negative, got ${seconds})`);
    }
    const generation = this.generation();
    if (generation < this.current()) {
      return stack.pushFailure(L, 'cannot create a timer: this version of the script has been replaced');
    }
    if (this.timers.size >= MAX_TIMERS)
      return stack.pushFailure(
        L,
        `cannot create more than ${MAX_TIMERS} timers; cancel those that are no longer needed`,
      );
    const ms = Math.max(MIN_DELAY_MS, Math.round(seconds * 1000));
    const client = this.callbacks.clientOf(L);
    const id = ++this.last;
    stack.pushValue(L, 2);
    const ref = stack.ref(L);
    const isImmediate = seconds === 0 && !repeats;
    const intervalMs = repeats ? ms : null;
    const timer: Timer = { generation, ref, client, intervalMs, isImmediate, dueAt: 0, stop: () => {} };
    this.schedule(id, timer, ms);
    this.timers.set(id, timer);
    stack.pushCount(L, id);
    return 1;
  }

  private schedule(id: number, timer: Timer, ms: number): void {
    timer.dueAt = this.monotonicNow() + ms;
    if (this.manualClockStart === undefined || timer.isImmediate)
      timer.stop = setLongTimeout(ms, () => this.fire(id, timer));
  }

  private fire(id: number, timer: Timer): void {
    if (timer.intervalMs !== null) this.schedule(id, timer, timer.intervalMs);
    this.callbacks.run(timer.ref, timer.client);
    if (timer.intervalMs === null) this.cancel(id);
  }

  private cancel(id: number): boolean {
    const timer = this.timers.get(id);
    if (timer === undefined) return false;
    timer.stop();
    this.timers.delete(id);
    this.stack.unref(this.L, timer.ref);
    return true;
  }
}
