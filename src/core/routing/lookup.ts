/**
 * Routes publishes on channels that this node does not own. It asks an owner for the interested nodes, queues publishes
 * in order meanwhile, and caches the response as a lease if the channel is busy (rules 7, 8, 9 and 17). The owner's
 * side is in directory.ts and lease-grants.ts.
 */

import type { LeaseRevoke, LeaseUpdate, LookupAnswer } from '../frames/index.js';
import type { Tuning } from '../mesh-options.js';
import { notReady, overloaded, type PublishRefusal } from '../message/publish-refusal.js';
import { recordDrop } from '../monitoring/drop-reasons.js';
import type { Peer } from '../peers/peer.js';
import type { PeerTable } from '../peers/peer-table.js';
import type { Cancel, Ports } from '../ports.js';
import { timeoutAfterIo } from '../util/timeout.js';
import type { ChannelState, HeldLease, LookupState, Queued, RouteEntry, Wait } from './channel-state.js';
import type { ChannelTable } from './channel-table.js';
import { OwnerRequests, type SentRequest } from './owner-requests.js';
import type { Owners } from './owners.js';
import { type Owner, PendingLookup } from './pending-lookup.js';

/** A check visits every lookup, so the minimum interval between checks grows by 1 ms for this many lookups. */
const LOOKUPS_PER_CHECK_MS = 200;

const STOPPED = notReady('the message was not published because the node stopped');

type LookupLimits = Pick<
  Tuning,
  | 'lookupQueue'
  | 'lookupQueueTotal'
  | 'lookupHedgeMs'
  | 'lookupGiveUpMs'
  | 'publishTimeoutMs'
  | 'leaseFromPerSecond'
  | 'maxLeases'
>;

/**
 * The ways in which a lookup can end (router.ts). A method returns false if it sent nothing because the flood budget is
 * spent.
 */
export interface Forwarding {
  /** Sends the publish to the nodes in `rows` and to every member with a different view. */
  forwardTo(rows: readonly RouteEntry[], queued: Queued): boolean;
  forwardToAll(queued: Queued): boolean;
  /** Routes from the local directory, because this node has become an owner. */
  forwardAsOwner(channel: ChannelState, queued: Queued): boolean;
  /** Ends a publish without sending it to any member. */
  giveUp(queued: Queued, refusal: PublishRefusal): void;
}

export interface LookupHost {
  /** Returns false for an owner whose directory may be incomplete for the channel. */
  mayAsk(owner: Peer, channel: string): boolean;
  roundTripTo(owner: Peer): number | undefined;
}

export class Lookups {
  /** The number of publishes waiting for lookups. */
  queued = 0;
  private readonly inProgress = new Map<ChannelState, PendingLookup>();
  private readonly tracked = new Set<ChannelState>();
  /** The channels with a lease, which may have expired. */
  private readonly held = new Set<ChannelState>();
  private readonly requests = new Map<Peer, Owner>();
  private lastRequestId = 0;
  private checkAt = Number.POSITIVE_INFINITY;
  private cancelCheck: Cancel = () => {};
  private sweeping = false;

  constructor(
    private readonly channels: ChannelTable,
    private readonly peers: PeerTable,
    private readonly owners: Owners,
    private readonly forwarding: Forwarding,
    private readonly ports: Pick<Ports, 'clock' | 'log' | 'meter' | 'backlog'>,
    private readonly limits: LookupLimits,
    private readonly host: LookupHost,
  ) {}

  get size(): number {
    return this.inProgress.size;
  }
  get leases(): number {
    for (const channel of this.held) this.leased(channel);
    return this.held.size;
  }

  /**
   * Sends the publish using the channel's lease or the entries that a batch lookup has `found`, or queues it for a lookup.
   * Returns a refusal if the queue is full.
   */
  publish(channel: ChannelState, queued: Queued, found: readonly RouteEntry[] | null = null): PublishRefusal | null {
    const now = this.ports.clock.now();
    const state = this.stateOf(channel, now);
    if (state.queue.length === 0) {
      // A busy channel needs a regular lookup to obtain a lease.
      const rows = this.leased(channel) ?? (state.count < this.limits.leaseFromPerSecond ? found : null);
      if (rows !== null && this.forwarding.forwardTo(rows, queued)) return null;
    }
    if (state.queue.length >= this.limits.lookupQueue || this.queued >= this.limits.lookupQueueTotal) {
      return overloaded(
        `too many publishes are waiting for this node to find the subscribers of ${channel.name}; retry later`,
      );
    }
    queued.pending?.expect(null);
    const wait: Wait = { since: now, refusable: null, leaveBacklog: undefined };
    queued.wait = wait;
    state.queue.push(queued);
    this.queued++;
    if (!this.inProgress.has(channel)) this.begin(channel, state, now);
    // A stored message was already counted on the node that received it from the publisher.
    if (queued.wait !== null && queued.message.position === undefined)
      wait.leaveBacklog = this.ports.backlog?.add(channel.name, 0);
    return null;
  }

  /** Returns true if the channel has waiting publishes or a lease with recipients, or its next publish will request a lease. */
  isBusy(channel: ChannelState): boolean {
    const state = channel.publisher;
    if (state === null) return false;
    if (state.queue.length > 0) return true;
    const leased = this.leased(channel);
    if (leased !== null) return leased.length > 0;
    return state.count + 1 >= this.limits.leaseFromPerSecond && this.ports.clock.now() - state.since < 1000;
  }

  /** Returns the entries of the channel's lease if it is unexpired and its session and view are unchanged. */
  leased(channel: ChannelState): readonly RouteEntry[] | null {
    const lease = channel.publisher?.lease ?? null;
    if (lease === null) return null;
    const valid =
      lease.until > this.ports.clock.now() && lease.session === lease.owner.session && this.fits(lease.digest);
    if (!valid) this.drop(channel);
    return valid ? lease.rows : null;
  }

  private drop(channel: ChannelState): void {
    channel.publisher!.lease = null;
    this.held.delete(channel);
  }

  private keep(channel: ChannelState, lease: HeldLease): void {
    // The sweep removes expired leases. Looking for them here would scan all leases for each lookup.
    if (this.held.size >= this.limits.maxLeases) return;
    channel.publisher!.lease = lease;
    this.held.add(channel);
  }

  /** Rule 9: a lease is timed from when the lookup was sent, so it expires here no later than on the owner. */
  leaseExpiry(sentAt: number, leaseMs: number): number {
    return sentAt + leaseMs;
  }

  /** Rule 7: returns true if a response or lease with that digest belongs to the current view. */
  fits(digest: string): boolean {
    return digest === this.peers.digest;
  }

  private stateOf(channel: ChannelState, now: number): LookupState {
    if (channel.publisher === null) {
      channel.publisher = { lease: null, queue: [], left: 0, count: 0, since: now };
      this.tracked.add(channel);
      this.sweepLater();
    }
    const state = channel.publisher;
    if (now - state.since >= 1000) {
      state.since = now;
      state.count = 0;
    }
    state.count++;
    return state;
  }

  // ── One lookup at a time per channel (rule 8) ──

  private begin(channel: ChannelState, state: LookupState, now: number): void {
    this.ports.meter.count('lookups_total');
    this.start(new PendingLookup(channel, state, now));
  }

  private start(lookup: PendingLookup): void {
    this.inProgress.set(lookup.channel, lookup);
    this.proceed(lookup);
  }

  private proceed(lookup: PendingLookup): void {
    this.askNextOwner(lookup);
    if (this.isOpen(lookup)) this.checkBy(this.nextCheckOf(lookup));
  }

  private isOpen(lookup: PendingLookup): boolean {
    return this.inProgress.get(lookup.channel) === lookup;
  }

  /** Asks one more owner, preferably one that is not silent, or routes locally if this node is an owner. */
  private askNextOwner(lookup: PendingLookup): void {
    const { channel, state } = lookup;
    if (this.owners.owns(channel)) {
      this.serve(lookup, state.queue.length, (queued) => this.forwarding.forwardAsOwner(channel, queued));
      return;
    }
    let silent: Owner | undefined;
    for (const ownerId of this.owners.toAsk(channel)) {
      const peer = this.peers.find(ownerId);
      if (!peer?.session || !this.host.mayAsk(peer, channel.name)) continue;
      const owner = this.requestsTo(peer);
      if (lookup.hasAsked(owner)) continue;
      if (!owner.isSilent) return lookup.ask(owner);
      silent ??= owner;
    }
    if (silent !== undefined) lookup.ask(silent);
  }

  private requestsTo(peer: Peer): Owner {
    let owner = this.requests.get(peer);
    if (owner === undefined || owner.session !== peer.session) {
      const sender = { clock: this.ports.clock, send: this.sendRequest, roundTripTo: this.host.roundTripTo };
      owner = new OwnerRequests(peer, peer.session!, sender);
      this.requests.set(peer, owner);
    }
    return owner;
  }

  private readonly sendRequest = (owner: Peer, lookup: PendingLookup): SentRequest<PendingLookup> => {
    const { channel, state } = lookup;
    const id = ++this.lastRequestId;
    const lease = state.count >= this.limits.leaseFromPerSecond;
    owner.sendQueue.sendControl({ kind: 'lookup', id, channel: channel.name, digest: this.peers.digest, lease });
    return {
      lookup,
      id,
      digest: this.peers.digest,
      sentAt: this.ports.clock.now(),
      covers: state.left + state.queue.length,
    };
  };

  onAnswer(peer: Peer, { id, digest, valid, nodes, leaseMs }: LookupAnswer): void {
    const owner = this.requests.get(peer);
    if (owner === undefined || owner.session !== peer.session) return;
    const request = owner.complete(id);
    if (request === undefined || !this.isOpen(request.lookup)) return;
    const { lookup, covers, sentAt } = request;
    const { channel, state } = lookup;
    if (!valid || !this.fits(digest)) {
      // After a view change, the lookup waits for a newer request.
      if (!this.fits(request.digest)) return;
      lookup.stopAwaiting(owner);
      return this.proceed(lookup);
    }
    const rows = this.rowsOf(nodes);
    if (leaseMs > 0) {
      const until = this.leaseExpiry(sentAt, leaseMs);
      this.keep(channel, { owner: peer, session: owner.session, digest, until, rows });
    }
    const leased = this.leased(channel);
    const served = leased === null ? covers - state.left : state.queue.length;
    // Prefer a valid lease, even from another owner. A lease is kept up to date, whereas this response may be stale.
    this.serve(lookup, served, (queued) => this.forwarding.forwardTo(leased ?? rows, queued));
    if (this.isOpen(lookup)) lookup.stopAwaiting(owner);
  }

  rowsOf(nodes: readonly string[]): RouteEntry[] {
    const rows: RouteEntry[] = [];
    for (const nodeId of nodes) {
      const peer = this.peers.find(nodeId);
      if (peer !== undefined) rows.push({ peer, lastCount: 1 });
    }
    return rows;
  }

  /**
   * Ends the first `count` queued publishes, and starts another lookup for any that remain. `send` returns true if it has
   * sent the publish, false if the publish must keep waiting, or the reason to give up.
   */
  private serve(lookup: PendingLookup, count: number, send: (queued: Queued) => boolean | PublishRefusal): void {
    const { channel, state } = lookup;
    let ended = 0;
    for (; ended < count; ended++) {
      const queued = state.queue[ended];
      const { refusable, leaveBacklog } = queued.wait!;
      const outcome = refusable?.cancellation?.() ?? send(queued);
      if (outcome === false) break;
      if (outcome !== true) this.forwarding.giveUp(queued, outcome);
      queued.wait = null;
      leaveBacklog?.();
      refusable?.onRouted?.(outcome === true ? null : outcome);
      queued.pending?.settle(0, 0, null);
    }
    state.queue.splice(0, ended);
    state.left += ended;
    this.queued -= ended;
    if (ended < count) return;
    lookup.forgetOwners();
    this.inProgress.delete(channel);
    if (state.queue.length > 0) this.begin(channel, state, this.ports.clock.now());
  }

  // ── Silent owners (rule 17) ──

  private nextCheckOf(lookup: PendingLookup): number {
    let time = lookup.floodAt(this.limits.lookupGiveUpMs);
    for (const owner of lookup.awaited)
      if (!owner.isSilent) time = Math.min(time, owner.silentAt(this.limits.lookupHedgeMs));
    return time;
  }

  /** All lookups share one timer. */
  private checkBy(time: number): void {
    if (time >= this.checkAt) return;
    const { clock } = this.ports;
    const now = clock.now();
    const delayMs = Math.max(time - now, 1, this.inProgress.size / LOOKUPS_PER_CHECK_MS);
    if (now + delayMs >= this.checkAt) return;
    this.cancelCheck();
    this.checkAt = now + delayMs;
    this.cancelCheck = timeoutAfterIo(clock, delayMs, () => this.check());
  }

  private check(): void {
    // Responses that arrived after the timer was due may still be unread, so later silence does not count.
    const now = this.checkAt;
    let next = Number.POSITIVE_INFINITY;
    this.checkAt = next;
    for (const owner of this.requests.values()) owner.checkSilence(now, this.limits.lookupHedgeMs);
    for (const lookup of this.inProgress.values()) {
      if (now >= lookup.floodAt(this.limits.lookupGiveUpMs)) this.flood(lookup, now);
      if (this.isOpen(lookup) && lookup.isStalled) this.askNextOwner(lookup);
      if (this.isOpen(lookup)) next = Math.min(next, this.nextCheckOf(lookup));
    }
    this.checkBy(next);
  }

  /** Sends the publishes to the whole view. Those over the flood budget wait for a response or for the next attempt. */
  private flood(lookup: PendingLookup, now: number): void {
    const { publishTimeoutMs, lookupHedgeMs } = this.limits;
    this.serve(lookup, lookup.state.queue.length, (queued) => {
      if (this.forwarding.forwardToAll(queued)) return true;
      if (now < lookup.overdueFrom(queued.wait!.since) + publishTimeoutMs) return false;
      const channel = lookup.channel.name;
      recordDrop(this.ports, 'lookup_timeout', { channel });
      return overloaded(
        `the message was not published because this node could not find the subscribers of ${channel} in time; retry later`,
      );
    });
    lookup.retryAt = now + lookupHedgeMs;
    // A new round begins only when the last one has ended. Otherwise an endless series of unusable responses could
    // postpone the timeout.
    if (lookup.isStalled) lookup.responded = [];
  }

  // ── Lease updates and revocation (rules 9 and 10) ──

  onLeaseUpdate(peer: Peer, { id, channel: name, nodeId, on }: LeaseUpdate): void {
    peer.sendQueue.sendControl({ kind: 'leaseAck', id });
    const lease = this.channels.find(name)?.publisher?.lease;
    if (!lease || lease.owner !== peer) return;
    const at = lease.rows.findIndex((row) => row.peer.nodeId === nodeId);
    if (on && at < 0) lease.rows.push(...this.rowsOf([nodeId]));
    if (!on && at >= 0) lease.rows.splice(at, 1);
  }

  onLeaseRevoke(peer: Peer, { id }: LeaseRevoke): void {
    peer.sendQueue.sendControl({ kind: 'leaseAck', id });
    for (const channel of this.held) if (channel.publisher?.lease?.owner === peer) this.drop(channel);
  }

  /** Drops all leases and resends pending lookups to the new owners. */
  viewChanged(): void {
    this.dropLeases();
    for (const lookup of [...this.inProgress.values()]) {
      lookup.forgetOwners();
      this.proceed(lookup);
    }
  }

  /** Drops the leases of the selected channels, and repeats their pending lookups. */
  invalidate(isSelected: (channel: string) => boolean): void {
    for (const channel of this.held) if (isSelected(channel.name)) this.drop(channel);
    for (const lookup of [...this.inProgress.values()]) if (isSelected(lookup.channel.name)) this.restart(lookup);
  }

  dropLeases(): void {
    for (const channel of this.held) this.drop(channel);
  }

  /** Moves the lookups that wait for this peer to the next owner. */
  sessionLost(peer: Peer): void {
    const owner = this.requests.get(peer);
    if (owner === undefined) return;
    this.requests.delete(peer);
    for (const lookup of this.inProgress.values()) {
      if (!lookup.awaited.includes(owner)) continue;
      lookup.stopAwaiting(owner);
      this.proceed(lookup);
    }
  }

  /** Fails all queued publishes. */
  stop(): void {
    for (const lookup of [...this.inProgress.values()]) this.serve(lookup, lookup.state.queue.length, () => STOPPED);
    this.cancelCheck();
  }

  /** Replaces a lookup, so that the responses to its requests are ignored. */
  private restart(lookup: PendingLookup): void {
    lookup.forgetOwners();
    this.start(new PendingLookup(lookup.channel, lookup.state, lookup.startedAt));
  }

  /** Schedules the removal of state for channels without recent publishes. */
  private sweepLater(): void {
    if (this.sweeping) return;
    this.sweeping = true;
    this.ports.clock.after(1000, () => {
      this.sweeping = false;
      const now = this.ports.clock.now();
      for (const channel of this.tracked) {
        const state = channel.publisher!;
        if (this.inProgress.has(channel) || now - state.since < 1000 || this.leased(channel) !== null) continue;
        channel.publisher = null;
        this.tracked.delete(channel);
        this.channels.release(channel);
      }
      if (this.tracked.size > 0) this.sweepLater();
    });
  }
}
