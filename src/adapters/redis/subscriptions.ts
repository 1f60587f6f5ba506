/**
 * The channel, pattern and shard channel subscriptions of one client. A shard channel is the same mesh channel as the
 * ordinary one of that name; only its pushes differ. A subscription is confirmed once it is active on all nodes, and
 * the mesh holds earlier messages so that the confirmation comes first.
 */

import { validateChannelName } from '../../core/channels/channel-name.js';
import { patternName } from '../../core/channels/pattern.js';
import { SUBSCRIBE_ERRORS } from '../../core/clients/subscription-kind.js';
import type { Message, SubscribeFailure, SubscribeOutcome } from '../../core/message/message.js';
import type { Loss, Subscriber } from '../../core/ports.js';
import type { HeapBudgets, Reservation } from '../../flow-control/heap-budget.js';
import { forEachBatched } from '../../runtime/for-each-batched.js';
import { unpooledCopy } from '../../runtime/retained.js';
import { bytesOf, nameOf } from './channel-escaping.js';
import type { Mesh } from './deps.js';
import { Glob } from './glob.js';
import type { OutputBuffer } from './output-buffer.js';
import { KINDS, type Kind, type PushCache } from './push-cache.js';

/** The destination of a client's messages. */
interface Listener {
  readonly output: OutputBuffer;
  readonly pushes: PushCache;
  /** Records that the client exceeded a limit, under the drop reason `reason`. */
  reportDrop(reason: string): void;
  close(): void;
  /** Closes the connection after a delay, so that the client reconnects and repeats its unanswered command. */
  closeForRetry(): void;
  /** Called if the client may have missed messages of this channel or pattern. */
  gap(name: string): void;
  /** Called if the client has probably missed messages of a channel without history. */
  missed(): void;
}

/** Maximum number of messages held before the confirmation. Further ones count as failed deliveries. */
const MAX_HELD = 1000;
/**
 * The failures that pass without any change by the client. Redis clients never retry after an error reply, and would stay
 * connected without a subscription, so these failures close the connection instead.
 */
const TEMPORARY: readonly SubscribeFailure['reason'][] = ['timeout', 'not_ready', 'leaving', 'node_limit'];
const NOTHING = (): boolean => false;

/** One subscription of a Redis client, registered as a subscriber in the mesh. */
class Subscription implements Subscriber {
  isConfirmed = false;
  /** Applies the exact Redis glob, because the mesh pattern may match more channels. */
  wants?: (message: Message) => boolean;
  /** The memory of the glob. */
  reservation: Reservation | null = null;
  private readonly output: OutputBuffer;
  private readonly pushes: PushCache;

  constructor(
    readonly id: string,
    readonly kind: Kind,
    /** The name or pattern as the client sent it. */
    readonly bytes: Buffer,
    /** The name in the mesh. */
    readonly name: string,
    private readonly glob: Glob | null,
    private readonly listener: Listener,
  ) {
    this.output = listener.output;
    this.pushes = listener.pushes;
    this.wants = glob === null ? undefined : ({ channel }) => glob.matches(bytesOf(channel));
  }

  releaseMemory(): void {
    this.reservation?.release();
    this.reservation = null;
  }

  /** Stops matching messages immediately, because the mesh removes the subscriptions of a closed client gradually. */
  end(): void {
    this.wants = NOTHING;
  }

  /** Redis clients expect no unsubscribe from the server. They reconnect, and their next subscribe gets the error. */
  unsubscribed(): void {
    this.listener.close();
  }

  gap(channel: string | null): void {
    if (channel === null || (this.glob?.matches(bytesOf(channel)) ?? true)) this.listener.gap(channel ?? this.name);
  }

  missed(_name: string, { hasHistory }: Loss): void {
    if (!hasHistory) this.listener.missed();
  }

  onMessage(message: Message): boolean {
    return this.output.write(this.pushes.encode(this.kind, this.bytes, message, this.output.protocol));
  }
}

/**
 * Maximum number of subscriptions added or removed per event-loop iteration, so that a large command does not block the
 * node.
 */
export const BATCH_SIZE = 100;

/** In bytes, and equal to the limit for channel names. */
const LONGEST_PATTERN = 1024;

/** A subscription that the mesh has been asked for. */
interface Registration {
  readonly subscription: Subscription;
  outcome: SubscribeOutcome | null;
  onOutcome: ((outcome: SubscribeOutcome) => void) | null;
}

export class Subscriptions {
  /**
   * Keyed by escaped name. Patterns are keyed by their original bytes, because several may share one coarse pattern.
   */
  private readonly all: Readonly<Record<Kind, Map<string, Subscription>>> = {
    channel: new Map(),
    pattern: new Map(),
    shard: new Map(),
  };
  private readonly confirmed: Record<Kind, number> = { channel: 0, pattern: 0, shard: 0 };
  /** Subscriptions whose command has been received but has not run yet, by kind and key. */
  private readonly prepared = new Map<string, Registration>();
  /** Names in queued subscribe commands that already have a subscription, which a queued unsubscribe may end first. */
  private readonly repeated = new Set<string>();
  private isClosed = false;

  constructor(
    private readonly mesh: Mesh,
    private readonly registry: SubscriptionCounts,
    private readonly limits: {
      readonly maxSubscriptions: number;
      readonly maxPatterns: number;
      readonly budgets: HeapBudgets;
    },
    private readonly listener: Listener,
  ) {}

  /** Counts the confirmed subscriptions of the given kinds. */
  count(...kinds: readonly Kind[]): number {
    return kinds.reduce((sum, kind) => sum + this.confirmed[kind], 0);
  }

  has(kind: Kind, bytes: Buffer): boolean {
    return this.all[kind].has(keyOf(kind, bytes));
  }

  get size(): number {
    return KINDS.reduce((sum, kind) => sum + this.all[kind].size, 0);
  }

  /** Returns the subscriptions of one kind, oldest first. */
  list(kind: Kind): Subscription[] {
    return [...this.all[kind].values()];
  }

  /** Calls `done`, possibly synchronously, with an error message or null. After a temporary failure, it is never called. */
  subscribe(kind: Kind, bytes: Buffer, done: (problem: string | null) => void): void {
    if (this.isClosed) return done('closed');
    const key = keyOf(kind, bytes);
    if (this.has(kind, bytes)) {
      this.repeated.delete(`${kind} ${key}`);
      return done(null);
    }
    const full = this.limitError(kind);
    if (full !== null) {
      this.listener.reportDrop(full.reason);
      return done(full.text);
    }
    const registration = this.prepared.get(`${kind} ${key}`) ?? this.register(kind, bytes);
    if (typeof registration === 'string') return done(registration);
    const { subscription } = registration;
    this.prepared.delete(`${kind} ${key}`);
    this.all[kind].set(key, subscription);
    registration.onOutcome = (outcome) => {
      if (this.all[kind].get(key) !== subscription) return done('closed');
      if (outcome.ok) return done(null);
      this.forget(subscription);
      if (TEMPORARY.includes(outcome.reason)) this.listener.closeForRetry();
      else done(SUBSCRIBE_ERRORS[outcome.reason]);
    };
    if (registration.outcome !== null) registration.onOutcome(registration.outcome);
  }

  /**
   * Starts collecting messages for a subscribe command that is queued behind other commands. The client receives nothing until
   * `subscribe` takes the subscription over and it is confirmed. Errors are left for `subscribe` to report.
   */
  prepare(kind: Kind, bytes: Buffer): void {
    const key = `${kind} ${keyOf(kind, bytes)}`;
    if (this.isClosed) return;
    if (this.has(kind, bytes) || this.prepared.has(key)) return void this.repeated.add(key);
    if (this.limitError(kind, this.prepared.size) !== null) return;
    const registration = this.register(kind, bytes);
    if (typeof registration !== 'string') this.prepared.set(key, registration);
  }

  /** Ends the prepared subscriptions that no command took over. */
  dropPrepared(): void {
    if (this.prepared.size === 0 && this.repeated.size === 0) return;
    for (const { subscription } of this.prepared.values()) {
      subscription.releaseMemory();
      this.mesh.subscriptions.unsubscribe(subscription, subscription.name);
    }
    this.prepared.clear();
    this.repeated.clear();
  }

  /** Subscribes in the mesh, or returns why the name is invalid. */
  private register(kind: Kind, bytes: Buffer): Registration | string {
    if (kind === 'pattern' && bytes.length > LONGEST_PATTERN)
      return `the pattern is longer than ${LONGEST_PATTERN} bytes`;
    const glob = kind === 'pattern' ? new Glob(bytes) : null;
    const name = glob === null ? nameOf(bytes) : patternName(glob.coarse);
    const problem = glob === null ? validateChannelName(name) : null;
    if (problem !== null) return problem;
    const subscription = new Subscription(
      this.mesh.subscriptions.newClientId(),
      kind,
      unpooledCopy(bytes),
      name,
      glob,
      this.listener,
    );
    if (glob !== null) {
      subscription.reservation = this.limits.budgets.filters.reserve(glob.bytes);
      if (subscription.reservation === null)
        return { subscription, outcome: { ok: false, reason: 'node_limit' }, onOutcome: null };
    }
    const registration: Registration = { subscription, outcome: null, onOutcome: null };
    const onOutcome = (outcome: SubscribeOutcome): void => {
      registration.outcome = outcome;
      registration.onOutcome?.(outcome);
    };
    const hold = { maxMessages: MAX_HELD, dropped: () => this.listener.reportDrop('subscribe_backlog') };
    this.mesh.subscriptions.subscribe(subscription, name, onOutcome, { hold, isPositionOptional: true });
    return registration;
  }

  private limitError(kind: Kind, reserved = 0): { readonly reason: string; readonly text: string } | null {
    const { maxSubscriptions, maxPatterns } = this.limits;
    if (this.size + reserved >= maxSubscriptions) {
      const text = `the limit of ${maxSubscriptions} subscriptions has been reached (api.maxSubscriptions)`;
      return { reason: 'too_many_subscriptions', text };
    }
    if (kind !== 'pattern' || this.all.pattern.size + reserved < maxPatterns) return null;
    return {
      reason: 'too_many_patterns',
      text: `the limit of ${maxPatterns} patterns has been reached (api.maxPatterns)`,
    };
  }

  /** Writes the confirmation through the callback, then delivers the held messages. */
  confirm(kind: Kind, bytes: Buffer, writeConfirmation: () => void): void {
    const subscription = this.all[kind].get(keyOf(kind, bytes));
    if (subscription === undefined || subscription.isConfirmed) return writeConfirmation();
    this.confirmed[kind]++;
    this.registry.added(subscription);
    writeConfirmation();
    subscription.isConfirmed = true;
    for (const message of this.mesh.subscriptions.release(subscription, subscription.name) ?? [])
      subscription.onMessage(message);
  }

  unsubscribe(kind: Kind, bytes: Buffer): void {
    const subscription = this.all[kind].get(keyOf(kind, bytes));
    if (subscription === undefined) return;
    this.forget(subscription);
    this.mesh.subscriptions.unsubscribe(subscription, subscription.name);
    if (this.repeated.delete(`${kind} ${keyOf(kind, bytes)}`)) this.prepare(kind, bytes);
  }

  /** Calls `done` once, possibly synchronously. */
  unsubscribeAll(done?: () => void): void {
    forEachBatched(this.every(), ({ kind, bytes }) => this.unsubscribe(kind, bytes), done, BATCH_SIZE);
  }

  private *every(): Iterable<Subscription> {
    for (const kind of KINDS) yield* this.all[kind].values();
  }

  /** Ends all subscriptions of a closed client. */
  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.dropPrepared();
    for (const subscription of this.every()) subscription.end();
    this.unsubscribeAll();
  }

  private forget(subscription: Subscription): void {
    subscription.releaseMemory();
    this.all[subscription.kind].delete(keyOf(subscription.kind, subscription.bytes));
    if (!subscription.isConfirmed) return;
    this.confirmed[subscription.kind]--;
    this.registry.removed(subscription);
  }
}

function keyOf(kind: Kind, bytes: Buffer): string {
  return kind === 'pattern' ? bytes.toString('latin1') : nameOf(bytes);
}

/** Counts the pattern and shard channel subscriptions of this node's Redis clients, for PUBSUB and INFO. */
export class SubscriptionCounts {
  /** Subscriber counts by original pattern, as latin1. */
  readonly patterns = new Map<string, number>();
  /** Subscriber counts by escaped shard channel name. */
  readonly shards = new Map<string, number>();

  added({ kind, bytes, name }: Subscription): void {
    if (kind === 'pattern') add(this.patterns, bytes.toString('latin1'), 1);
    else if (kind === 'shard') add(this.shards, name, 1);
  }

  removed({ kind, bytes, name }: Subscription): void {
    if (kind === 'pattern') add(this.patterns, bytes.toString('latin1'), -1);
    else if (kind === 'shard') add(this.shards, name, -1);
  }
}

function add(counts: Map<string, number>, key: string, by: 1 | -1): void {
  const count = (counts.get(key) ?? 0) + by;
  if (count === 0) counts.delete(key);
  else counts.set(key, count);
}
