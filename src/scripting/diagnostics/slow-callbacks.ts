/**
 * Records and logs the lines on which slow callbacks spend their time. The CPU limit supplies the samples, and takes
 * none in a short callback.
 */
import type { Log } from '../../core/ports.js';
import { setBounded } from '../../core/util/bounded-map.js';
import { TokenBucket } from '../../core/util/token-bucket.js';
import type { Scheduler } from '../callbacks/scheduler.js';
import type { ScriptOptions } from '../script-options.js';
import type { CpuSampler } from '../vm/cpu-limit.js';
import type { ScriptLines } from './script-lines.js';

/** A callback is slow if it uses this fraction of `lua.cpuLimitMs` without waiting. */
const SLOW_FRACTION = 0.1;
const MAX_RETAINED_LINES = 100;
const MAX_LISTED_LINES = 10;
/** Minimum time between two log entries about the same line. */
const REPEAT_MS = 60_000;
/** The rate limit for the log entries about all lines. */
const LOG_BURST = 10;
const LOGGED_PER_SECOND = 0.1;

/** A line of one script version, and the callback that reached it. */
export interface CallbackLocation {
  readonly callback: string;
  readonly line: string | null;
  readonly version: string;
}

export interface SlowLine extends CallbackLocation {
  readonly occurrences: number;
  readonly maxMs: number;
  readonly totalMs: number;
  /** Time of the latest occurrence, in Unix milliseconds. */
  readonly at: number;
}

export const keyOf = ({ callback, line, version }: CallbackLocation): string => `${version} ${callback} ${line}`;

export class SlowCallbacks implements CpuSampler {
  /** The CPU time of the current time slice, by location. */
  private readonly samples = new Map<string, { readonly location: CallbackLocation; readonly ms: number }>();
  /** The most recent line is last. */
  private readonly retained = new Map<string, { readonly slow: SlowLine; readonly loggedAt: number }>();
  private readonly logLimit = new TokenBucket(LOGGED_PER_SECOND, LOG_BURST, performance.now());

  constructor(
    private readonly scheduler: Pick<Scheduler<unknown>, 'acting' | 'generation' | 'version'>,
    private readonly lines: ScriptLines,
    private readonly options: Pick<ScriptOptions, 'entry' | 'cpuLimitMs'>,
    private readonly log: Log,
  ) {}

  sample(L: number, outermost: number, ms: number): void {
    const thread = this.scheduler.acting;
    // The top level of a version that is still loading is not a callback, and has no hash yet.
    if (thread === null || thread.generation > this.scheduler.generation) return;
    const line = this.lines.find([L, thread.L, outermost]);
    const location = { callback: thread.name, line, version: thread.version };
    const key = keyOf(location);
    this.samples.set(key, { location, ms: ms + (this.samples.get(key)?.ms ?? 0) });
  }

  finish(ms: number): void {
    const [busiest] = [...this.samples.values()].sort((a, b) => b.ms - a.ms);
    this.samples.clear();
    if (busiest !== undefined && ms >= this.options.cpuLimitMs * SLOW_FRACTION)
      this.record(busiest.location, Math.round(ms));
  }

  /** Returns the slowest lines. Those of the running version come first, so that corrected lines cannot hide them. */
  slowest(): SlowLine[] {
    const running = this.scheduler.version();
    return [...this.retained.values()]
      .map(({ slow }) => slow)
      .sort((a, b) => Number(b.version === running) - Number(a.version === running) || b.maxMs - a.maxMs)
      .slice(0, MAX_LISTED_LINES);
  }

  private record(location: CallbackLocation, ms: number): void {
    const key = keyOf(location);
    const previous = this.retained.get(key);
    const slow: SlowLine = {
      ...location,
      occurrences: (previous?.slow.occurrences ?? 0) + 1,
      maxMs: Math.max(previous?.slow.maxMs ?? 0, ms),
      totalMs: (previous?.slow.totalMs ?? 0) + ms,
      at: Date.now(),
    };
    const now = performance.now();
    const loggedAt = previous?.loggedAt ?? Number.NEGATIVE_INFINITY;
    const shouldLog = now - loggedAt >= REPEAT_MS && this.logLimit.take(now) === 0;
    setBounded(this.retained, key, { slow, loggedAt: shouldLog ? now : loggedAt }, MAX_RETAINED_LINES);
    if (!shouldLog) return;
    const { callback, line } = location;
    this.log.warn(
      `slow script: ${callback} blocked the node for ${ms} ms${line === null ? '' : `, mostly at ${line}`}`,
      {
        event: 'script_slow',
        entry: this.options.entry,
        ...location,
        ms,
        occurrences: slow.occurrences,
      },
    );
  }
}
