/**
 * Telling every member what this node's view is, and noting what theirs is (rules 2 and 3). Views are compared by digest;
 * what differs is told as records, on the same ordered stream, so each side knows what the other knew when it acknowledged.
 */
import type { Announce, AnnounceAck, MemberRecord, Sync } from '../frames/index.js';
import type { Membership } from '../membership/membership.js';
import type { Peer } from './peer.js';
import type { PeerTable } from './peer-table.js';

export class ViewAnnouncer {
  /** Digests whose announcement is to be acknowledged at the end of the turn. */
  private readonly due = new Map<Peer, string>();
  /** Change count of the membership that each was last told in its present session. */
  private readonly told = new Map<Peer, number>();

  constructor(
    private readonly peers: PeerTable,
    private readonly membership: Pick<Membership, 'changeCount' | 'recordsSince' | 'merge'>,
    /** The whole view acknowledged this node's digest. */
    private readonly settled: () => void,
  ) {}

  announceAll(): void {
    for (const peer of this.peers.inView) this.announce(peer);
  }

  /**
   * HELLO and ACCEPT told it all records. What the dialer learned between the two only gossip tells; until then the peer
   * knows from the announcement that the views differ, and sends (rule 7).
   */
  sessionBegan(peer: Peer): void {
    this.told.set(peer, this.membership.changeCount());
    this.announce(peer);
  }

  sessionLost(peer: Peer): void {
    this.due.delete(peer);
    this.told.delete(peer);
  }

  private announce(peer: Peer): void {
    if (peer.session === null) return;
    peer.outbox.sendControl({ kind: 'announce', digest: this.peers.digest, members: this.untold(peer) });
  }

  private untold(peer: Peer): readonly MemberRecord[] {
    const members = this.membership.recordsSince(this.told.get(peer) ?? 0);
    this.told.set(peer, this.membership.changeCount());
    return members;
  }

  onAnnounce(peer: Peer, { digest, members }: Announce): void {
    this.peers.announced(peer, digest);
    this.due.set(peer, digest);
    this.membership.merge(members);
  }

  /** At the end of the turn, so that what was merged in it is told with the acknowledgement. */
  acknowledge(): void {
    for (const [peer, digest] of this.due) {
      peer.outbox.sendControl({ kind: 'announceAck', digest, members: this.untold(peer) });
    }
    this.due.clear();
  }

  onAnnounceAck(peer: Peer, { digest, members }: AnnounceAck): void {
    this.membership.merge(members);
    this.peers.acked(peer, digest);
    if (this.peers.isViewAcked()) this.settled();
  }

  onSync(peer: Peer, { digest }: Sync): void {
    this.peers.synced(peer, digest);
  }
}
