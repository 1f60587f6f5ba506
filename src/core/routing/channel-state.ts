/** A node's routing state for one channel or pattern. The comment on each field names the only file that writes it. */

import type { Pattern } from '../channels/pattern.js';
import type { Message, SubscribeOutcome } from '../message/message.js';
import type { DeliveredLocally } from '../message/outcome.js';
import type { PublishRefusal } from '../message/publish-refusal.js';
import type { Peer, Session } from '../peers/peer.js';
import type { PublishTracker } from '../peers/publish-tracker.js';
import type { Counted } from '../peers/send-queue.js';
import type { ChannelSubscribers, Subscriber } from '../ports.js';
import { SmallSet } from '../util/small-set.js';
import type { HeldSubscriptions } from './held-subscriptions.js';

/** The approximate memory use of a channel's routing state. */
export const CHANNEL_BYTES = 750;

const NO_OWNERS: readonly string[] = [];

export class ChannelState {
  /** The channel's owners in the view `ownersDigest`. `owned` is true if this node is one of them (owners.ts). */
  owners = NO_OWNERS;
  ownersDigest = '';
  owned = false;
  /** The local subscribers (subscription-registry.ts) and their registration with the owners (interest.ts). */
  localSubscribers: LocalSubscribers | null = null;
  interest: Interest | null = null;
  /** On an owner, the interested peers (directory.ts) and the leases granted on that list (lease-grants.ts). */
  rows: readonly RouteEntry[] = NO_ROWS;
  granted: GrantedLeases | null = null;
  /** This node's lookup, lease and waiting publishes (lookup.ts). */
  publisher: LookupState | null = null;

  constructor(
    readonly name: string,
    /** Set if this state belongs to a pattern (pattern.ts). */
    readonly pattern: Pattern | null = null,
  ) {}

  /** True if no component has state here, so the entry can be deleted. */
  get isEmpty(): boolean {
    const { localSubscribers, interest, rows, granted, publisher } = this;
    return (
      localSubscribers === null && interest === null && rows.length === 0 && granted === null && publisher === null
    );
  }
}

/** A node that is interested in a channel. */
export interface RouteEntry extends Counted {
  readonly peer: Peer;
}

export const NO_ROWS: readonly RouteEntry[] = [];

// ── subscription-registry.ts ──

export class LocalSubscribers implements ChannelSubscribers {
  readonly subscribers = new SmallSet<Subscriber>();
  fanoutState: unknown = null;
  /** The subscribers whose messages are held, or null if there are none. They are not in `subscribers`. */
  held: HeldSubscriptions | null = null;
  /**
   * The pending subscribes, or null if there are none. They are keyed by subscriber because a reconnect storm can
   * create tens of thousands.
   */
  waits: Map<Subscriber, PendingSubscribe[]> | null = null;
  /** The subscribers that keep the node's interest but receive no live messages, or null if there are none. */
  paused: Set<Subscriber> | null = null;

  constructor(readonly channel: string) {}

  /** The number of subscribers, including those whose messages are held. */
  get size(): number {
    return this.subscribers.size + (this.held?.size ?? 0);
  }
  has(subscriber: Subscriber): boolean {
    return this.subscribers.has(subscriber) || this.held?.has(subscriber) === true;
  }
  *all(): Iterable<Subscriber> {
    yield* this.subscribers;
    yield* this.held?.subscribers() ?? [];
  }
  /** Like `all`, but includes the paused subscribers. */
  *members(): Iterable<Subscriber> {
    yield* this.all();
    yield* this.paused ?? [];
  }
}

/** A subscribe that the cluster has not confirmed yet. */
export interface PendingSubscribe {
  readonly subscriber: Subscriber;
  readonly channel: ChannelState;
  /** The set that holds this subscribe. The channel may have replaced it since. */
  readonly localSubscribers: LocalSubscribers;
  readonly deadline: number;
  /**
   * True if this call created the subscription, so a failure removes it. An earlier confirmed subscription stays (rule
   * 5).
   */
  readonly fresh: boolean;
  readonly allowDegraded: boolean;
  readonly done: (outcome: SubscribeOutcome) => void;
  over: boolean;
}

// ── interest.ts ──

/** This node's interest in a channel that has, or recently had, a local subscriber. */
export interface Interest {
  registrations: readonly Registration[];
  /** Set if this node owns the channel. `told` is true once all lease holders know of this node's interest. */
  own: { told: boolean } | null;
  /** True while the channel is waiting for the next batch of registrations. */
  dirty: boolean;
  /** When the interest expires, in milliseconds. Null while there is a subscriber. */
  lingerUntil: number | null;
}

/** The registration of one channel with one owner in one session. */
export interface Registration {
  readonly channel: ChannelState;
  readonly peer: Peer;
  readonly session: Session;
  acked: boolean;
}

// ── lease-grants.ts ──

/** A lease granted to one holder for one channel. */
export interface Grant {
  readonly channel: ChannelState;
  readonly holder: string;
  /**
   * The time, in milliseconds, by which the lease has expired on the holder, provided that clock drift is below 10%.
   */
  readonly until: number;
  /** A serial number, so that a revocation does not affect later grants. */
  readonly number: number;
}
/** Keyed by the holder's node ID. */
export type GrantedLeases = Map<string, Grant>;

// ── lookup.ts ──

/** The publisher's state for one channel. */
export interface LookupState {
  lease: HeldLease | null;
  readonly queue: Queued[];
  /** The total number of publishes that have left the queue. */
  left: number;
  /** The number of publishes in the second that began at `since`. */
  count: number;
  since: number;
}

/** A publish that is being routed. */
export interface Queued {
  readonly message: Message;
  readonly pending: PublishTracker | null;
  /** See `PublishOptions.allNodes`. */
  readonly allNodes?: boolean;
  /** Set while the publish is in its channel's queue. */
  wait: Wait | null;
}

export interface Wait {
  readonly since: number;
  /** Set by router.ts if the message is not stored and has reached no local subscriber, so it has had no effect yet. */
  refusable: RouteCallbacks | null;
  leaveBacklog: (() => void) | undefined;
}

export interface RouteCallbacks {
  /** Called before a waiting publish that has had no effect yet is sent. If it returns a refusal, the publish fails. */
  readonly cancellation?: () => PublishRefusal | null;
  /** Called once, before the result: with null when the publish can no longer be refused, and otherwise with the refusal. */
  readonly onRouted?: (refusal: PublishRefusal | null, local?: DeliveredLocally) => void;
}

/** The result of a batch lookup for one channel (batch-lookups.ts). */
export interface FoundRoute {
  readonly rows: readonly RouteEntry[];
  /** The route applies to the publishes that began in this `BatchLookups.round` or an earlier one. */
  readonly round: number;
  /** The value of `PeerTable.changes` when the lookup began. Any later change invalidates the route. */
  readonly peerChanges: number;
}

/** A cached lookup response that is valid until `until`. */
export interface HeldLease {
  readonly owner: Peer;
  readonly session: Session;
  readonly digest: string;
  readonly until: number;
  readonly rows: RouteEntry[];
}
