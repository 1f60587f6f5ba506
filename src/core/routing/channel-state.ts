/**
 * What this node keeps of one channel, or of one pattern: a record with a part for each file of this folder that has
 * something to remember of it. Shapes only; each part is written by the file that is named beside it.
 */

import type { Message, SubscribeOutcome } from '../message.js';
import type { Pattern } from '../pattern.js';
import type { Counted } from '../peers/outbox.js';
import type { Peer, Session } from '../peers/peer.js';
import type { PublishTracker } from '../peers/publish-tracker.js';
import type { ChannelSubscribers, Subscriber } from '../ports.js';
import { SmallSet } from '../util/small-set.js';

export class ChannelState {
  /** Owners in the view `ownersDigest`, and whether this node is one (owners.ts). */
  owners: readonly string[] = [];
  ownersDigest = '';
  owned = false;
  /** Local subscribers (subscription-registry.ts), and what the owners know of them (interest.ts). */
  audience: LocalSubscribers | null = null;
  interest: Interest | null = null;
  /** Interested peers, when this node answers for the channel, and who keeps a copy of that answer (directory.ts, lease-grants.ts). */
  rows: readonly RouteEntry[] = NO_ROWS;
  granted: GrantedLeases | null = null;
  /** Look-ups, leases and waiting publishes of this node (lookup.ts). */
  publisher: LookupState | null = null;

  constructor(
    readonly name: string,
    /** Set where the record stands for all channels that match (pattern.ts). */
    readonly pattern: Pattern | null = null,
  ) {}

  /** No part is left: the record may be forgotten. */
  get isEmpty(): boolean {
    const { audience, interest, rows, granted, publisher } = this;
    return audience === null && interest === null && rows.length === 0 && granted === null && publisher === null;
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
  /** By who waits; null while nobody does. Tens of thousands may, where a node is lost and its clients come here. */
  waits: Map<Subscriber, PendingSubscribe[]> | null = null;
  /** Those that hold the interest without getting messages yet (history/client/recovery.ts). */
  guests = 0;

  constructor(readonly channel: string) {}
}

/** A subscribe that the mesh has not acknowledged. */
export interface PendingSubscribe {
  readonly subscriber: Subscriber;
  readonly channel: ChannelState;
  /** Where it is kept: the channel may have another one by now. */
  readonly audience: LocalSubscribers;
  readonly deadline: number;
  /** It made the subscription, so it takes it back when it fails; an earlier one that was acknowledged stays (rule 5). */
  readonly fresh: boolean;
  readonly allowDegraded: boolean;
  readonly done: (outcome: SubscribeOutcome) => void;
  over: boolean;
}

// ── interest.ts ──

/** This node's interest in a channel: there is a subscriber, or there was one until shortly ago. */
export interface Interest {
  readonly registrations: Registration[];
  /** This node as an owner of the channel: whoever leased its answer must know of its own interest as well. */
  own: { told: boolean } | null;
  /** Waits for the next batch of registrations. */
  dirty: boolean;
  /** When it ends, ms; null while there is a subscriber. */
  lingerUntil: number | null;
}

/** What one owner was told about one channel, in one session. */
export interface Registration {
  readonly channel: ChannelState;
  readonly peer: Peer;
  readonly session: Session;
  acked: boolean;
}

// ── lease-grants.ts ──

/** One holder's copy of the answer for one channel. */
export interface Grant {
  readonly channel: ChannelState;
  readonly holder: string;
  /** The holder's copy has ended by then on any clock that drifts less than 10 %, ms. */
  readonly until: number;
  /** Grants are numbered, so that a revocation says which it means. */
  readonly number: number;
}
/** By the holder's node id. */
export type GrantedLeases = Map<string, Grant>;

// ── lookup.ts ──

/** What a channel's record keeps for publishes of this node. */
export interface LookupState {
  lease: HeldLease | null;
  readonly queue: Waiting[];
  /** Publishes that went through the queue and left it. */
  left: number;
  /** The look-up under way: when its first question left, and what ends it. */
  startedAt: number | null;
  /** Number of the latest look-up, never used twice: what is late for one does not meddle with the next, though this record may have been made anew. */
  look: number;
  /** Owners asked since then. */
  readonly asked: Set<string>;
  /** Publishes in the second that began at `since`. */
  count: number;
  since: number;
}

/** A publish on its way to other nodes. */
export interface Queued {
  readonly message: Message;
  readonly pending: PublishTracker | null;
  /** See `PublishOptions.allNodes`. */
  readonly allNodes?: boolean;
}

/** One that waits for the channel's look-up, since `at`. */
export interface Waiting extends Queued {
  readonly at: number;
}

/** An owner's answer that may be used until `until`. */
export interface HeldLease {
  readonly owner: Peer;
  readonly session: Session;
  readonly digest: string;
  readonly until: number;
  readonly rows: RouteEntry[];
}
