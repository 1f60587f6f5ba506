/**
 * Limits the CPU time that Lua may use without suspending. Lua calls a count hook at regular intervals. After the deadline,
 * every instruction raises an error, so a script cannot keep running by catching the error with pcall. A single
 * instruction can be slow, such as comparing two huge strings, so the hook runs more often when the VM holds more large
 * memory blocks. The same checks sample the position of a callback that runs for long.
 */

import { invariant } from '../../errors.js';
import type { Stack } from './stack.js';
import { ScriptError } from './stack.js';
import { ALLOW_HOOK_OFFSET, LARGE_BLOCK_BYTES } from './wasm.js';

const MASK_COUNT = 8;
/** Default number of instructions between clock checks. */
const PERIOD = 1000;
/**
 * The clock is also checked after this many coroutine switches, because a short coroutine ends before its count hook
 * runs.
 */
const SWITCHES_PER_CHECK = 64;
const MIN_PERIOD = 20;
/**
 * Maximum number of stack frames to search for the calling script line. The runtime's own frames have no line numbers.
 */
const LEVELS = 5;
/** Approximate number of bytes that instructions may process between clock checks. */
const BYTES_PER_CHECK = 200_000_000;
/** Reading the CPU time is a system call, so the measurement starts only when a callback has run for this long. */
const UNMEASURED_MS = 1;
/** Number of samples in a time slice that reaches the limit. */
const SAMPLES_PER_LIMIT = 100;

/** Receives the samples of long time slices. It must not run Lua code or allocate Lua memory. */
export interface CpuSampler {
  /** Attributes `ms` of CPU time to the current position of `L`. The time slice started on the thread `outermost`. */
  sample(L: number, outermost: number, ms: number): void;
  /** Ends a time slice that has samples. `ms` is its total CPU time. */
  finish(ms: number): void;
}

/** Returns the CPU time of this thread. */
function cpuTimeMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}

export class CpuLimit {
  /** The running thread: either the callback's own, or a coroutine that its script resumed. */
  running = 0;
  /** True from when the limit is exceeded until the callback ends. */
  stopping = false;
  sampler: CpuSampler | null = null;
  /**
   * The first timeout error, with its file and line. Later errors repeat it, so that they do not point to the line of a
   * pcall.
   */
  private reason = '';
  /** The time of the next CPU measurement, and the CPU time at which the callback reaches the limit. 0 means unknown. */
  private deadline = 0;
  private cpuDeadline = 0;
  /** The CPU time of the time slice at the latest measurement, and at the latest sample. */
  private usedMs = 0;
  private sampledMs = 0;
  private outermost = 0;
  private largeBytes = 0;
  private entered = 0;
  private period = PERIOD;
  private hook = 0;
  private stack!: Stack;

  constructor(private readonly limitMs: number) {}

  /** Installs the hook on the main thread. All coroutines inherit it. */
  attach(stack: Stack, hook: number, L: number): void {
    this.stack = stack;
    this.hook = hook;
    invariant(stack.heap()[L + ALLOW_HOOK_OFFSET] === 1, 'unsupported Lua build: lua_State has an unexpected layout');
    stack.lua.lua_sethook(L, hook, MASK_COUNT, PERIOD);
  }

  /** Starts a time slice. The clock is first read when the hook first runs, so short callbacks never read it. */
  begin(L: number): void {
    // A callback's `done` can start the next callback before `end` is called.
    if (this.usedMs > 0) this.finishSampling();
    this.deadline = 0;
    this.cpuDeadline = 0;
    this.outermost = L;
    this.stopping = false;
    this.running = L;
  }

  /** Ends the time slice when a callback suspends or finishes. */
  end(): void {
    if (this.usedMs > 0) this.finishSampling();
    this.running = 0;
    this.stopping = false;
  }

  /** Restores the normal hook period on a thread. */
  resetHook(L: number): void {
    this.stack.lua.lua_sethook(L, this.hook, MASK_COUNT, this.period);
  }

  /** Called by Lua between instructions of `L`. */
  onHook(L: number): void {
    if (this.stopping || this.sampleAndCheck(L)) this.stop(L);
    else if (this.stack.lua.lua_gethookcount(L) !== this.period) this.resetHook(L);
  }

  /** Checks the limit before a potentially slow native call. Throws if the time is up. */
  tick(): void {
    if (this.stopping || this.sampleAndCheck(this.running)) {
      this.markStopping(this.running);
      this.enter(this.running);
      throw new ScriptError(this.text());
    }
  }

  /** Records that control has passed to thread `L`. */
  enter(L: number): void {
    this.running = L;
    this.stack.heap()[L + ALLOW_HOOK_OFFSET] = 1;
    // Stopping a callback stops all of its coroutines.
    if (this.stopping || (++this.entered % SWITCHES_PER_CHECK === 0 && this.needsHook())) this.hookSoon();
  }

  /**
   * Checks the limit after a failed allocation. Each failure costs a full garbage collection, and a script can catch
   * the error and retry.
   */
  onRefused(): void {
    if (this.running !== 0 && (this.stopping || this.needsHook())) this.hookSoon();
  }

  /**
   * Tracks a memory block whose old or new size is large. The old size is 0 for an allocation, and the new size is 0
   * when the block is freed.
   */
  onLarge(oldBytes: number, newBytes: number): void {
    const before = oldBytes >= LARGE_BLOCK_BYTES ? oldBytes : 0;
    this.largeBytes = Math.max(0, this.largeBytes - before + (newBytes >= LARGE_BLOCK_BYTES ? newBytes : 0));
    this.period = Math.max(MIN_PERIOD, Math.min(PERIOD, Math.floor(BYTES_PER_CHECK / this.largeBytes)));
    if (newBytes <= before || this.running === 0) return;
    if (this.stopping || this.needsHook()) this.hookSoon();
    else if (this.period < PERIOD) this.resetHook(this.running);
  }

  /** True if the VM holds no large memory blocks, so even thousands of string comparisons finish quickly. */
  get quick(): boolean {
    return this.largeBytes === 0;
  }

  /**
   * Returns true if the callback has used up its CPU time. A pause of the process does not count. Outside a callback,
   * only the runtime's own code runs, and it has no limit.
   */
  private isExpired(): boolean {
    if (this.running === 0) return false;
    const now = performance.now();
    if (this.deadline === 0) this.deadline = now + UNMEASURED_MS;
    if (now < this.deadline) return false;
    const cpuMs = cpuTimeMs();
    if (this.cpuDeadline === 0) this.cpuDeadline = cpuMs + this.limitMs;
    else this.usedMs = this.sliceMs(cpuMs);
    const intervalMs = Math.max(UNMEASURED_MS, this.limitMs / SAMPLES_PER_LIMIT);
    this.deadline = now + Math.max(0, Math.min(intervalMs, this.cpuDeadline - cpuMs));
    return cpuMs >= this.cpuDeadline;
  }

  /** Converts a reading of the CPU time to the time that the slice has used. */
  private sliceMs(cpuMs: number): number {
    return this.limitMs - (this.cpuDeadline - cpuMs);
  }

  /** Takes a sample if one is due, and returns true if the time is up. */
  private sampleAndCheck(L: number): boolean {
    const isExpired = this.isExpired();
    if (this.usedMs > this.sampledMs) {
      this.sampler?.sample(L, this.outermost, this.usedMs - this.sampledMs);
      this.sampledMs = this.usedMs;
    }
    return isExpired;
  }

  /**
   * Returns true if the time is up or a sample is due. The hook must take that sample, because a call stack cannot be
   * read during an allocation, which may be moving it.
   */
  private needsHook(): boolean {
    return this.isExpired() || this.usedMs > this.sampledMs;
  }

  private finishSampling(): void {
    this.usedMs = 0;
    this.sampledMs = 0;
    this.sampler?.finish(this.sliceMs(cpuTimeMs()));
  }

  /** Runs the hook before the running thread's next instruction. */
  private hookSoon(): void {
    this.stack.lua.lua_sethook(this.running, this.hook, MASK_COUNT, 1);
  }

  private stop(L: number): void {
    this.markStopping(L);
    const { lua } = this.stack;
    lua.lua_sethook(L, this.hook, MASK_COUNT, 1);
    this.stack.pushText(L, this.reason);
    lua.lua_error(L);
  }

  /** Marks the callback as stopping and records the position at which it first exceeded the limit. */
  private markStopping(L: number): void {
    if (this.stopping) return;
    this.stopping = true;
    this.reason = this.position(L) + this.text();
  }

  /** Returns "file:line: " for the innermost script frame on `L`. */
  private position(L: number): string {
    const { lua } = this.stack;
    let place = '';
    for (let level = 0; level < LEVELS && place === ''; level++) {
      lua.luaL_where(L, level);
      place = this.stack.describe(L, -1);
      lua.lua_settop(L, -2);
    }
    return place;
  }

  private text(): string {
    return `stopped: ran longer than ${this.limitMs} ms without waiting (lua.cpuLimitMs)`;
  }
}
