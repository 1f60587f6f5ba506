/** One map of deadlines on this node. A poll updates the copy, stores the recurring deadlines and queues the due ones. */
import type { MapFailure } from '../../core/message/map.js';
import { DueQueue } from './due-queue.js';
import type { Recurrence, UndeclaredDeadlines } from './recurring.js';
import { type Maps, Schedule } from './schedule.js';

/** What one version of a script has declared for a map. */
export interface MapSettings {
  /** The maximum number of handlers that run at once. */
  readonly concurrency: number | undefined;
  /** How long a handler may run before another attempt starts. */
  readonly attemptMs: number;
  readonly recurrences: Map<string, Recurrence>;
}

/** The time by which deadlines run. */
export interface DeadlineClock {
  /** Returns the script's Unix time in milliseconds, corrected if the node's clock is wrong. */
  now(): number;
  isWrong(): boolean;
  /** Calls `done` once the other two methods are reliable. */
  check(done: () => void): void;
}

type Polled = (failure: MapFailure | null) => void;

export class PolledMap {
  readonly schedule: Schedule;
  readonly queue = new DueQueue();
  /** The settings of each script version that uses the map. A reload keeps the schedule and the queue. */
  readonly versions = new Map<number, MapSettings>();
  isPolling = false;
  /** True if the last poll could read the map. */
  isReadable = false;
  loggedProblem: string | null = null;

  constructor(
    channel: string,
    private readonly maps: Pick<Maps, 'read' | 'write'>,
    private readonly clock: DeadlineClock,
    readonly undeclared: UndeclaredDeadlines,
  ) {
    this.schedule = new Schedule(channel, maps);
  }

  /** Do not call it while `isPolling` is true. */
  poll({ recurrences }: MapSettings, done: Polled): void {
    const { schedule, queue, clock } = this;
    const finish = (isReadable: boolean, failure: MapFailure | null): void => {
      this.isPolling = false;
      this.isReadable = isReadable;
      const due = isReadable && !clock.isWrong() ? schedule.due(clock.now()) : [];
      queue.fill(this.undeclared.filter(due, recurrences, clock.now()));
      done(failure);
    };
    this.isPolling = true;
    schedule.refresh((failure) => {
      if (failure !== null) return finish(false, failure);
      clock.check(() => this.storeRecurrences(recurrences, (failure) => finish(true, failure)));
    });
  }

  private storeRecurrences(recurrences: MapSettings['recurrences'], done: Polled): void {
    const { schedule } = this;
    const writes = [...recurrences.values()].flatMap((one) => one.correction(schedule, this.clock.now()) ?? []);
    let unfinished = writes.length;
    let failure: MapFailure | null = null;
    if (unfinished === 0) return done(null);
    for (const write of writes)
      this.maps.write(schedule.channel, write, (outcome) => {
        if (!outcome.ok) failure = outcome;
        if (--unfinished === 0) schedule.refresh((readFailure) => done(failure ?? readFailure));
      });
  }
}
