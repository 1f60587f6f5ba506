/** `mix.deadlines`: the host functions behind lua/deadlines.lua, and the status of a script's deadlines. */

import { notAMap, validateMapKey } from '../../core/message/map.js';
import { warnOfIgnoredFields } from '../callbacks/result-fields.js';
import type { Scheduler } from '../callbacks/scheduler.js';
import type { ConnectionState } from '../connections/connection-state.js';
import type { ScriptHost } from '../host.js';
import type { HostFunction, ModuleFactory, ModuleHost } from '../lua-api/module.js';
import { Options } from '../lua-api/tables.js';
import type { ScriptErrors } from '../script-errors.js';
import { ScriptError, type Stack } from '../vm/stack.js';
import { Attempt } from './attempt.js';
import type { AttemptResult } from './due-queue.js';
import { type DeadlineClock, type MapSettings, PolledMap } from './polled-map.js';
import { Recurrence, UndeclaredDeadlines } from './recurring.js';
import type { Maps, ScheduleStatus } from './schedule.js';
import { decodeDeadline, encodeDeadline, FIRST_RETRY_MS, newDeadline } from './stored-deadline.js';

/** The name of a handler's callback in logs and metrics. */
const CALLBACK = 'deadline';
const MAX_ATTEMPT_SECONDS = 86_400;

const NO_MAPS: Pick<Maps, 'read' | 'write'> = {
  read: (channel, _query, done) => done(notAMap(channel)),
  write: (channel, _write, done) => done({ ...notAMap(channel), kind: 'refused' }),
};

/** An attempt whose handler is running. */
interface Running {
  readonly attempt: Attempt;
  readonly map: PolledMap;
  readonly startedAt: number;
  /** The Unix time at which the handler exceeds `attempt_seconds`. */
  readonly overrunsAt: number;
}

export class Deadlines {
  /** The number of attempts between the start of their claim and the end of their last write. */
  unfinished = 0;
  private isStopped = false;
  private readonly maps = new Map<string, PolledMap>();
  /** The running handlers, by the Lua thread of their callback. */
  private readonly handlers = new Map<number | undefined, Running>();
  private readonly clock: DeadlineClock;

  constructor(
    private readonly host: Pick<
      ScriptHost,
      'maps' | 'unlimitedMaps' | 'meter' | 'clusterClock' | 'declarations' | 'fakes'
    >,
    private readonly scheduler: Pick<Scheduler<ConnectionState>, 'running' | 'generation'>,
    private readonly errors: ScriptErrors,
    private readonly localTime: () => number,
  ) {
    const { clusterClock = { errorMs: () => 0, check: (done) => done() } } = host;
    this.clock = {
      now: () => Math.floor(localTime() - clusterClock.errorMs()),
      isWrong: () => clusterClock.errorMs() !== 0,
      check: (done) => clusterClock.check(done),
    };
    host.declarations?.scripts.add(this);
  }

  /** Returns true if the running version has declared the deadline with `every`. */
  declares(channel: string, name: string): boolean {
    return this.settingsOf(this.maps.get(channel))?.recurrences.has(name) ?? false;
  }

  /**
   * Returns the time of `mix.now_ms`, `os.time` and `os.date`. A script with deadlines sees the time by which they run,
   * because it computes their delays from it.
   */
  scriptTime(): number {
    return this.isInUse ? this.clock.now() : this.localTime();
  }

  /** Returns how far the node's clock is ahead of `scriptTime`. */
  clockErrorMs(): number {
    return this.isInUse ? (this.host.clusterClock?.errorMs() ?? 0) : 0;
  }

  /** Resolves once `scriptTime` is reliable. After that, each poll keeps it so. */
  async checkClock(): Promise<void> {
    if (this.isInUse) await new Promise<void>((resolve) => this.clock.check(resolve));
  }

  private get isInUse(): boolean {
    for (const map of this.maps.values()) if (this.settingsOf(map) !== undefined) return true;
    return false;
  }

  /** Claims no further deadlines. The running attempts continue. */
  stop(): void {
    this.isStopped = true;
  }

  /** Returns the attempt that the running callback belongs to, if any. */
  readonly current = (): Attempt | undefined => this.handlers.get(this.scheduler.running?.L)?.attempt;

  status(): ScheduleStatus[] {
    this.dropUnusedMaps();
    return [...this.maps.values()].map((map) => map.schedule.status(this.clock.now(), this.settingsOf(map)!.attemptMs));
  }

  /** Forgets the maps that only a replaced or refused version has opened. */
  private dropUnusedMaps(): void {
    const { generation: running } = this.scheduler;
    for (const [channel, { versions }] of this.maps) {
      if (!versions.has(running)) this.maps.delete(channel);
      for (const generation of versions.keys()) if (generation !== running) versions.delete(generation);
    }
  }

  /** Returns undefined if the running version does not use the map. */
  private settingsOf(map: PolledMap | undefined): MapSettings | undefined {
    return map?.versions.get(this.scheduler.generation);
  }

  readonly module: ModuleFactory = (module) => ({
    functions: {
      ...this.valueFunctions(module),
      ...this.pollFunctions(module),
      ...this.attemptFunctions(module),
    },
  });

  private timeAfter(seconds: number): number {
    return this.clock.now() + Math.ceil(seconds * 1000);
  }

  private valueFunctions({ stack, wait }: ModuleHost): Record<string, HostFunction> {
    return {
      /** check_clock() waits until `encode` can tell whether the node's clock is wrong. */
      'mix.deadlines.check_clock': (L) => {
        if (this.scheduler.running?.mayWait === false)
          throw new ScriptError(
            'deadlines: set and cancel are not possible at the top level of a script or in protocol_encode; to declare a recurring job, call every(name, seconds)',
          );
        return wait(L, (resume) => this.clock.check(() => resume(() => 0)));
      },
      /** encode(seconds, json) returns the value of a new deadline. */
      'mix.deadlines.encode': (L) => {
        const at = this.timeAfter(stack.checkNumber(L, 1));
        const json = stack.checkBytes(L, 2).toString('latin1');
        stack.pushBytes(L, encodeDeadline(newDeadline(at, json)));
        return 1;
      },
      /** decode(value) returns the time, the number of attempts and the data, or nothing. */
      'mix.deadlines.decode'(L) {
        const stored = decodeDeadline(stack.checkBytes(L, 1));
        if (stored === null) return 0;
        stack.pushCount(L, stored.at);
        stack.pushCount(L, stored.attempts);
        stack.pushBytes(L, Buffer.from(stored.json, 'latin1'));
        return 3;
      },
    };
  }

  private pollFunctions({ stack, wait }: ModuleHost): Record<string, HostFunction> {
    return {
      /** open(channel [, options]) registers a map. */
      'mix.deadlines.open': (L) => {
        const settings = readSettings(stack, L);
        this.open(stack.checkText(L, 1)).versions.set(this.scheduler.running!.generation, settings);
        return 0;
      },
      /** every(channel, name, seconds) declares a recurring deadline. */
      'mix.deadlines.every': (L) => {
        const name = stack.checkText(L, 2);
        const problem = validateMapKey(name, 'the name');
        if (problem !== null) throw new ScriptError(`deadlines: ${problem}`);
        const recurrence = new Recurrence(name, Math.round(stack.checkNumber(L, 3) * 1000), this.clock.now());
        const settings = this.maps.get(stack.checkText(L, 1))?.versions.get(this.scheduler.running!.generation);
        settings?.recurrences.set(name, recurrence);
        return 0;
      },
      /** poll(channel) updates the due deadlines, and returns the number of callbacks to start. */
      'mix.deadlines.poll': (L) => {
        const map = this.maps.get(stack.checkText(L, 1));
        return wait(L, (resume) => this.poll(map, (count) => resume((L) => pushCount(stack, L, count))));
      },
      /** unblocked(channel) returns the number of due deadlines that have waited for a limit and can now start. */
      'mix.deadlines.unblocked': (L) => {
        const map = this.maps.get(stack.checkText(L, 1));
        const count = map?.queue.countUnblocked(this.settingsOf(map)?.concurrency) ?? 0;
        return pushCount(stack, L, count > 0 && this.countStartable(map) > 0 ? count : 0);
      },
    };
  }

  private open(channel: string): PolledMap {
    const { maps = NO_MAPS, declarations } = this.host;
    const undeclared = new UndeclaredDeadlines((name, confirmed) =>
      declarations?.confirmRemoved([channel, name], confirmed),
    );
    const map =
      this.maps.get(channel) ?? new PolledMap(channel, this.host.unlimitedMaps ?? maps, this.clock, undeclared);
    this.maps.set(channel, map);
    // Start the error counter at 0, or Prometheus would miss its first increase.
    this.host.meter.count('lua_errors_total', 0, CALLBACK);
    return map;
  }

  private poll(map: PolledMap | undefined, done: (count: number) => void): void {
    const settings = this.settingsOf(map);
    // The script's time must stay correct while the map is unavailable.
    if (map?.isPolling || !map?.isReadable) this.clock.check(() => {});
    if (map === undefined || settings === undefined || map.isPolling) return done(0);
    const now = this.clock.now();
    for (const handler of this.handlers.values())
      if (handler.map === map && now >= handler.overrunsAt) map.queue.markOverrun(handler.attempt.deadline);
    map.poll(settings, (failure) => {
      // A map is unavailable while its node starts or its leader changes, which the node reports itself.
      if (failure === null) map.loggedProblem = null;
      else if (failure.reason !== 'unavailable') this.reportProblem(map, failure.problem);
      done(this.countStartable(map));
    });
  }

  private countStartable(map: PolledMap | undefined): number {
    const settings = this.settingsOf(map);
    if (map === undefined || settings === undefined || this.isStopped || this.clock.isWrong()) return 0;
    return map.queue.countStartable(settings.concurrency);
  }

  /** Counts each failed poll, so that an alert keeps firing, but logs a problem only once. */
  private reportProblem(map: PolledMap, problem: string): void {
    if (problem === map.loggedProblem) this.host.meter.count('lua_errors_total', 1, CALLBACK);
    else this.errors.add(CALLBACK, `deadlines cannot run: ${problem}`, undefined);
    map.loggedProblem = problem;
  }

  private attemptFunctions({ stack, wait }: ModuleHost): Record<string, HostFunction> {
    return {
      /**
       * claim(channel) takes the next due deadline. Unless another node is first, it returns the name, the data, the key
       * and whether this is the last attempt.
       */
      'mix.deadlines.claim': (L) => {
        const map = this.maps.get(stack.checkText(L, 1));
        if (map === undefined) return 0;
        return wait(L, (resume) =>
          this.claim(map, (attempt) =>
            resume((L) => {
              if (attempt === null) return 0;
              stack.pushText(L, attempt.deadline.name);
              stack.pushBytes(L, Buffer.from(attempt.deadline.stored.json, 'latin1'));
              stack.pushText(L, attempt.deadline.stored.key);
              stack.pushBoolean(L, Number(attempt.isLast));
              return 4;
            }),
          ),
        );
      },
      /** publish_error() returns the error of the handler's last failed `mix.mesh.publish_nowait`. */
      'mix.deadlines.publish_error': (L) => stack.pushTextOrNil(L, this.scheduler.running?.publishError ?? null),
      /** finish([again [, result]]) removes or repeats the deadline, and returns an error or nil. */
      'mix.deadlines.finish': (L) => {
        const again = stack.optNumber(L, 1);
        const attempt = this.current();
        if (attempt === undefined) throw new ScriptError('this callback has not claimed a deadline');
        warnOfIgnoredFields({ stack, L, at: 2 }, this.errors, CALLBACK, undefined);
        return wait(L, (resume) =>
          this.finish(attempt, again, (problem) => resume((L) => stack.pushTextOrNil(L, problem))),
        );
      },
      /** close() ends the attempt. It is a `__close` metamethod, so it also runs after an error or a CPU limit. */
      'mix.deadlines.close': (L) => {
        const handler = this.handlers.get(L);
        this.handlers.delete(L);
        if (handler !== undefined) this.close(handler);
        return 0;
      },
    };
  }

  private claim(map: PolledMap, done: (attempt: Attempt | null) => void): void {
    if (this.countStartable(map) === 0) return done(null);
    const { concurrency, attemptMs, recurrences } = this.settingsOf(map)!;
    const deadline = map.queue.take(concurrency)!;
    const isLast = map.undeclared.isRemoved(deadline) && !recurrences.has(deadline.name);
    const attempt = new Attempt(this.host.unlimitedMaps ?? this.host.maps!, map.schedule.channel, deadline, isLast);
    const thread = this.scheduler.running!;
    // The tests of a script must be able to predict each retry.
    const jitter = this.host.fakes === undefined ? Math.random() : 0;
    this.unfinished++;
    attempt.claim({ now: this.clock.now(), attemptMs, jitter }, (isClaimed, problem) => {
      if (problem !== null) this.warn(attempt, `could not be started and will be retried: ${problem}`);
      if (!isClaimed) {
        map.queue.release(attempt.deadline, null);
        this.unfinished--;
        return done(null);
      }
      thread.name = CALLBACK;
      this.host.meter.count('lua_callbacks_total', 1, CALLBACK);
      this.handlers.set(thread.L, {
        attempt,
        map,
        startedAt: performance.now(),
        overrunsAt: this.clock.now() + attemptMs,
      });
      done(attempt);
    });
  }

  private finish(attempt: Attempt, again: number | undefined, done: (problem: string | null) => void): void {
    const { clock } = this;
    if (again !== undefined) return clock.check(() => attempt.finish(this.timeAfter(again), done));
    const { name, stored } = attempt.deadline;
    const recurrence = this.settingsOf(this.maps.get(attempt.channel))?.recurrences.get(name);
    if (recurrence === undefined) return attempt.finish(undefined, done);
    clock.check(() => attempt.finish(recurrence.timeAfter(Math.max(clock.now(), stored.at)), done));
  }

  private close({ attempt, map, startedAt }: Running): void {
    const result: AttemptResult = { isSuccess: attempt.isFinished, durationMs: performance.now() - startedAt };
    map.queue.release(attempt.deadline, result);
    if (attempt.isLast && !attempt.isFinished)
      this.warn(attempt, 'is not retried, because no node declares it with every() anymore');
    attempt.close((problem) => {
      this.unfinished--;
      if (problem !== null)
        this.warn(
          attempt,
          `may be retried late or repeat its publishes, because its failure was not stored: ${problem}`,
        );
    });
  }

  private warn({ channel, deadline }: Attempt, text: string): void {
    this.errors.warn(CALLBACK, `the deadline ${deadline.name} of ${channel} ${text}`, undefined);
  }
}

function pushCount(stack: Stack, L: number, count: number): 1 {
  stack.pushCount(L, count);
  return 1;
}

/** Reads the options of `require("deadlines")`, which are the second argument. */
function readSettings(stack: Stack, L: number): MapSettings {
  const options = new Options(stack, L, 2, 'deadlines').only('concurrency', 'attempt_seconds');
  const concurrency = options.number('concurrency');
  if (concurrency !== undefined && !(Number.isInteger(concurrency) && concurrency > 0))
    throw new ScriptError(`deadlines: concurrency must be a positive integer, not ${concurrency}`);
  const minSeconds = FIRST_RETRY_MS / 1000;
  const seconds = options.number('attempt_seconds') ?? minSeconds;
  if (!(seconds >= minSeconds && seconds <= MAX_ATTEMPT_SECONDS))
    throw new ScriptError(
      `deadlines: attempt_seconds must be from ${minSeconds} to ${MAX_ATTEMPT_SECONDS}, not ${seconds}`,
    );
  return { concurrency, attemptMs: Math.ceil(seconds * 1000), recurrences: new Map() };
}
