/**
 * What one client is subscribed to: channels, patterns and shard channels. A shard channel is the mesh's channel of that name, as
 * a channel is: the two differ in how their messages are announced to the client. Each subscription is confirmed when the whole
 * mesh knows of it; a message that comes before that waits, so that the client hears the confirmation first.
 */
import { validateChannelName } from '../../core/channel-name.js';
import type { SubscribeOutcome } from '../../core/message.js';
import { patternName } from '../../core/pattern.js';
import { SUBSCRIBE_ERRORS } from '../../core/subscription-kind.js';
import { forEachBatched } from '../../runtime/for-each-batched.js';
import { nameOf } from './channel-escaping.js';
import type { Mesh } from './deps.js';
import { Glob } from './glob.js';
import { KINDS, type Kind } from './push-cache.js';
import { type Listener, Subscription } from './subscription.js';
import type { SubscriptionCounts } from './subscription-counts.js';

/** Begun or ended at once: thousands would hold up the node. */
export const AT_ONCE = 100;

/** Bytes, as many as a channel's name may have. */
const LONGEST_PATTERN = 1024;

/** A subscription that the mesh has been asked for. */
interface Registration {
  readonly subscription: Subscription;
  outcome: SubscribeOutcome | null;
  onOutcome: ((outcome: SubscribeOutcome) => void) | null;
}

export class Subscriptions {
  /** By the mesh's names; patterns, of which several may have one name there, by what their client wrote. */
  private readonly all: Readonly<Record<Kind, Map<string, Subscription>>> = {
    channel: new Map(),
    pattern: new Map(),
    shard: new Map(),
  };
  private readonly confirmed: Record<Kind, number> = { channel: 0, pattern: 0, shard: 0 };
  /** Subscriptions whose command has been received but has not run yet, by kind and key. */
  private readonly prepared = new Map<string, Registration>();
  private isClosed = false;

  constructor(
    private readonly mesh: Mesh,
    private readonly registry: SubscriptionCounts,
    private readonly bounds: { readonly maxSubscriptions: number; readonly maxPatterns: number },
    private readonly listener: Listener,
  ) {}

  /** Of those kinds; unconfirmed ones do not count. */
  count(...kinds: readonly Kind[]): number {
    return kinds.reduce((sum, kind) => sum + this.confirmed[kind], 0);
  }

  has(kind: Kind, bytes: Buffer): boolean {
    return this.all[kind].has(keyOf(kind, bytes));
  }

  get size(): number {
    return KINDS.reduce((sum, kind) => sum + this.all[kind].size, 0);
  }

  /** All of a kind, oldest first. */
  list(kind: Kind): Subscription[] {
    return [...this.all[kind].values()];
  }

  /** `done` is called once, perhaps at once: null, or why it is not subscribed, in words. */
  subscribe(kind: Kind, bytes: Buffer, done: (problem: string | null) => void): void {
    if (this.isClosed) return done('closed');
    if (this.has(kind, bytes)) return done(null);
    const full = this.whyFull(kind);
    if (full !== null) {
      this.listener.gaveUp(full.reason);
      return done(full.text);
    }
    const key = keyOf(kind, bytes);
    const registration = this.prepared.get(`${kind} ${key}`) ?? this.register(kind, bytes);
    if (typeof registration === 'string') return done(registration);
    const { subscription } = registration;
    this.prepared.delete(`${kind} ${key}`);
    this.all[kind].set(key, subscription);
    registration.onOutcome = (outcome) => {
      if (this.all[kind].get(key) !== subscription) return done('closed');
      if (outcome.ok) return done(null);
      this.forget(subscription);
      done(SUBSCRIBE_ERRORS[outcome.reason]);
    };
    if (registration.outcome !== null) registration.onOutcome(registration.outcome);
  }

  /**
   * Starts collecting messages for a subscribe command that is queued behind other commands. The client receives nothing until
   * `subscribe` takes the subscription over and it is confirmed. Errors are left for `subscribe` to report.
   */
  prepare(kind: Kind, bytes: Buffer): void {
    const key = `${kind} ${keyOf(kind, bytes)}`;
    if (this.isClosed || this.has(kind, bytes) || this.prepared.has(key)) return;
    if (this.whyFull(kind, this.prepared.size) !== null) return;
    const registration = this.register(kind, bytes);
    if (typeof registration !== 'string') this.prepared.set(key, registration);
  }

  /** Ends the prepared subscriptions that no command took over. */
  dropPrepared(): void {
    if (this.prepared.size === 0) return;
    for (const { subscription } of this.prepared.values()) this.mesh.unsubscribe(subscription, subscription.name);
    this.prepared.clear();
  }

  /** Subscribes in the mesh, or returns why the name is invalid. */
  private register(kind: Kind, bytes: Buffer): Registration | string {
    if (kind === 'pattern' && bytes.length > LONGEST_PATTERN)
      return `a pattern may have at most ${LONGEST_PATTERN} bytes`;
    const glob = kind === 'pattern' ? new Glob(bytes) : null;
    const name = glob === null ? nameOf(bytes) : patternName(glob.coarse);
    const problem = glob === null ? validateChannelName(name) : null;
    if (problem !== null) return problem;
    const subscription = new Subscription(this.mesh.newClientId(), kind, Buffer.from(bytes), name, glob, this.listener);
    const registration: Registration = { subscription, outcome: null, onOutcome: null };
    this.mesh.subscribe(subscription, name, (outcome) => {
      registration.outcome = outcome;
      registration.onOutcome?.(outcome);
    });
    return registration;
  }

  private whyFull(kind: Kind, reserved = 0): { readonly reason: string; readonly text: string } | null {
    const { maxSubscriptions, maxPatterns } = this.bounds;
    if (this.size + reserved >= maxSubscriptions) {
      const text = `more than ${maxSubscriptions} subscriptions (api.maxSubscriptions)`;
      return { reason: 'too_many_subscriptions', text };
    }
    if (kind !== 'pattern' || this.all.pattern.size + reserved < maxPatterns) return null;
    return { reason: 'too_many_patterns', text: `more than ${maxPatterns} patterns (api.maxPatterns)` };
  }

  /** `say` writes its confirmation; from then on messages go to the client at once. Those that waited go right behind it. */
  confirm(kind: Kind, bytes: Buffer, say: () => void): void {
    const subscription = this.all[kind].get(keyOf(kind, bytes));
    if (subscription === undefined || subscription.isConfirmed) return say();
    this.confirmed[kind]++;
    this.registry.added(subscription);
    say();
    subscription.release();
  }

  unsubscribe(kind: Kind, bytes: Buffer): void {
    const subscription = this.all[kind].get(keyOf(kind, bytes));
    if (subscription === undefined) return;
    this.forget(subscription);
    this.mesh.unsubscribe(subscription, subscription.name);
  }

  /** `done` is called once, perhaps at once. */
  unsubscribeAll(done?: () => void): void {
    forEachBatched(this.every(), ({ kind, bytes }) => this.unsubscribe(kind, bytes), done, AT_ONCE);
  }

  private *every(): Iterable<Subscription> {
    for (const kind of KINDS) yield* this.all[kind].values();
  }

  /** The client is gone. */
  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.dropPrepared();
    for (const subscription of this.every()) subscription.end();
    this.unsubscribeAll();
  }

  private forget(subscription: Subscription): void {
    this.all[subscription.kind].delete(keyOf(subscription.kind, subscription.bytes));
    if (!subscription.isConfirmed) return;
    this.confirmed[subscription.kind]--;
    this.registry.removed(subscription);
  }
}

function keyOf(kind: Kind, bytes: Buffer): string {
  return kind === 'pattern' ? bytes.toString('latin1') : nameOf(bytes);
}
