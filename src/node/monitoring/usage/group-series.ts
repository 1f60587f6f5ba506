/** The counters of one channel group, and the values that scrapes see. */

export type Figure = 'publishes' | 'bytes' | 'deliveries';
type Figures = Record<Figure, number>;

const FIGURES: readonly Figure[] = ['publishes', 'bytes', 'deliveries'];

/**
 * A new series is exported as 0 for this long after its first scrape. Prometheus sees no increase in the first value of a
 * series, and no reset if a group returns with a higher value. The delay is one usual scrape interval, so that a second
 * Prometheus server also sees the 0.
 */
export const ZERO_MS = 15_000;

export class GroupSeries {
  private readonly counted: Figures = { publishes: 0, bytes: 0, deliveries: 0 };
  private readonly exported: Figures = { publishes: 0, bytes: 0, deliveries: 0 };
  private firstScrapedAt: number | null = null;

  constructor(readonly label: string) {}

  add(publishes: number, bytes: number, deliveries: number): void {
    const { counted } = this;
    counted.publishes += publishes;
    counted.bytes += bytes;
    counted.deliveries += deliveries;
  }

  scrape(figure: Figure, now: number): number {
    this.firstScrapedAt ??= now;
    if (now - this.firstScrapedAt >= ZERO_MS) this.exported[figure] = this.counted[figure];
    return this.exported[figure];
  }

  /** Takes over the counts that no scrape has seen from a series that ends, so that the sum of all series stays correct. */
  inherit({ counted, exported }: GroupSeries): void {
    for (const figure of FIGURES) this.counted[figure] += counted[figure] - exported[figure];
  }
}
