/**
 * What this node answers for as an owner: which peers are interested in which channel (rule 6). Rows end with the session they came by:
 * there may be a million, so by and by, and those that the next session brings again stay.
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

/** Of one peer: the channels of its rows, and what is to be acknowledged to it, as in frames/index.ts RegisterAck. */
interface Registered {
  readonly channels: Set<ChannelState>;
  runs: number[];
  /** Of sessions that are over; those that this one brings again are taken out. */
  readonly old: Set<ChannelState>;
  /** It has registered all that it wants. */
  isWhole: boolean;
}

export class Directory {
  /** (channel, node) rows. */
  size = 0;
  /** What each peer registered. */
  private readonly registered = new Map<Peer, Registered>();
  private ending = false;

  constructor(
    private readonly channels: ChannelTable,
    private readonly peers: PeerTable,
    private readonly owners: Owners,
    private readonly leases: Pick<LeaseGrants, 'added' | 'removed' | 'grant'>,
    /** Something is to be acknowledged to that peer at the end of the turn (`takeAcks`). */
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
        this.take(peer, channels[i]);
        this.acknowledge(peer, first + i);
      }
    }
  }

  private take(peer: Peer, name: string): void {
    const channel = this.channels.find(name);
    if (channel === undefined || !this.registered.get(peer)?.channels.delete(channel)) return;
    this.removeRow(peer, channel);
    // Only then: who is without the sync mark may just be moving its interest to other owners.
    if (peer.synced === this.peers.digest) this.leases.removed(channel, peer.nodeId);
  }

  private add(peer: Peer, channel: ChannelState, number: number): void {
    const { channels, old } = this.registeredBy(peer);
    if (!channels.has(channel)) {
      channels.add(channel);
      if (!old.delete(channel)) this.addRow(peer, channel);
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
   * Until it has registered everything again it counts as interested in everything, so a row more does no harm. Nor is anything taken
   * out of the copies: there, its rows are still right.
   */
  sessionLost(peer: Peer): void {
    const registered = this.registered.get(peer);
    if (registered === undefined) return;
    const { channels, old } = registered;
    for (const channel of old) channels.add(channel);
    this.registered.set(peer, { channels: new Set(), runs: [], old: channels, isWhole: false });
    if (!this.ending) this.endOld();
  }

  /** What it did not register again is over. */
  onSync(peer: Peer): void {
    const registered = this.registered.get(peer);
    if (!registered?.old.size) return;
    registered.isWhole = true;
    if (!this.ending) this.endOld();
  }

  private endOld(): void {
    this.ending = false;
    let left = this.limits.walkChannels;
    for (const [peer, { old, isWhole }] of this.registered) {
      if (peer.session !== null && !isWhole) continue;
      for (const channel of old) {
        if (left-- === 0) {
          this.ending = true;
          this.clock.after(0, () => this.endOld());
          return;
        }
        old.delete(channel);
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

  /** What to acknowledge to that peer now; each is handed out once. */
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
      registered = { channels: new Set(), runs: [], old: new Set(), isWhole: false };
      this.registered.set(peer, registered);
    }
    return registered;
  }

  /** Answers who is interested, or that the asker's view is another one (rule 6). */
  onLookup(peer: Peer, { id, channel: name, digest, lease }: Lookup): void {
    const channel = this.channels.get(name);
    const valid = this.mayAnswer(channel, digest);
    const nodes = valid ? this.interested(channel) : [];
    const leaseMs = valid && lease ? this.leases.grant(channel, peer) : 0;
    peer.outbox.sendControl({ kind: 'lookupAnswer', id, digest: this.peers.digest, valid, nodes, leaseMs });
    this.channels.release(channel);
  }

  /** Rule 6: only an owner of the channel answers a lookup, and only for a requester with the same view. */
  mayAnswer(channel: ChannelState, digest: string): boolean {
    return digest === this.peers.digest && this.owners.owns(channel);
  }

  /** Returns the registered nodes and every member that has not synced its registrations for this view. */
  interested(channel: ChannelState): string[] {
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
