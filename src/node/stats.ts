/** A node's own numbers, as the others and people are told them: sums since it started, so that whoever reads twice has rates. */
import type { NodeStats } from '../api/backplane.js';
import type { CounterName } from '../core/metrics.js';
import type { Log } from '../core/ports.js';
import type { Delay } from '../observability/event-loop-lag.js';
import type { Metrics } from '../observability/prometheus.js';
import { setSharedInterval } from '../runtime/timers.js';

/** How often the event loop's worst delay is looked at. */
const LOOP_WATCH_MS = 1000;

/** An event loop that stood still for so long is reported: clients and peers may notice. */
const STALLED_MS = 1000;

export interface OwnFigures {
  read(): NodeStats;
  stop(): void;
}

/** `late` is told how late the event loop was, every second. */
export function collectStats(metrics: Metrics, bounds: NodeStats['bounds'], late: (worst: Delay) => void): OwnFigures {
  const began = performance.now();
  let loopDelayMs = 0;
  const stop = setSharedInterval(LOOP_WATCH_MS, () => {
    const worst = metrics.loop.takeWorst();
    loopDelayMs = worst.lateMs;
    late(worst);
  });
  const sum = (name: CounterName): number => [...metrics.sums(name).values()].reduce((all, one) => all + one, 0);
  return {
    read() {
      const { user, system } = process.cpuUsage();
      return {
        seconds: (performance.now() - began) / 1000,
        publishes: sum('publishes_total'),
        deliveries: sum('deliveries_total'),
        received: sum('messages_received_total'),
        drops: Object.fromEntries(metrics.sums('drops_total')),
        cpuSeconds: (user + system) / 1e6,
        memoryBytes: process.memoryUsage.rss(),
        loopDelayMs,
        bounds,
      };
    },
    stop,
  };
}

/** The others can only say that this node did not answer. Why it did not, nobody else knows. */
export function logStall({ lateMs, cpuMs }: Delay, log: Pick<Log, 'warn'>): void {
  if (lateMs < STALLED_MS) return;
  const why =
    cpuMs > lateMs / 2
      ? 'it was busy: a script, or more work than one core does'
      : 'it did not get to run: the machine lacks CPU or memory (swap), a CPU limit, or it was suspended';
  const seconds = (ms: number): number => Math.round(ms / 100) / 10;
  log.warn('this process stood still', {
    event: 'stalled',
    seconds: seconds(lateMs),
    cpuSeconds: seconds(cpuMs),
    why,
  });
}
