/** Computes a channel's owners in the current view and caches them in its ChannelState. */
import type { PeerTable } from '../peers/peer-table.js';
import type { View } from '../peers/view.js';
import type { ChannelState } from './channel-state.js';

export class Owners {
  private view: View | null = null;
  private all = false;

  constructor(private readonly peers: PeerTable) {}

  /** Returns the owners' node IDs. */
  of(channel: ChannelState): readonly string[] {
    const { view } = this.peers;
    if (channel.ownersDigest !== view.digest) {
      channel.ownersDigest = view.digest;
      channel.owners = view.ring.owners(channel.name);
      channel.owned = channel.owners.includes(this.peers.selfId);
    }
    return channel.owners;
  }

  /** Returns the owners that a lookup tries, in order. Gateways spread their lookups over the owners of a small ring. */
  toAsk(channel: ChannelState): readonly string[] {
    return this.peers.view.ring.isFullyReplicated ? this.toAskByName(channel.name) : this.of(channel);
  }

  /** Like `toAsk`, for a channel that may have no state on this node. */
  toAskByName(name: string): readonly string[] {
    const { view, selfId } = this.peers;
    return view.ring.isFullyReplicated && view.gateways.has(selfId) ? view.ring.replicas(name) : view.ring.owners(name);
  }

  /** Returns true if this node owns the channel. */
  owns(channel: ChannelState): boolean {
    this.of(channel);
    return channel.owned;
  }

  /** Like `owns`, for a channel that may have no state on this node. */
  ownsName(name: string): boolean {
    return this.ownsAll() || this.peers.view.ring.owners(name).includes(this.peers.selfId);
  }

  /** Returns true if every member of the ring, including this node, owns every channel. */
  ownsAll(): boolean {
    const { view, selfId } = this.peers;
    if (this.view !== view) {
      this.view = view;
      this.all = view.ring.isFullyReplicated && view.ring.owners('').includes(selfId);
    }
    return this.all;
  }
}
