/**
 * Records the publishes, results and deliveries of a test run. violations.ts checks the record against the guarantees in
 * docs/internals/routing.md. A message is "publisher:number", numbered consecutively from 1. Times are Unix
 * milliseconds, as in the nodes' logs, and ticks give the order of events in this process.
 */

export interface Counts {
  readonly success: number;
  readonly fail: number;
  /** Nodes that did not confirm. If there are none, the counts are exact. */
  readonly unconfirmed: readonly string[];
}

/**
 * `refused`: the publish was rejected. `lost`: the node was killed before it responded, and some subscribers may have
 * the message.
 */
export type Outcome = Counts | 'refused' | 'lost';

export interface Entry {
  readonly startedAt: number;
  readonly tick: number;
  /** The node that accepted the publish. */
  readonly node: string;
  readonly channel: string;
  /** Undefined while the publish is in flight. */
  outcome: Outcome | undefined;
  /** The tick at which the outcome arrived. */
  endTick: number;
  endedAt: number;
}

/** One subscription, from its acknowledgement to its end. */
export interface Subscription {
  readonly name: string;
  readonly node: string;
  readonly channel: string;
  readonly since: number;
  /** Null while the subscription is active. */
  until: number | null;
  /** True if the node was killed, so the last messages written to the socket may be lost. */
  aborted: boolean;
  /**
   * The last tick at which the subscription is known to have been alive, because its node answered a request sent then.
   */
  aliveAt: number;
  /** Received messages by publisher, in arrival order. */
  readonly arrivalsByPublisher: Map<string, Arrival[]>;
}

export interface Arrival {
  readonly number: number;
  readonly at: number;
}

export class Audit {
  /** The tick of the latest event. */
  tick = 0;
  readonly published = new Map<string, Entry[]>();
  readonly subscriptions: Subscription[] = [];
  /** Descriptions of unexpected events. */
  readonly anomalies: string[] = [];

  constructor(private readonly now: () => number = Date.now) {}

  /** Records the start of a publish and returns the message's text and number. */
  publish(publisher: string, node: string, channel: string): { readonly text: string; readonly number: number } {
    let entries = this.published.get(publisher);
    if (entries === undefined) {
      entries = [];
      this.published.set(publisher, entries);
    }
    const entry = {
      startedAt: this.now(),
      tick: ++this.tick,
      node,
      channel,
      outcome: undefined,
      endTick: 0,
      endedAt: 0,
    };
    const number = entries.push(entry);
    return { text: `${publisher}:${number}`, number };
  }

  finished(publisher: string, number: number, outcome: Outcome): void {
    const entry = this.published.get(publisher)?.[number - 1];
    if (entry === undefined) return;
    entry.outcome = outcome;
    entry.endTick = ++this.tick;
    entry.endedAt = this.now();
  }

  /** Records that a subscription was acknowledged. */
  subscribed(name: string, node: string, channel: string): Subscription {
    const since = ++this.tick;
    const subscription = {
      name,
      node,
      channel,
      since,
      until: null,
      aborted: false,
      aliveAt: since,
      arrivalsByPublisher: new Map(),
    };
    this.subscriptions.push(subscription);
    return subscription;
  }

  received(subscription: Subscription, text: string): void {
    const [publisher, number] = text.split(':');
    // Ignore probe messages that tests send outside the audit.
    if (!this.published.has(publisher)) return;
    const arrival = { number: Number(number), at: this.now() };
    const arrivals = subscription.arrivalsByPublisher.get(publisher);
    if (arrivals) arrivals.push(arrival);
    else subscription.arrivalsByPublisher.set(publisher, [arrival]);
  }

  /** Records that the subscription's node answered a request sent at `tick`. */
  markAlive(subscription: Subscription, tick: number): void {
    subscription.aliveAt = tick;
  }

  ended(subscription: Subscription, aborted: boolean): void {
    subscription.until ??= ++this.tick;
    subscription.aborted = aborted;
  }

  /**
   * Lists publishes that were incomplete or counted a failure. Publishes that took at least the given time are ignored,
   * because they indicate an overloaded machine.
   */
  incomplete(timeoutMs = Number.POSITIVE_INFINITY): string[] {
    const found: string[] = [];
    for (const [publisher, entries] of this.published) {
      entries.forEach(({ outcome, startedAt, endedAt }, i) => {
        if (endedAt - startedAt >= timeoutMs) return;
        const name = `${publisher}:${i + 1}`;
        if (outcome === undefined) found.push(`${name} has no result`);
        else if (typeof outcome === 'string') found.push(`${name} was ${outcome}`);
        else if (outcome.fail > 0 || outcome.unconfirmed.length > 0)
          found.push(`${name} failed ${outcome.fail} [${outcome.unconfirmed}] success ${outcome.success}`);
      });
    }
    return found;
  }

  /** Total number of messages received by all subscriptions. */
  get deliveries(): number {
    let count = 0;
    for (const { arrivalsByPublisher } of this.subscriptions)
      for (const arrivals of arrivalsByPublisher.values()) count += arrivals.length;
    return count;
  }

  get count(): number {
    let count = 0;
    for (const entries of this.published.values()) count += entries.length;
    return count;
  }
}
