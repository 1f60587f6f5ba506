/** Timers on simulated time, which advances in steps. */

export const STEP_MS = 5;

export class Timers {
  private time = 0;
  private lastStep = 0;
  private readonly steps = new Map<number, Set<() => void>>();

  readonly now = (): number => this.time;

  readonly after = (ms: number, run: () => void): (() => void) => {
    const step = Math.ceil((this.time + Math.max(ms, 1)) / STEP_MS);
    const due = this.steps.get(step) ?? new Set();
    const timer = (): void => run();
    this.steps.set(step, due.add(timer));
    return () => void due.delete(timer);
  };

  /** Sets the time, and then runs the timers that are due. After a gap, they run late, as in a process that was frozen. */
  advanceTo(time: number): void {
    this.time = time;
    while (this.lastStep < time / STEP_MS) {
      for (const run of this.steps.get(++this.lastStep) ?? []) run();
      this.steps.delete(this.lastStep);
    }
  }
}

/** Makes the global clocks, timers and random numbers deterministic, and returns a function that restores them. */
export function replaceGlobalTime(timers: Timers): () => void {
  const cancel = (timer?: { cancel(): void }): void => timer?.cancel();
  const repeat = (run: () => void, ms: number) => {
    const tick = (): void => {
      timer.cancel = timers.after(ms, tick);
      run();
    };
    const timer = { cancel: timers.after(ms, tick) };
    return timer;
  };
  let seed = 1;
  const random = (): number => {
    seed = (seed * 48_271) % 2_147_483_647;
    return seed / 2_147_483_647;
  };
  const restores = [
    replace(globalThis, {
      setTimeout: (run, ms) => ({ cancel: timers.after(ms, run) }),
      setInterval: repeat,
      clearTimeout: cancel,
      clearInterval: cancel,
    }),
    replace(performance, { now: timers.now }),
    replace(Date, { now: timers.now }),
    replace(Math, { random }),
  ];
  return () => {
    for (const restore of restores) restore();
  };
}

/** Assigns properties, and returns a function that restores their values. */
export function replace(target: object, values: object): () => void {
  const before = Object.fromEntries(Object.keys(values).map((key) => [key, target[key]]));
  Object.assign(target, values);
  return () => void Object.assign(target, before);
}
