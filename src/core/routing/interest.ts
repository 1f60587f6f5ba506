/**
 * Registers this node's interest with each channel's owners and tracks their acknowledgements (rules 4 and 5). Patterns
 * are registered with all peers. Each registration carries the current state and its own number, and only the
 * acknowledgement of the latest one counts.
 */

import { nameBytes } from '../channels/channel-name.js';
import { budgetBytes } from '../heap-shares.js';
import type { Tuning } from '../mesh-options.js';
import type { Peer } from '../peers/peer.js';
import type { PeerTable } from '../peers/peer-table.js';
import type { Clock } from '../ports.js';
import { Fifo } from '../util/fifo.js';
import { CHANNEL_BYTES, type ChannelState, type Registration } from './channel-state.js';
import type { ChannelTable } from './channel-table.js';
import type { LeaseGrants } from './lease-grants.js';
import type { Owners } from './owners.js';
import { Registrations } from './registrations.js';

/**
 * The maximum number of lingering channels. Above it the oldest expires early, so that unique channel names cannot
 * exhaust memory.
 */
const MAX_LINGERING = 100_000;
/**
 * The maximum number of expiry passes per `lingerMs`, which is one per second by default. The channels of one pass share
 * a write to each owner.
 */
const EXPIRY_PASSES = 30;
const NO_REGISTRATIONS: readonly Registration[] = [];

const isFromOldSession = ({ peer, session }: Registration): boolean => session !== peer.session;

export class Interests {
  /** The channels with registered interest. */
  private readonly wanted = new Set<ChannelState>();
  /** The patterns with registered interest. */
  private readonly patterns = new Set<ChannelState>();
  private readonly dirty: ChannelState[] = [];
  private readonly lingering = new Fifo<{ readonly channel: ChannelState; readonly until: number }>();
  private lingeringBytes = 0;
  /** The registrations sent to each peer in its current session. */
  private readonly registrationsByPeer = new Map<Peer, Registrations>();
  /**
   * The unfinished scans that register all of this node's interest: with all peers after a view announcement, or with
   * one peer after its session opens.
   */
  private readonly walks = new Set<Walk>();

  constructor(
    private readonly channels: ChannelTable,
    private readonly peers: PeerTable,
    private readonly owners: Owners,
    private readonly leases: Pick<LeaseGrants, 'added' | 'removed'>,
    private readonly clock: Clock,
    private readonly limits: Pick<Tuning, 'registerBatchMs' | 'lingerMs' | 'walkChannels' | 'subscriptionBytes'>,
    /** Called when an owner acknowledges a registration of the channel. */
    private readonly progressed: (channel: ChannelState) => void,
    /** Returns the steps of any other work that must precede SYNC, for one peer or for all (null). */
    private readonly preSyncSteps: (only: Peer | null) => Iterator<null> | null,
  ) {}

  get size(): number {
    return this.wanted.size + this.patterns.size;
  }

  /** Registers interest in a channel that has gained a local subscriber. */
  want(channel: ChannelState): void {
    if (channel.pattern !== null) return this.wantPattern(channel);
    if (channel.interest !== null) {
      channel.interest.lingerUntil = null;
      return;
    }
    // Lookup responses include this node from now on. `addOwnInterest` updates the leases that were granted earlier.
    channel.interest = { registrations: NO_REGISTRATIONS, own: null, dirty: true, lingerUntil: null };
    this.wanted.add(channel);
    if (this.owners.owns(channel)) this.addOwnInterest(channel);
    if (this.dirty.push(channel) === 1) this.clock.after(this.limits.registerBatchMs, () => this.sendDirty());
  }

  /** Lets the interest linger after the last subscriber leaves, so that a quick resubscribe needs no round trip. */
  unwant(channel: ChannelState, atLeastMs = 0): void {
    // A leaving node withdraws its interest before its backends unsubscribe (rule 18).
    if (channel.interest === null) return;
    if (channel.pattern !== null) {
      // Patterns do not linger, because every publisher has to match against them.
      this.withdraw(channel);
      return this.flush();
    }
    const lingerMs = Math.max(this.limits.lingerMs, atLeastMs);
    const until = this.clock.now() + lingerMs;
    channel.interest.lingerUntil = until;
    this.lingering.push({ channel, until });
    if (this.lingering.length === 1) this.clock.after(lingerMs, () => this.endLingering());
    this.lingeringBytes += CHANNEL_BYTES + nameBytes(channel.name);
    const maxBytes = budgetBytes('recentChannels', this.limits);
    while (this.lingering.length > MAX_LINGERING || this.lingeringBytes > maxBytes) this.endFirstLingering();
  }

  /** Returns true if the latest registration is acknowledged by all nodes that need it (rule 5). */
  acknowledged(channel: ChannelState): boolean {
    if (channel.pattern !== null) return this.knownToAll(channel);
    return this.knownToOwners(channel);
  }

  /** Rule 5: returns true if every owner of the channel has acknowledged this node's interest. */
  knownToOwners(channel: ChannelState): boolean {
    for (const ownerId of this.owners.of(channel)) if (!this.knownTo(channel, ownerId)) return false;
    return true;
  }

  knownTo(channel: ChannelState, ownerId: string): boolean {
    if (ownerId === this.peers.selfId) return channel.interest?.own?.told ?? false;
    return this.find(channel, this.peers.find(ownerId))?.acked ?? false;
  }

  onRegisterAck(peer: Peer, runs: readonly number[]): void {
    this.registrationsByPeer.get(peer)?.acknowledge(runs, (registration) => this.markAcked(registration));
  }

  /** Rule 4: an acknowledgement applies only to the registration that it names, never to a later one for the same channel. */
  markAcked(registration: Registration): void {
    registration.acked = true;
    this.progressed(registration.channel);
  }

  /** Cancels the registration scans for the previous view, which would otherwise send an incorrect SYNC. */
  viewChanged(): void {
    this.walks.clear();
  }

  /** Sends each peer the registrations that it lacks for the announced view, followed by SYNC (rule 2). */
  registerAll(): void {
    this.walks.clear();
    this.begin({ only: null, rest: this.wanted.values(), preSync: null });
  }

  sessionBegan(peer: Peer): void {
    this.begin({ only: peer, rest: this.wanted.values(), preSync: null });
  }

  /** Discards the peer's state. Its Registration objects become invalid because they refer to the old session. */
  sessionLost(peer: Peer): void {
    this.registrationsByPeer.delete(peer);
    for (const walk of this.walks) if (walk.only === peer) this.walks.delete(walk);
  }

  /** Unregisters all interest immediately (rule 18). */
  withdrawAll(): void {
    for (const channel of [...this.wanted, ...this.patterns]) this.withdraw(channel);
    this.flush();
  }

  /** Returns true if all registrations are acknowledged. */
  quiet(): boolean {
    return this.peers.inView.every((peer) => this.registrationsByPeer.get(peer)?.quiet ?? true);
  }

  // ── Patterns: registered with every peer and evaluated by the publisher ──

  /**
   * Registers all patterns in a new session. Call it before announcing the view, so that a publisher that knows this
   * node's view also has its patterns. Rule 7 then covers patterns without a sync barrier.
   */
  registerPatterns(peer: Peer): void {
    for (const channel of this.patterns) {
      this.forget(channel, isFromOldSession);
      this.registerWith(channel, peer);
    }
    this.flush();
  }

  /** Registers a pattern without batching, so that no announcement can overtake it. */
  private wantPattern(channel: ChannelState): void {
    channel.interest = { registrations: NO_REGISTRATIONS, own: null, dirty: false, lingerUntil: null };
    this.patterns.add(channel);
    for (const peer of this.peers.all()) if (peer.session !== null) this.registerWith(channel, peer);
    this.flush();
  }

  /** Rule 5: returns true if every peer in the view has acknowledged the pattern. */
  knownToAll(pattern: ChannelState): boolean {
    return this.countAcks(pattern) === this.peers.inView.length;
  }

  countAcks({ interest }: ChannelState): number {
    let known = 0;
    for (const { peer, session, acked } of interest?.registrations ?? []) {
      if (acked && peer.inView && session === peer.session) known++;
    }
    return known;
  }

  // ── Channels: registered with their owners in the current view ──

  find(channel: ChannelState, peer: Peer | undefined): Registration | undefined {
    for (const one of channel.interest?.registrations ?? NO_REGISTRATIONS)
      if (one.peer === peer && one.session === peer.session) return one;
    return undefined;
  }

  private sendDirty(): void {
    for (const channel of this.dirty.splice(0)) if (channel.interest?.dirty) this.register(channel, null);
    this.flush();
  }

  /**
   * Registers the channel with each owner that has no registration for it yet. If `only` is set, other owners are
   * skipped.
   */
  private register(channel: ChannelState, only: Peer | null): void {
    const interest = channel.interest!;
    if (only === null) interest.dirty = false;
    const owners = this.owners.of(channel);
    if (!channel.owned) interest.own = null;
    this.forget(channel, isFromOldSession);
    for (const ownerId of owners) {
      const peer = this.peers.find(ownerId);
      if (peer === undefined || peer.session === null || (only !== null && peer !== only)) continue;
      if (this.find(channel, peer) === undefined) this.registerWith(channel, peer);
    }
    // This comes last because it can complete subscribes synchronously.
    if (channel.owned && interest.own === null) this.addOwnInterest(channel);
  }

  /**
   * Unregisters the channel from former owners. Call it only after announcing the new view: until then, a former owner
   * answers lookups for the old view and trusts this node's sync barrier.
   */
  private unregisterFromFormerOwners(channel: ChannelState): void {
    const owners = this.owners.of(channel);
    this.forget(channel, ({ peer, session }) => {
      if (session !== peer.session || owners.includes(peer.nodeId)) return false;
      this.send(channel, peer, false);
      return true;
    });
  }

  private forget(channel: ChannelState, isOver: (registration: Registration) => boolean): void {
    const interest = channel.interest!;
    for (const one of interest.registrations)
      if (isOver(one)) interest.registrations = interest.registrations.filter((other) => other !== one);
  }

  private registerWith(channel: ChannelState, peer: Peer): void {
    const interest = channel.interest!;
    // `push` would reserve room for 17 elements in every channel.
    const added = [this.send(channel, peer, true)];
    interest.registrations = interest.registrations.length === 0 ? added : interest.registrations.concat(added);
  }

  private addOwnInterest(channel: ChannelState): void {
    const own = { told: false };
    channel.interest!.own = own;
    this.leases.added(channel, this.peers.selfId, () => {
      own.told = true;
      if (channel.interest?.own === own) this.progressed(channel);
    });
  }

  private send(channel: ChannelState, peer: Peer, on: boolean): Registration {
    let told = this.registrationsByPeer.get(peer);
    if (told === undefined) {
      told = new Registrations(peer);
      this.registrationsByPeer.set(peer, told);
    }
    return told.add(channel, on);
  }

  private flush(): void {
    for (const told of this.registrationsByPeer.values()) told.flush();
  }

  begin(walk: Walk): void {
    this.walks.add(walk);
    this.step(walk);
  }

  private step(walk: Walk): void {
    if (!this.walks.has(walk)) return;
    // Wait while the control lane is full, so that probes are not stuck behind registrations.
    if (walk.only?.sendQueue.takesControl === false) {
      this.clock.after(this.limits.registerBatchMs, () => this.step(walk));
      return;
    }
    for (let left = this.limits.walkChannels; left > 0; left--) {
      const next = walk.rest.next();
      if (next.done) {
        walk.preSync ??= this.preSyncSteps(walk.only) ?? NOTHING;
        if (!walk.preSync.next().done) continue;
        this.walks.delete(walk);
        this.flush();
        this.sync(walk);
        return;
      }
      this.register(next.value, walk.only);
      if (walk.only === null) this.unregisterFromFormerOwners(next.value);
    }
    this.flush();
    this.clock.after(0, () => this.step(walk));
  }

  /**
   * Sends SYNC after a registration scan. A peer for which a separate scan is still running gets SYNC when that scan
   * ends.
   */
  sync({ only }: Walk): void {
    const later = new Set([...this.walks].map((walk) => (walk.only === only ? null : walk.only)));
    for (const peer of only ? [only] : this.peers.inView) {
      if (peer.session !== null && !later.has(peer))
        peer.sendQueue.sendControl({ kind: 'sync', digest: this.peers.digest });
    }
  }

  private endLingering(): void {
    const now = this.clock.now();
    while (this.lingering.length > 0 && this.lingering.first()!.until <= now) this.endFirstLingering();
    this.flush();
    const next = this.lingering.first();
    if (next === undefined) return;
    this.clock.after(Math.max(next.until - now, this.limits.lingerMs / EXPIRY_PASSES), () => this.endLingering());
  }

  private endFirstLingering(): void {
    const { channel, until } = this.lingering.shift()!;
    this.lingeringBytes -= CHANNEL_BYTES + nameBytes(channel.name);
    if (channel.interest?.lingerUntil === until) this.withdraw(channel);
  }

  private withdraw(channel: ChannelState): void {
    for (const { peer, session } of channel.interest!.registrations) {
      if (session === peer.session) this.send(channel, peer, false);
    }
    channel.interest = null;
    this.leases.removed(channel, this.peers.selfId);
    this.wanted.delete(channel);
    this.patterns.delete(channel);
    this.channels.release(channel);
  }
}

interface Walk {
  readonly only: Peer | null;
  readonly rest: Iterator<ChannelState>;
  /** The remaining work before SYNC, which runs after all channels in `rest` are registered. */
  preSync: Iterator<null> | null;
}

const NOTHING: Iterator<null> = { next: () => ({ done: true, value: null }) };
