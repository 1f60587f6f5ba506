/**
 * Turns the table core/metrics.ts into Prometheus metrics (prom-client) and takes the numbers that the Meter port brings.
 * Counting is a map update, because it is done per message; prom-client sees the sums when somebody scrapes.
 */
import { Counter, collectDefaultMetrics, Gauge, type Metric, Registry } from 'prom-client';
import { DROPS } from '../core/drop-reasons.js';
import { type CounterName, type GaugeName, type HistogramName, METRICS, type MetricRow } from '../core/metrics.js';
import type { Meter } from '../core/ports.js';
import { ERRORS } from '../errors.js';
import { EventLoopMonitor } from './event-loop-lag.js';
import { FastHistogram } from './histogram.js';

/** Label values of one metric beyond this are counted under "other": a hostile name must not fill the memory. */
const MAX_LABEL_VALUES = 1000;

/**
 * What is shown with 0 before it happens for the first time. To Prometheus a counter that begins with 200 has not risen: the first burst of
 * a fault would be on no graph, and raise no alert.
 */
const SHOWN_BEFORE: Partial<Readonly<Record<string, readonly string[]>>> = {
  drops_total: Object.keys(DROPS),
  api_errors_total: Object.keys(ERRORS),
  refutations_total: ['suspicion', 'death'],
  history_roots_total: ['diverged', 'rules'],
  history_received_total: ['healed', 'doubles', 'reset'],
  webhook_requests_total: ['failed', 'given_up'],
};

/** A reading of a gauge: one number, or one per label value. */
export type Reading = number | ReadonlyMap<string, number>;

export interface Metrics extends Meter {
  /** Sets where a gauge's value comes from; it is read at each scrape. */
  gauge(name: GaugeName, read: () => Reading): void;
  /** What a counter has come to, by label; under the empty one where it has none. */
  sums(name: CounterName): ReadonlyMap<string, number>;
  /** Everything in Prometheus' text format. */
  text(): Promise<string>;
  readonly contentType: string;
  readonly loop: Pick<EventLoopMonitor, 'takeWorst' | 'stop'>;
}

/** prom-client's timer for the event loop's delay cannot be left out; event-loop-lag.ts has another one. */
const NEVER_MS = 2 ** 31 - 1;

const ROWS: Readonly<Record<string, MetricRow>> = METRICS;

/**
 * Of the process, the same for all of its nodes. prom-client watches the garbage collector for as long as the process lives, and with the
 * watch it would keep the registry, and so the node, of everybody who asks for these metrics.
 */
const ofProcess = new Registry();

function registerProcess(registry: Registry): void {
  if (ofProcess.getMetricsAsArray().length === 0) {
    collectDefaultMetrics({ register: ofProcess, eventLoopMonitoringPrecision: NEVER_MS });
    // Gauges under names of counters, which Prometheus' own check refuses; what they count has names of its own beside them.
    for (const kind of ['handles', 'requests', 'resources'])
      ofProcess.removeSingleMetric(`nodejs_active_${kind}_total`);
  }
  // The type is that of what `getMetricsAsJSON` gives.
  for (const metric of ofProcess.getMetricsAsArray()) registry.registerMetric(metric as unknown as Metric);
}

export function createMetrics(): Metrics {
  const registry = new Registry();
  registerProcess(registry);
  const loop = new EventLoopMonitor(registry);
  const sums = new Map<string, Map<string, number>>();
  const histograms = new Map<string, FastHistogram>();
  for (const [name, row] of Object.entries(ROWS)) {
    if (row.type === 'counter') sums.set(name, counter(registry, name));
    if (row.type === 'histogram') histograms.set(name, histogram(registry, name));
  }
  return {
    count(name: CounterName, by = 1, label = '') {
      const sum = sums.get(name);
      if (!sum) return;
      const before = sum.get(label);
      if (before !== undefined) return void sum.set(label, before + by);
      const key = sum.size < MAX_LABEL_VALUES ? label : 'other';
      sum.set(key, (sum.get(key) ?? 0) + by);
    },
    observe(name: HistogramName, value: number) {
      histograms.get(name)?.observe(value);
    },
    gauge(name: GaugeName, read: () => Reading) {
      new Gauge({
        ...shape(registry, name),
        collect() {
          const reading = read();
          this.reset();
          if (typeof reading === 'number') this.set(reading);
          else for (const [value, number] of reading) this.set(labels(name, value), number);
        },
      });
    },
    sums: (name) => sums.get(name) as ReadonlyMap<string, number>,
    text: () => registry.metrics(),
    contentType: registry.contentType,
    loop,
  };
}

/** Registers a counter and returns the sums by label value that it shows. */
function counter(registry: Registry, name: string): Map<string, number> {
  const sums = new Map<string, number>(ROWS[name].label ? [] : [['', 0]]);
  new Counter({
    ...shape(registry, name),
    collect() {
      this.reset();
      for (const value of SHOWN_BEFORE[name] ?? []) this.inc(labels(name, value), 0);
      for (const [value, sum] of sums) this.inc(labels(name, value), sum);
    },
  });
  return sums;
}

function histogram(registry: Registry, name: string): FastHistogram {
  const { help, buckets = [] } = ROWS[name];
  const made = new FastHistogram(`lumesh_${name}`, help, buckets);
  // The registry asks a metric for its name and its values, and for nothing else.
  registry.registerMetric(made as unknown as Metric);
  return made;
}

function shape(registry: Registry, name: string) {
  const { help, label } = ROWS[name];
  return { name: `lumesh_${name}`, help, labelNames: label ? [label] : [], registers: [registry] };
}

function labels(name: string, value: string): Record<string, string> {
  const { label } = ROWS[name];
  return label ? { [label]: value } : {};
}
