/**
 * Decides how many connections each node closes in each round of a rebalance. The load balancer chooses where a client
 * reconnects, and sends some of them back, so a rebalance needs several rounds and may not succeed at all.
 */

/** Numbers of connections by node ID. */
export type Counts = ReadonlyMap<string, number>;

export type Step =
  | { readonly kind: 'close'; readonly counts: Counts }
  | { readonly kind: 'balanced' }
  | { readonly kind: 'stopped'; readonly reason: string };

/** Progress is judged once a round-robin proxy would have sent this many clients to the nodes below the mean. */
const SAMPLE = 20;
/** The rebalance stops if those nodes received less than this share of them. */
const MIN_PROGRESS = 0.25;
/** Until progress has been seen, a round closes this share of a node's connections, or enough for a sample if that is more. */
const TRIAL_SHARE = 0.05;
const MAX_CLOSES_PER_CLIENT = 2;

export const sumOf = (counts: Counts): number => [...counts.values()].reduce((sum, count) => sum + count, 0);

export class Planner {
  private previous: { readonly counts: Counts; readonly closed: number } | null = null;
  private closed = 0;
  /** The expected and actual growth of the nodes below the mean, since progress was last judged. */
  private sample = { expected: 0, actual: 0 };
  private hasProgressed = false;

  constructor(
    /** The allowed distance from the mean, as a fraction of it. */
    private readonly tolerance: number,
    private readonly maxPerRound: number,
  ) {}

  /** Call it again with the same nodes after the clients of a `close` step have had time to reconnect. */
  next(counts: Counts): Step {
    const mean = sumOf(counts) / counts.size;
    const isEven = [...counts.values()].every((count) => Math.abs(count - mean) <= Math.max(1, this.tolerance * mean));
    const reason = this.lossSince(counts) ?? (isEven ? null : this.stallSince(counts));
    if (reason !== null) return { kind: 'stopped', reason };
    if (isEven) return { kind: 'balanced' };
    const above = [...counts].filter(([, count]) => count > mean);
    const forSample = (SAMPLE * counts.size) / belowMean(counts).length / above.length;
    const closesOf = (count: number): number =>
      Math.ceil(
        Math.min(count - mean, this.maxPerRound, this.hasProgressed ? count : Math.max(forSample, TRIAL_SHARE * count)),
      );
    const closes = new Map(above.map(([nodeId, count]) => [nodeId, closesOf(count)]));
    this.previous = { counts, closed: sumOf(closes) };
    this.closed += this.previous.closed;
    return { kind: 'close', counts: closes };
  }

  private lossSince(counts: Counts): string | null {
    const { previous } = this;
    if (previous === null || sumOf(previous.counts) - sumOf(counts) <= previous.closed / 2) return null;
    return 'most of the closed clients did not reconnect to these nodes; check that your clients reconnect after close code 1012';
  }

  private stallSince(counts: Counts): string | null {
    const [previous, sample] = [this.previous, this.sample];
    if (previous === null) return null;
    if (this.closed > MAX_CLOSES_PER_CLIENT * sumOf(counts))
      return 'the load is still uneven after two reconnects per client; check that the load balancer treats the nodes alike';
    const below = belowMean(previous.counts);
    sample.expected += (previous.closed * below.length) / counts.size;
    for (const nodeId of below) sample.actual += counts.get(nodeId)! - previous.counts.get(nodeId)!;
    if (sample.expected < SAMPLE) return null;
    this.sample = { expected: 0, actual: 0 };
    this.hasProgressed = sample.actual >= MIN_PROGRESS * sample.expected;
    if (this.hasProgressed) return null;
    return `the clients return to the same nodes instead of ${below.join(', ')}; turn off sticky sessions, or select only the nodes that the load balancer uses`;
  }
}

function belowMean(counts: Counts): string[] {
  const mean = sumOf(counts) / counts.size;
  return [...counts].filter(([, count]) => count < mean).map(([nodeId]) => nodeId);
}
