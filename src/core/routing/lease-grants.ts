/**
 * The owner's side of leases (rules 9 and 10); lookup.ts is the holder's side. New interest is acknowledged only after
 * every lease is updated or has expired. A grant outlives views, sessions and even the holder's removal, because the
 * holder may still be using it.
 */

import type { Tuning } from '../mesh-options.js';
import type { Peer } from '../peers/peer.js';
import type { PeerTable } from '../peers/peer-table.js';
import type { Clock } from '../ports.js';
import type { ChannelState, Grant } from './channel-state.js';
import type { ChannelTable } from './channel-table.js';

/** The minimum interval between sweeps, because thousands of grants can expire per second. */
const SWEEP_MS = 50;
/** The owner multiplies the lease duration by this factor to allow for clock drift. */
export const CLOCK_DRIFT = 1.1;

export class LeaseGrants {
  /** All grants in order of expiry, including superseded ones. */
  private grants: Grant[] = [];
  /** The callbacks that wait for a holder to acknowledge an update or revocation, by ID. */
  private readonly waiting = new Map<number, () => void>();
  private lastId = 0;
  private lastGrant = 0;
  private sweeping = false;

  constructor(
    private readonly channels: ChannelTable,
    private readonly peers: PeerTable,
    private readonly clock: Clock,
    private readonly limits: Pick<Tuning, 'leaseMs' | 'leaseGraceMs' | 'maxLeases'>,
  ) {}

  get size(): number {
    return this.grants.length;
  }

  /**
   * Grants a lease on the response that the peer is about to receive. Returns its duration in milliseconds, or 0 if
   * none is granted.
   */
  grant(channel: ChannelState, peer: Peer): number {
    if (this.grants.length >= this.limits.maxLeases) return 0;
    const until = this.clock.now() + this.limits.leaseMs * CLOCK_DRIFT + this.limits.leaseGraceMs;
    const grant = { channel, holder: peer.nodeId, until, number: ++this.lastGrant };
    channel.granted ??= new Map();
    channel.granted.set(peer.nodeId, grant);
    this.grants.push(grant);
    this.sweepAt(until);
    return this.limits.leaseMs;
  }

  /**
   * Adds a node to all leases on the channel. Calls `done`, possibly synchronously, once each lease is updated or has
   * expired.
   */
  added(channel: ChannelState, nodeId: string, done: () => void): void {
    if (channel.granted === null) return done();
    const now = this.clock.now();
    const holders = [...channel.granted.values()].filter((one) => one.until > now && one.holder !== nodeId);
    let missing = holders.length + 1;
    const one = (): void => {
      if (--missing === 0) done();
    };
    for (const { holder, until } of holders) this.sendUpdate(channel, nodeId, true, holder, until - now, one);
    one();
  }

  /** Removes a node from all leases on the channel without waiting for acknowledgements. */
  removed(channel: ChannelState, nodeId: string): void {
    if (channel.granted === null) return;
    const now = this.clock.now();
    for (const { holder, until } of channel.granted.values()) {
      if (until > now && holder !== nodeId) this.sendUpdate(channel, nodeId, false, holder, until - now, () => {});
    }
  }

  /** Sends a lease update. Calls `then` when the holder acknowledges it or the lease expires. */
  private sendUpdate(
    channel: ChannelState,
    nodeId: string,
    on: boolean,
    holder: string,
    endsIn: number,
    then: () => void,
  ): void {
    const id = ++this.lastId;
    this.waiting.set(id, then);
    this.clock.after(endsIn, () => this.onAck(id));
    const peer = this.peers.find(holder);
    if (!peer?.session) return;
    peer.sendQueue.sendControl({ kind: 'leaseUpdate', id, channel: channel.name, nodeId, on });
  }

  onAck(id: number): void {
    const then = this.waiting.get(id);
    if (then === undefined) return;
    this.waiting.delete(id);
    then();
  }

  /** Asks every holder to drop its leases. The grants remain until the holder acknowledges or they expire. */
  revokeAll(): void {
    const upTo = this.lastGrant;
    for (const holder of new Set(this.grants.map((grant) => grant.holder))) {
      const peer = this.peers.find(holder);
      if (!peer?.session) continue;
      const id = ++this.lastId;
      this.waiting.set(id, () => this.forget((grant) => grant.holder === holder && grant.number <= upTo));
      this.clock.after(this.limits.leaseMs, () => this.waiting.delete(id));
      peer.sendQueue.sendControl({ kind: 'leaseRevoke', id });
    }
  }

  viewChanged(): void {
    this.revokeAll();
  }

  forget(which: (grant: Grant) => boolean): void {
    this.grants = this.grants.filter((grant) => {
      const gone = which(grant);
      if (gone) this.drop(grant);
      return !gone;
    });
  }

  private drop(grant: Grant): void {
    const { channel, holder } = grant;
    if (channel.granted?.get(holder) !== grant) return;
    channel.granted.delete(holder);
    if (channel.granted.size > 0) return;
    channel.granted = null;
    this.channels.release(channel);
  }

  private sweepAt(until: number): void {
    if (this.sweeping) return;
    this.sweeping = true;
    this.clock.after(until - this.clock.now(), () => {
      this.sweeping = false;
      const now = this.clock.now();
      let over = 0;
      while (over < this.grants.length && this.grants[over].until <= now) this.drop(this.grants[over++]);
      this.grants.splice(0, over);
      if (this.grants.length > 0) this.sweepAt(Math.max(this.grants[0].until, now + SWEEP_MS));
    });
  }
}
