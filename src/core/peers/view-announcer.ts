/**
 * Announces this node's view to every member and records their views (rules 2 and 3). Views are compared by digest.
 * Changed member records travel on the same ordered stream, so each node knows what the other knew when it
 * acknowledged.
 */
import type { Announce, AnnounceAck, MemberRecord, Sync } from '../frames/index.js';
import type { Membership } from '../membership/membership.js';
import type { Peer } from './peer.js';
import type { PeerTable } from './peer-table.js';

export class ViewAnnouncer {
  /** The announced digests to acknowledge at the end of the event-loop iteration. */
  private readonly pendingAcks = new Map<Peer, string>();
  /** The membership change count that was last sent to each peer in its current session. */
  private readonly sentChangeCount = new Map<Peer, number>();

  constructor(
    private readonly peers: PeerTable,
    private readonly membership: Pick<Membership, 'changeCount' | 'recordsSince' | 'merge'>,
    /** Called when every member has acknowledged this node's digest. */
    private readonly onViewAcked: () => void,
  ) {}

  announceAll(): void {
    for (const peer of this.peers.inView) this.announce(peer);
  }

  /**
   * Announces the view in a new session. HELLO and ACCEPT carried all records, and any that the dialer learned between
   * those two frames reach the peer by gossip. Until then, the peer sees that the digests differ and sends all
   * publishes to this node (rule 7).
   */
  sessionBegan(peer: Peer): void {
    this.sentChangeCount.set(peer, this.membership.changeCount());
    this.announce(peer);
  }

  sessionLost(peer: Peer): void {
    this.pendingAcks.delete(peer);
    this.sentChangeCount.delete(peer);
  }

  private announce(peer: Peer): void {
    if (peer.session === null) return;
    peer.outbox.sendControl({ kind: 'announce', digest: this.peers.digest, members: this.unsentRecords(peer) });
  }

  private unsentRecords(peer: Peer): readonly MemberRecord[] {
    const members = this.membership.recordsSince(this.sentChangeCount.get(peer) ?? 0);
    this.sentChangeCount.set(peer, this.membership.changeCount());
    return members;
  }

  onAnnounce(peer: Peer, { digest, members }: Announce): void {
    this.peers.announced(peer, digest);
    this.pendingAcks.set(peer, digest);
    this.membership.merge(members);
  }

  /**
   * Sends the due acknowledgements. Runs at the end of the event-loop iteration, so that they include the records
   * merged during it.
   */
  acknowledge(): void {
    for (const [peer, digest] of this.pendingAcks) {
      peer.outbox.sendControl({ kind: 'announceAck', digest, members: this.unsentRecords(peer) });
    }
    this.pendingAcks.clear();
  }

  onAnnounceAck(peer: Peer, { digest, members }: AnnounceAck): void {
    this.membership.merge(members);
    this.peers.acked(peer, digest);
    if (this.peers.isViewAcked()) this.onViewAcked();
  }

  onSync(peer: Peer, { digest }: Sync): void {
    this.peers.synced(peer, digest);
  }
}
