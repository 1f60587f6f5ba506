/** Computes a channel's owners in the current view and caches them in its ChannelState. */
import type { PeerTable } from '../peers/peer-table.js';
import type { View } from '../peers/view.js';
import type { ChannelState } from './channel-state.js';

export class Owners {
  private view: View | null = null;
  private all = false;

  constructor(private readonly peers: PeerTable) {}

  /** Returns the owners' node IDs in the order in which lookups try them. */
  of(channel: ChannelState): readonly string[] {
    const { view } = this.peers;
    if (channel.ownersDigest !== view.digest) {
      channel.ownersDigest = view.digest;
      channel.owners = view.ring.owners(channel.name);
      channel.owned = channel.owners.includes(this.peers.selfId);
    }
    return channel.owners;
  }

  /** Returns true if this node owns the channel. */
  owns(channel: ChannelState): boolean {
    this.of(channel);
    return channel.owned;
  }

  /** Returns true if every full member, including this node, owns every channel. */
  ownsAll(): boolean {
    const { view, selfId } = this.peers;
    if (this.view !== view) {
      this.view = view;
      const owners = view.ring.owners('');
      const everybody = owners.length === view.members.filter(({ role }) => role === 'full').length;
      this.all = everybody && owners.includes(selfId);
    }
    return this.all;
  }
}
