/**
 * A histogram that is cheap to feed: prom-client's own hashes its labels and walks objects for each value, about 1 us, and
 * these are fed once per publish and per callback. This one finds the bucket in a sorted array and adds one.
 */
import type { MetricObjectWithValues, MetricValueWithName } from 'prom-client';

export class FastHistogram {
  /** How many values each bucket holds; the last holds what is beyond every bound. */
  private readonly counts: Float64Array;
  private sum = 0;

  constructor(
    /** What the registry knows a metric by. */
    readonly name: string,
    readonly help: string,
    /** Upper bounds of the buckets, rising. */
    readonly bounds: readonly number[],
  ) {
    this.counts = new Float64Array(bounds.length + 1);
  }

  observe(value: number): void {
    const { bounds } = this;
    let low = 0;
    let high = bounds.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (value <= bounds[middle]) high = middle;
      else low = middle + 1;
    }
    this.counts[low]++;
    this.sum += value;
  }

  /** Called by the registry when somebody scrapes. */
  async get(): Promise<
    Omit<MetricObjectWithValues<MetricValueWithName<string>>, 'collect' | 'type'> & { type: string }
  > {
    const { name, help, bounds } = this;
    let below = 0;
    const values: MetricValueWithName<string>[] = [...this.counts].map((count, i) => {
      below += count;
      return { metricName: `${name}_bucket`, labels: { le: i < bounds.length ? bounds[i] : '+Inf' }, value: below };
    });
    values.push(
      { metricName: `${name}_sum`, labels: {}, value: this.sum },
      { metricName: `${name}_count`, labels: {}, value: below },
    );
    return { name, help, type: 'histogram', aggregator: 'sum', values };
  }
}
