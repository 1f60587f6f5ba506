/** A back end as a subscriber, whatever transport it came by: what it has subscribed to, all or nothing of a call, and the bound. */
import { parsePosition, validatePosition } from '../core/history/position.js';
import type { Message, RecoveryResult, SubscribeOutcome } from '../core/message.js';
import type { ReplaySubscriber, Subscriber } from '../core/ports.js';
import { SUBSCRIBE_ERRORS, type SubscriptionKind } from '../core/subscription-kind.js';
import { MeshError } from '../errors.js';
import type { Backplane } from './backplane.js';
import { excerpt } from './envelope.js';
import { invalid, validateList } from './operations.js';

/** Channels and patterns one connection or stream may be subscribed to. */
const MAX_SUBSCRIPTIONS = 10_000;

/** The transport of a back end. */
export interface MessageSink {
  /**
   * Writes a message; false when it could not. `pattern`: by which it came, null when by its channel. `missed`: it was published
   * before the back end came, and may wait beyond the bound.
   */
  take(message: Message, pattern: string | null, missed: boolean): boolean;
  /** Writes that messages of that channel (null: perhaps, of any) cannot be had any more; `pattern`: by which it gets them. */
  gap(channel: string | null, pattern: string | null): void;
  /** False while much waits for the back end. */
  hasRoom(): boolean;
}

/** How a subscription to a channel with history began, by channel: its position, and what became of the one asked for. */
export type SubscribeResult = Pick<RecoveryResult, 'position' | 'recovered' | 'reason'>;
export type Beginnings = ReadonlyMap<string, SubscribeResult>;
const NONE: Beginnings = new Map();

/** A subscription, and how many calls want it: those that succeeded and those that wait. */
interface SharedSubscription {
  readonly what: SubscriptionKind;
  readonly text: string;
  /** What the mesh calls it. */
  readonly name: string;
  readonly subscriber: Subscriber;
  calls: number;
}

export class SubscriberSession {
  private readonly subscriptions = new Map<string, SharedSubscription>();
  /** How many of them are patterns. */
  private patterns = 0;
  /** The subscriber of all its channels. Each pattern has one of its own, which knows by which pattern a message came. */
  private readonly ofChannels: Subscriber;

  constructor(
    private readonly backplane: Backplane,
    private readonly outlet: MessageSink,
    private readonly maxPatterns: number,
  ) {
    this.ofChannels = this.subscriber(null);
  }

  private subscriber(pattern: string | null): ReplaySubscriber {
    const { outlet } = this;
    return {
      id: this.backplane.newClientId(),
      onMessage: (message) => outlet.take(message, pattern, false),
      gap: (channel) => outlet.gap(channel, pattern),
      hasRoom: () => outlet.hasRoom(),
      replay: (messages) => {
        for (const message of messages) outlet.take(message, pattern, true);
      },
    };
  }

  /**
   * All of them or none: a call that fails leaves only what another call wants, too. `done` once the whole mesh knows of all, and what
   * came after the positions of `since` (by channel) was written.
   */
  subscribe(
    what: SubscriptionKind,
    texts: unknown,
    done: (error: MeshError | null, began: Beginnings) => void,
    since?: unknown,
  ): void {
    const problem = validateList(what, texts) ?? sinceProblem(since, texts as string[]);
    if (problem !== null) return done(invalid(problem), NONE);
    const named = [...new Set(texts as string[])];
    const added = named.filter((text) => !this.subscriptions.has(what.name(text)));
    const full = this.whyFull(what, added.length);
    if (full !== null) return done(new MeshError('overloaded', full), NONE);
    // Before the mesh has acknowledged them: many calls may wait for that at once.
    const wanted = named.map((text) => this.want(what, text));
    this.ask(wanted, (since ?? {}) as Record<string, string>, (failed, began) => {
      if (failed !== null) for (const subscription of wanted) this.release(subscription);
      done(failed, failed === null ? began : NONE);
    });
  }

  /** Why so many more would be too many; null when they are not. */
  private whyFull({ kind }: SubscriptionKind, more: number): string | null {
    if (this.subscriptions.size + more > MAX_SUBSCRIPTIONS)
      return `at most ${MAX_SUBSCRIPTIONS} channels and patterns on one connection`;
    if (kind === 'channel' || this.patterns + more <= this.maxPatterns) return null;
    return `at most ${this.maxPatterns} patterns on one connection (api.maxPatterns)`;
  }

  private want(what: SubscriptionKind, text: string): SharedSubscription {
    const name = what.name(text);
    let subscription = this.subscriptions.get(name);
    if (subscription === undefined) {
      const subscriber = what.kind === 'channel' ? this.ofChannels : this.subscriber(text);
      subscription = { what, text, name, subscriber, calls: 0 };
      this.subscriptions.set(name, subscription);
      if (what.kind === 'pattern') this.patterns++;
    }
    subscription.calls++;
    return subscription;
  }

  /** `done` when the mesh knows of all of them, or at the first failure. */
  private ask(
    wanted: readonly SharedSubscription[],
    since: Readonly<Record<string, string>>,
    done: (failed: MeshError | null, began: Beginnings) => void,
  ): void {
    let waiting = wanted.length;
    let failed = false;
    const began = new Map<string, RecoveryResult>();
    for (const { text, name, subscriber } of wanted) {
      if (failed) return;
      const ended = (outcome: SubscribeOutcome): void => {
        waiting--;
        if (failed) return;
        failed = !outcome.ok;
        if (!outcome.ok) return done(notSubscribed(text, outcome.reason), NONE);
        if (outcome.history !== undefined) began.set(text, outcome.history);
        for (const message of outcome.history?.replay ?? []) this.outlet.take(message, null, true);
        if (waiting === 0) done(null, this.upToNow(began));
      };
      const from = Object.hasOwn(since, text) ? parsePosition(since[text]) : null;
      this.backplane.subscribe(subscriber, name, ended, from === null ? undefined : { since: from });
    }
  }

  /** Live messages may have come while other channels of the call were waited for. */
  private upToNow(began: ReadonlyMap<string, RecoveryResult>): Beginnings {
    return new Map(
      [...began].map(([channel, { position, recovered, reason }]) => [
        channel,
        { position: this.backplane.positionOf(channel) ?? position, recovered, reason },
      ]),
    );
  }

  private release(subscription: SharedSubscription): void {
    subscription.calls--;
    // It may have ended meanwhile, and another one of that name may have begun.
    if (subscription.calls === 0 && this.subscriptions.get(subscription.name) === subscription) this.end(subscription);
  }

  /** Ends subscriptions to these channels or patterns, or to all of that kind where `texts` is left out. Returns what is wrong with `texts`. */
  unsubscribe(what: SubscriptionKind, texts: unknown): MeshError | null {
    if (texts === undefined || texts === null) {
      for (const subscription of this.subscriptions.values())
        if (subscription.what.kind === what.kind) this.end(subscription);
      return null;
    }
    const problem = validateList(what, texts);
    if (problem !== null) return invalid(problem);
    for (const text of texts as string[]) {
      const subscription = this.subscriptions.get(what.name(text));
      if (subscription !== undefined) this.end(subscription);
    }
    return null;
  }

  unsubscribeAll(): void {
    for (const subscription of this.subscriptions.values()) this.end(subscription);
  }

  private end({ what, name, subscriber }: SharedSubscription): void {
    this.subscriptions.delete(name);
    if (what.kind === 'pattern') this.patterns--;
    this.backplane.unsubscribe(subscriber, name);
  }
}

/** What is wrong with positions by channel; null when they are fine, or left out. */
function sinceProblem(since: unknown, channels: readonly string[]): string | null {
  if (since === undefined || since === null) return null;
  // PHP writes an empty object as an empty list.
  if (typeof since !== 'object' || (Array.isArray(since) && since.length > 0))
    return 'since must be an object of positions by channel';
  const named = new Set(channels);
  for (const [channel, position] of Object.entries(since)) {
    if (!named.has(channel)) return `since names ${excerpt(channel)}, which is no channel of this call`;
    const wrong = validatePosition(position);
    if (wrong !== null) return `since of ${excerpt(channel)}: ${wrong}`;
  }
  return null;
}

function notSubscribed(text: string, reason: Extract<SubscribeOutcome, { ok: false }>['reason']): MeshError {
  const kind = reason === 'limit' || reason === 'node_limit' ? 'overloaded' : 'not_ready';
  return new MeshError(kind, `cannot subscribe to ${JSON.stringify(text)}: ${SUBSCRIBE_ERRORS[reason]}`, 1);
}
