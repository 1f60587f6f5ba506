/** Checks an audit against the delivery guarantees in docs/internals/routing.md. */
import type { Audit, Entry, Subscription } from './audit.js';

/** A node's report that messages from a peer may have been missed, on one channel or on any (null). */
export interface Gap {
  readonly node: string;
  readonly peer: string;
  readonly channel: string | null;
  readonly at: number;
}

export interface Miss {
  readonly subscription: string;
  readonly node: string;
  readonly publisher: string;
  readonly number: number;
  /**
   * The strongest evidence of the miss. `unconfirmed`: the publish result names the subscriber's node. `lost`: the
   * publishing node was killed. `gap`: the subscriber's node raised a gap in time. Null: the miss is unreported.
   */
  readonly record: 'unconfirmed' | 'lost' | 'gap' | null;
}

export interface Violations {
  readonly duplicates: readonly string[];
  readonly reorderings: readonly string[];
  readonly misses: readonly Miss[];
  /** Results whose success count differs from the number of actual deliveries. */
  readonly miscounts: readonly string[];
  /** Publishes without a result, unknown or misrouted messages, and unexpected disconnects. */
  readonly anomalies: readonly string[];
}

export function findViolations(audit: Audit, gaps: readonly Gap[] = []): Violations {
  const violations = {
    duplicates: [] as string[],
    reorderings: [] as string[],
    misses: [] as Miss[],
    miscounts: [] as string[],
    anomalies: [...audit.anomalies],
  };
  for (const [publisher, entries] of audit.published) {
    for (const subscription of audit.subscriptions) {
      const { name, channel } = subscription;
      const arrivalsByPublisher = (subscription.arrivalsByPublisher.get(publisher) ?? []).map(({ number }) => number);
      if (new Set(arrivalsByPublisher).size < arrivalsByPublisher.length)
        violations.duplicates.push(`${name} got ${repeated(arrivalsByPublisher)} of ${publisher} twice`);
      const drop = arrivalsByPublisher.findIndex((number, i) => i > 0 && number < arrivalsByPublisher[i - 1]);
      if (drop > 0)
        violations.reorderings.push(
          `${name} got ${publisher}:${arrivalsByPublisher[drop]} after ${publisher}:${arrivalsByPublisher[drop - 1]}`,
        );
      const stray = arrivalsByPublisher.find((number) => entries[number - 1]?.channel !== channel);
      if (stray !== undefined)
        violations.anomalies.push(`${name} got ${publisher}:${stray}, which is not on its channel`);
      violations.misses.push(...missesOf(subscription, publisher, entries, gaps));
    }
    violations.miscounts.push(...miscountsOf(audit.subscriptions, publisher, entries));
    entries.forEach(({ outcome }, i) => {
      if (outcome === undefined) violations.anomalies.push(`${publisher}:${i + 1} has no result`);
    });
  }
  return violations;
}

/** Lists the messages that were due to a subscription but did not arrive. */
function missesOf(
  subscription: Subscription,
  publisher: string,
  entries: readonly Entry[],
  gaps: readonly Gap[],
): Miss[] {
  const { name, node } = subscription;
  const arrivals = subscription.arrivalsByPublisher.get(publisher) ?? [];
  const arrivedAt = new Map(arrivals.map(({ number, at }) => [number, at]));
  const misses: Miss[] = [];
  // Iterate backwards to know when the next message from the same node arrived. By then the two nodes had reconnected.
  const next = new Map<string, number>();
  for (let number = entries.length; number >= 1; number--) {
    const entry = entries[number - 1];
    const at = arrivedAt.get(number);
    if (at !== undefined) next.set(entry.node, at);
    else if (mustReceive(entry, subscription, next.size > 0))
      misses.push({ subscription: name, node, publisher, number, record: recordOf(entry, node, next, gaps) });
  }
  return misses.reverse();
}

/**
 * A message is due if it was published on the channel after the subscribe was acknowledged. If the subscription has
 * ended, the message is due only if a later one from the same publisher arrived, or if the publish completed before the
 * last answered ping.
 */
function mustReceive(entry: Entry, { channel, since, until, aliveAt }: Subscription, receivedLater: boolean): boolean {
  if (entry.channel !== channel || entry.tick < since || entry.outcome === 'refused') return false;
  return until === null || receivedLater || (entry.outcome !== undefined && entry.endTick <= aliveAt);
}

/**
 * Finds the evidence for a miss. A gap counts only if it matches the node and channel and was raised between the start
 * of the publish and the next message from that node. A killed node explains only the messages after the last one that
 * it delivered.
 */
function recordOf(
  { outcome, node: peer, channel, startedAt }: Entry,
  node: string,
  next: ReadonlyMap<string, number>,
  gaps: readonly Gap[],
): Miss['record'] {
  if (typeof outcome === 'object' && outcome.unconfirmed.includes(node)) return 'unconfirmed';
  if (outcome === 'lost' && !next.has(peer)) return 'lost';
  const latest = next.get(peer) ?? Number.POSITIVE_INFINITY;
  const explains = (gap: Gap): boolean =>
    gap.node === node &&
    gap.peer === peer &&
    (gap.channel === null || gap.channel === channel) &&
    gap.at >= startedAt &&
    gap.at <= latest;
  return gaps.some(explains) ? 'gap' : null;
}

/**
 * Checks success counts. A complete result must equal the number of deliveries, and one with unconfirmed nodes must not
 * exceed it. Subscribers of a killed node may be counted for messages that were still in flight.
 */
function miscountsOf(subscriptions: readonly Subscription[], publisher: string, entries: readonly Entry[]): string[] {
  const delivered = entries.map(() => 0);
  const uncertain = entries.map(() => 0);
  for (const { arrivalsByPublisher, channel, aborted, until } of subscriptions) {
    const numbers = new Set((arrivalsByPublisher.get(publisher) ?? []).map(({ number }) => number));
    entries.forEach((entry, i) => {
      if (entry.channel !== channel) return;
      if (numbers.has(i + 1)) delivered[i]++;
      else if (aborted && until !== null && until > entry.tick) uncertain[i]++;
    });
  }
  return entries.flatMap(({ outcome }, i) => {
    if (typeof outcome !== 'object') return [];
    const tooMany = outcome.success > delivered[i] + uncertain[i];
    const tooFew = outcome.unconfirmed.length === 0 && outcome.success < delivered[i];
    return tooMany || tooFew ? [`${publisher}:${i + 1} counted ${outcome.success}, came to ${delivered[i]}`] : [];
  });
}

function repeated(numbers: readonly number[]): number[] {
  return [...new Set(numbers.filter((number, i) => numbers.indexOf(number) !== i))];
}
