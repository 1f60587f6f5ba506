/**
 * Replaces the timers and clocks of this process, so that a real node and real clients go through minutes of timeouts in a
 * second. Sockets and the disk are real, and the clock is paused while other threads work.
 */
import { setImmediate as turn } from 'node:timers/promises';
import { LevelStore } from '../../../src/storage/level-store.js';

const STEP_MS = 20;
/** Enough iterations of the event loop for data to pass a proxy on the loopback interface. */
const TURNS_PER_STEP = 3;

class Timer {
  at = 0;

  constructor(
    private readonly time: VirtualTime,
    readonly run: () => void,
    private readonly ms: number,
    readonly repeats: boolean,
  ) {
    this.refresh();
  }

  refresh(): this {
    this.at = this.time.now + Math.max(1, this.ms);
    this.time.timers.add(this);
    return this;
  }
  ref = (): this => this;
  unref = (): this => this;
}

export class VirtualTime {
  now = Math.ceil(performance.now());
  readonly timers = new Set<Timer>();
  private readonly threadWork = new Set<Promise<unknown>>();
  private isEnding = false;
  private readonly originals: [object, object][] = [];

  /** Create it inside a test, so that the test's own timeout stays real. */
  constructor() {
    const { clearTimeout: clearReal, Date: RealDate } = globalThis;
    const offset = Date.now() - this.now;
    const wallTime = () => offset + this.now;
    const clear = (timer) => (timer instanceof Timer ? this.timers.delete(timer) : clearReal(timer));
    this.replace(globalThis, {
      setTimeout: (run, ms = 0, ...args) => new Timer(this, () => run(...args), ms, false),
      setInterval: (run, ms) => new Timer(this, run, ms, true),
      clearTimeout: clear,
      clearInterval: clear,
      Date: class extends RealDate {
        static override now = wallTime;
        constructor(value = wallTime()) {
          super(value);
        }
      },
    });
    this.replace(performance, { now: () => this.now });
    const { read, write } = LevelStore.prototype;
    this.replace(LevelStore.prototype, { read: this.awaited(read), write: this.awaited(write) });
    for (const name of ['importKey', 'verify']) {
      const method = crypto.subtle[name].bind(crypto.subtle);
      this.replace(crypto.subtle, { [name]: (...args) => this.track(method(...args)) });
    }
  }

  replace(target: object, members: object): void {
    this.originals.push([target, Object.fromEntries(Object.keys(members).map((name) => [name, target[name]]))]);
    Object.assign(target, members);
  }

  /** Restores the real clocks after `closing`. The disk is not awaited, because a closed store drops its callbacks. */
  async end(closing: Promise<unknown>): Promise<void> {
    this.isEnding = true;
    await this.wait(closing, Number.POSITIVE_INFINITY);
    for (const [target, members] of this.originals) Object.assign(target, members);
  }

  /** Stops the time until the promise has settled. */
  private track<T>(work: Promise<T>): Promise<T> {
    const settled = Promise.allSettled([work]).then(() => this.threadWork.delete(settled));
    this.threadWork.add(settled);
    return work;
  }

  /** Wraps a method of the store whose last argument is a callback. */
  private awaited(method) {
    const track = (work) => this.track(work);
    return function (this: LevelStore, ...args) {
      const done = args.pop();
      const work = new Promise((resolve) => method.call(this, ...args, (result) => resolve(done(result))));
      track(work);
    };
  }

  private async step(): Promise<void> {
    this.now += STEP_MS;
    for (const timer of [...this.timers].filter(({ at }) => at <= this.now).sort((a, b) => a.at - b.at)) {
      if (!this.timers.delete(timer)) continue;
      if (timer.repeats) timer.refresh();
      timer.run();
    }
    for (let i = 0; i < TURNS_PER_STEP; i++)
      await (this.threadWork.size > 0 && !this.isEnding ? Promise.all(this.threadWork) : turn());
    await turn();
  }

  async pass(ms: number): Promise<void> {
    for (const end = this.now + ms; this.now < end;) await this.step();
  }

  /** Advances the time until the condition is true, and throws if that takes longer than `maxMs`. */
  async until(condition: () => unknown, maxMs = 120_000, what = String(condition)): Promise<void> {
    for (const end = this.now + maxMs; !condition(); await this.step())
      if (this.now > end) throw new Error(`not within ${maxMs} ms: ${what}`);
  }

  /** Advances the time until the promise has settled. */
  async wait<T>(promise: Promise<T>, maxMs?: number): Promise<T> {
    let isSettled = false;
    const settle = () => {
      isSettled = true;
    };
    promise.then(settle, settle);
    await this.until(() => isSettled, maxMs, 'the promise settles');
    return promise;
  }
}
