/** One trace on one node: its target and a limited buffer of its events. */
import { randomBytes } from 'node:crypto';
import type { TraceEvent, TraceTarget } from '../../api/methods/traces.js';
import { patternOf } from '../../core/channels/pattern.js';
import type { ClientIdentity, ObservedClient } from '../../core/clients/client-observer.js';
import { TokenBucket } from '../../core/util/token-bucket.js';
import { recordTime } from '../../runtime/record-time.js';
import { safeText } from './client-text.js';
import { type Likelihood, namedAfter } from './user-channels.js';

/** Guesses have their own limit, so that they cannot displace the other events. */
const MAX_EVENTS = { facts: 1000, guesses: 250 };
/** Maximum number of events in one response, which keeps the response far below the frame size limit. */
const PAGE_EVENTS = 250;
/** Events that can occur once per message are sampled. Each kind has its own rate, so that it cannot displace another. */
const RATES = {
  message: { perSecond: 20, burst: 100 },
  likely: { perSecond: 20, burst: 100 },
  possible: { perSecond: 1, burst: 20 },
  /** Refused calls for an unknown channel. */
  uncertain: { perSecond: 0.1, burst: 5 },
};
/** Maximum number of connections that a trace follows, because each of them is checked on every delivery. */
const MAX_CLIENTS = 100;

/** `at` is Unix time in milliseconds. */
export type RecordedEvent = Omit<TraceEvent, 'node' | 'at'> & { readonly at: number };

/** The reason why an event may concern the target. */
export type Guess = Likelihood | 'uncertain';

type Details = Pick<RecordedEvent, 'channel' | 'reason' | 'text'>;

export interface TracePage {
  readonly events: readonly RecordedEvent[];
  /** The number of the last event that this page covers. */
  readonly last: number;
  /** The number of covered events that were sampled out or overwritten. */
  readonly omitted: number;
  /** The number of guesses that `recordGuess` has skipped because of its rate limit. */
  readonly omittedGuesses: number;
  readonly hasMore: boolean;
}

export class Trace {
  /** Identifies this buffer in cursors. A restarted node has a new buffer, whose events are numbered from 1 again. */
  readonly bufferId = randomBytes(4).toString('hex');
  /**
   * The target's connections. In the trace of a channel, these are the subscribers that are closing, whose disconnect is
   * still to be recorded.
   */
  readonly clients = new Set<ObservedClient>();
  private readonly events: { readonly number: number; event: RecordedEvent }[] = [];
  private lastNumber = 0;
  private lastReadNumber = 0;
  private readonly retained = { facts: 0, guesses: 0 };
  private omittedGuesses = 0;
  /** The time on the clock of the records. */
  readonly startedAt = recordTime();
  readonly likelihoodOf: (channel: string) => Likelihood | null;
  private readonly rates = Object.fromEntries(
    Object.entries(RATES).map(([kind, { perSecond, burst }]) => [
      kind,
      new TokenBucket(perSecond, burst, performance.now()),
    ]),
  );

  constructor(
    readonly target: TraceTarget,
    /** The time at which the trace ends, on the clock of `performance.now`. */
    readonly endsAt: number,
  ) {
    this.likelihoodOf = namedAfter(target.user);
  }

  matchesClient({ id, user }: ClientIdentity): boolean {
    const { target } = this;
    return (target.client !== '' && id === target.client) || (target.user !== '' && user === target.user);
  }

  /** `name` is a channel, or the internal name of a pattern. */
  matchesChannel(name: string): boolean {
    const { channel } = this.target;
    return channel !== '' && (name === channel || (patternOf(name)?.matches(channel) ?? false));
  }

  /** Returns false if the trace already follows as many connections as it can. */
  follow(client: ObservedClient): boolean {
    if (this.clients.size >= MAX_CLIENTS) return false;
    this.clients.add(client);
    return true;
  }

  /** Returns true if an event may be recorded now. Otherwise it counts as omitted. */
  sample(): boolean {
    if (this.rates.message.take(performance.now()) === 0) return true;
    this.lastNumber++;
    return false;
  }

  /** Records an event that may not concern the target, unless there are too many of its kind. */
  recordGuess(kind: Guess, event: RecordedEvent['event'], details: Details): void {
    if (this.rates[kind].take(performance.now()) === 0) this.record(event, null, { ...details, guess: true });
    else this.omittedGuesses++;
  }

  /** Returns the number of the event. */
  record(
    event: RecordedEvent['event'],
    client: ClientIdentity | null,
    { channel = '', reason = '', text = '', guess = false }: Partial<Details & { guess: boolean }>,
  ): number {
    const who = { client: client?.id ?? '', user: safeText(client?.user ?? '') };
    // The internal name of a pattern starts with a space (core/channels/pattern.ts).
    const what = { channel: safeText(channel.trimStart()), reason, text: safeText(text) };
    this.events.push({ number: ++this.lastNumber, event: { at: Date.now(), event, ...who, ...what, guess } });
    const group = guess ? 'guesses' : 'facts';
    if (this.retained[group] < MAX_EVENTS[group]) this.retained[group]++;
    else
      this.events.splice(
        this.events.findIndex((one) => one.event.guess === guess),
        1,
      );
    return this.lastNumber;
  }

  /** Replaces an event with its outcome. If the event has been read, the outcome becomes a second event. */
  complete(number: number, event: RecordedEvent['event'], details: Details): void {
    const entry = this.events.findLast((one) => one.number === number);
    if (entry === undefined || number <= this.lastReadNumber) this.record(event, null, details);
    else entry.event = { ...entry.event, event, reason: details.reason, text: safeText(details.text) };
  }

  /** Returns the events whose numbers are above `after`. */
  read(after: number): TracePage {
    const unread = this.events.filter(({ number }) => number > after);
    const page = unread.slice(0, PAGE_EVENTS);
    const hasMore = unread.length > page.length;
    const last = hasMore ? page[page.length - 1].number : this.lastNumber;
    this.lastReadNumber = Math.max(this.lastReadNumber, last);
    const omitted = Math.max(0, last - after - page.length);
    return { events: page.map(({ event }) => event), last, omitted, omittedGuesses: this.omittedGuesses, hasMore };
  }
}
