/** Which nodes answer for a channel in the present view (docs/routing.md "The ring"), kept with the channel's record. */
import type { PeerTable } from '../peers/peer-table.js';
import type { View } from '../peers/view.js';
import type { ChannelState } from './channel-state.js';

export class Owners {
  private view: View | null = null;
  private all = false;

  constructor(private readonly peers: PeerTable) {}

  /** Ids of the channel's owners, in the order in which they are asked. */
  of(channel: ChannelState): readonly string[] {
    const { view } = this.peers;
    if (channel.ownersDigest !== view.digest) {
      channel.ownersDigest = view.digest;
      channel.owners = view.ring.owners(channel.name);
      channel.owned = channel.owners.includes(this.peers.selfId);
    }
    return channel.owners;
  }

  /** This node is one of them. */
  owns(channel: ChannelState): boolean {
    this.of(channel);
    return channel.owned;
  }

  /** Every member owns every channel, this node among them. */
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
