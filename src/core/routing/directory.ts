/**
 * An owner's record of which peers are interested in which channels (rule 6). A peer's entries become stale when its
 * session ends. There can be millions, so they are removed in batches, and entries that the next session registers
 * again are kept.
 */

import type { Lookup, Register } from '../frames/index.js';
import type { Tuning } from '../mesh-options.js';
import type { Peer } from '../peers/peer.js';
import type { PeerTable } from '../peers/peer-table.js';
import type { Clock } from '../ports.js';
import { type ChannelState, NO_ROWS, type RouteEntry } from './channel-state.js';
import type { ChannelTable } from './channel-table.js';
import type { LeaseGrants } from './lease-grants.js';
import type { Owners } from './owners.js';

/** One peer's registered channels, and its pending acknowledgements in the format of RegisterAck. */
interface Registered {
  readonly channels: Set<ChannelState>;
  runs: number[];
  /** The entries from earlier sessions that this session has not registered again. */
  readonly stale: Set<ChannelState>;
  /** True once the peer has sent all its registrations. */
  isSynced: boolean;
}

export class Directory {
  /** The number of (channel, node) entries. */
  size = 0;
  private readonly registered = new Map<Peer, Registered>();
  private removalScheduled = false;

  constructor(
    private readonly channels: ChannelTable,
    private readonly peers: PeerTable,
    private readonly owners: Owners,
    private readonly leases: Pick<LeaseGrants, 'added' | 'removed' | 'grant'>,
    /** Schedules a call to `takeAcks` for the peer at the end of the iteration. */
    private readonly acksDue: (peer: Peer) => void,
    private readonly clock: Pick<Clock, 'after'>,
    private readonly limits: Pick<Tuning, 'walkChannels'>,
  ) {}

  onRegister(peer: Peer, { first, channels, off }: Register): void {
    let offs = 0;
    for (let i = 0; i < channels.length; i++) {
      if (off[offs] !== i) this.add(peer, this.channels.get(channels[i]), first + i);
      else {
        offs++;
        this.unregister(peer, channels[i]);
        this.acknowledge(peer, first + i);
      }
    }
  }

  private unregister(peer: Peer, name: string): void {
    const channel = this.channels.find(name);
    if (channel === undefined || !this.registered.get(peer)?.channels.delete(channel)) return;
    this.removeRow(peer, channel);
    // A peer that has not synced this view may only be moving its interest to other owners, so it must stay in the
    // leases.
    if (peer.synced === this.peers.digest && !peer.isUnverified) this.leases.removed(channel, peer.nodeId);
  }

  private add(peer: Peer, channel: ChannelState, number: number): void {
    const { channels, stale } = this.registeredBy(peer);
    if (!channels.has(channel)) {
      channels.add(channel);
      if (!stale.delete(channel)) this.addRow(peer, channel);
    }
    const { session } = peer;
    this.leases.added(channel, peer.nodeId, () => {
      if (peer.session === session) this.acknowledge(peer, number);
    });
  }

  private addRow(peer: Peer, channel: ChannelState): void {
    const row: RouteEntry = { peer, lastCount: 1 };
    if (channel.rows === NO_ROWS) channel.rows = [row];
    else (channel.rows as RouteEntry[]).push(row);
    this.size++;
  }

  private removeRow(peer: Peer, channel: ChannelState): void {
    const rows = channel.rows.filter((row) => row.peer !== peer);
    channel.rows = rows.length === 0 ? NO_ROWS : rows;
    this.size--;
    this.channels.release(channel);
  }

  /**
   * Marks the peer's entries as stale. They are harmless, because the peer counts as interested in everything until it
   * syncs again. The peer is not removed from leases, because it is still interested in those channels.
   */
  sessionLost(peer: Peer): void {
    const registered = this.registered.get(peer);
    if (registered === undefined) return;
    const { channels, stale } = registered;
    for (const channel of stale) channels.add(channel);
    this.registered.set(peer, { channels: new Set(), runs: [], stale: channels, isSynced: false });
    if (!this.removalScheduled) this.removeStale();
  }

  /** Removes the stale entries that the peer did not register again. */
  onSync(peer: Peer): void {
    const registered = this.registered.get(peer);
    if (!registered?.stale.size) return;
    registered.isSynced = true;
    if (!this.removalScheduled) this.removeStale();
  }

  private removeStale(): void {
    this.removalScheduled = false;
    let left = this.limits.walkChannels;
    for (const [peer, { stale, isSynced }] of this.registered) {
      if (peer.session !== null && !isSynced) continue;
      for (const channel of stale) {
        if (left-- === 0) {
          this.removalScheduled = true;
          this.clock.after(0, () => this.removeStale());
          return;
        }
        stale.delete(channel);
        this.removeRow(peer, channel);
      }
      if (peer.session === null) this.registered.delete(peer);
    }
  }

  private acknowledge(peer: Peer, number: number): void {
    const { runs } = this.registeredBy(peer);
    const last = runs.length - 2;
    if (last >= 0 && runs[last] + runs[last + 1] === number) runs[last + 1]++;
    else runs.push(number, 1);
    this.acksDue(peer);
  }

  /** Returns and clears the pending acknowledgements for the peer. */
  takeAcks(peer: Peer): readonly number[] {
    const registered = this.registered.get(peer);
    if (registered === undefined || registered.runs.length === 0) return NO_RUNS;
    const { runs } = registered;
    registered.runs = [];
    return runs;
  }

  private registeredBy(peer: Peer): Registered {
    let registered = this.registered.get(peer);
    if (registered === undefined) {
      registered = { channels: new Set(), runs: [], stale: new Set(), isSynced: false };
      this.registered.set(peer, registered);
    }
    return registered;
  }

  /** Responds with the interested nodes, or with an invalid result if the views differ (rule 6). */
  onLookup(peer: Peer, { id, channel: name, digest, lease }: Lookup): void {
    const channel = this.channels.get(name);
    const valid = this.mayAnswer(channel, digest);
    const nodes = valid ? this.interested(channel) : [];
    const leaseMs = valid && lease ? this.leases.grant(channel, peer) : 0;
    peer.sendQueue.sendControl({ kind: 'lookupAnswer', id, digest: this.peers.digest, valid, nodes, leaseMs });
    this.channels.release(channel);
  }

  /** Rule 6: only an owner of the channel answers a lookup, and only for a requester with the same view. */
  mayAnswer(channel: ChannelState, digest: string): boolean {
    return digest === this.peers.digest && this.owners.owns(channel);
  }

  /** Returns the registered nodes and every member that has not synced its registrations for this view. */
  interested(channel: ChannelState): string[] {
    if (channel.rows.length === 0 && channel.interest === null && this.peers.unsynced().length === 0) return [];
    const nodes = this.registeredNodes(channel);
    for (const { nodeId } of this.peers.unsynced()) nodes.add(nodeId);
    return [...nodes];
  }

  registeredNodes(channel: ChannelState): Set<string> {
    const nodes = new Set(channel.rows.map((row) => row.peer.nodeId));
    if (channel.interest !== null) nodes.add(this.peers.selfId);
    return nodes;
  }
}

const NO_RUNS: readonly number[] = [];
