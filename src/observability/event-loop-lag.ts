/**
 * How late the event loop is, for the membership's local health (Lifeguard) and for Prometheus. One measure serves both, four times a
 * second: prom-client's own wakes an idle process a hundred times.
 */
import { createHistogram, type Histogram } from 'node:perf_hooks';
import { Gauge, type Registry } from 'prom-client';
import { setSharedInterval } from '../runtime/timers.js';

/** A delay is measured too short by at most this, and counts from hundreds of milliseconds on. */
const LOOK_MS = 250;
const NANOSECONDS = 1e9;

/** prom-client's gauges, under the names by which they are known. Its figures have the timer's period in them, these do not. */
const GAUGES: Readonly<Record<string, (delays: Histogram) => number>> = {
  min: ({ min }) => min,
  max: ({ max }) => max,
  mean: ({ mean }) => mean,
  stddev: ({ stddev }) => stddev,
  p50: (delays) => delays.percentile(50),
  p90: (delays) => delays.percentile(90),
  p99: (delays) => delays.percentile(99),
};

/** How late the event loop was, and what CPU time the process took meanwhile, ms: little, where it did not get to run. */
export interface Delay {
  readonly lateMs: number;
  readonly cpuMs: number;
}

const NONE: Delay = { lateMs: 0, cpuMs: 0 };

export class EventLoopMonitor {
  /** Nanoseconds, since Prometheus asked last. */
  private readonly delays = createHistogram();
  /** Since the last `takeWorst`. */
  private worst = NONE;
  /** Ends the looks. */
  readonly stop: () => void;

  constructor(registry: Registry) {
    let due = performance.now() + LOOK_MS;
    let cpu = process.cpuUsage();
    this.stop = setSharedInterval(LOOK_MS, () => {
      const now = performance.now();
      const late = Math.max(0, now - due);
      due = now + LOOK_MS;
      const { user, system } = process.cpuUsage(cpu);
      cpu = process.cpuUsage();
      if (late > this.worst.lateMs) this.worst = { lateMs: late, cpuMs: (user + system) / 1000 };
      this.delays.record(Math.max(1, Math.round(late * 1e6)));
    });
    for (const name of Object.keys(GAUGES)) this.show(registry, name);
  }

  private show(registry: Registry, name: string): void {
    const { delays } = this;
    const gauge = `nodejs_eventloop_lag_${name}_seconds`;
    registry.removeSingleMetric(gauge);
    new Gauge({
      name: gauge,
      help: `How late the event loop was since the last look at this: ${name}.`,
      registers: [registry],
      collect() {
        this.set(delays.count === 0 ? 0 : GAUGES[name](delays) / NANOSECONDS);
        // The last one.
        if (name === 'p99') delays.reset();
      },
    });
  }

  /** The worst delay since the last call. */
  takeWorst(): Delay {
    const { worst } = this;
    this.worst = NONE;
    return worst;
  }
}
