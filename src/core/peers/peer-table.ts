/**
 * The other nodes: who is in the present view, which sessions are open, what each announced, and what follows from all of it
 * for routing: whether this node is settled (rule 3), and which members have to be sent to because nothing proves otherwise
 * (rules 6 and 7). The only file that writes on a Peer.
 */
import type { MemberRecord } from '../frames/index.js';
import type { LinkId } from '../ports.js';
import type { Peer, Session } from './peer.js';
import type { View } from './view.js';

type Writable<T> = { -readonly [K in keyof T]: T[K] };

const NOBODY: ReadonlySet<string> = new Set();

export class PeerTable {
  /** Members of the view but this node, by nodeId; some may have no session. */
  inView: readonly Peer[] = [];
  private readonly byId = new Map<string, Peer>();
  private readonly byLink = new Map<LinkId, Peer>();
  private unsyncedNow: readonly Peer[] | null = null;
  private mismatchedNow: readonly Peer[] | null = null;
  private settledNow: boolean | null = null;
  private wholeNow: boolean | null = null;
  /** Grows with everything that `settled`, `unsynced`, `mismatched` and the channels' owners follow from. */
  changes = 0;

  constructor(
    readonly selfId: string,
    public view: View,
  ) {
    this.installView(view);
  }

  get digest(): string {
    return this.view.digest;
  }
  all(): IterableIterator<Peer> {
    return this.byId.values();
  }
  find(nodeId: string): Peer | undefined {
    return this.byId.get(nodeId);
  }
  ofLink(link: LinkId): Peer | undefined {
    return this.byLink.get(link);
  }

  // ── members ──

  /** A process that was not known. What belonged to an earlier one of its name is over. */
  add(peer: Peer): void {
    const before = this.byId.get(peer.nodeId);
    if (before !== undefined) this.exclude(before);
    this.byId.set(peer.nodeId, peer);
  }
  /** A newer record of the same process. */
  renew(peer: Writable<Peer>, record: MemberRecord): void {
    peer.record = record;
  }
  /** It is dead: from now on it is in no view, although its session may still be open. */
  exclude(peer: Writable<Peer>): void {
    peer.inView = false;
  }
  remove(peer: Peer): void {
    if (this.byId.get(peer.nodeId) === peer) this.byId.delete(peer.nodeId);
  }

  /**
   * Takes over a new view whose members all have a Peer already. `returned`: names of those that were held for dead and are
   * not. Their clients stayed with them, so they count as met although there was no session since.
   */
  installView(view: View, returned: ReadonlySet<string> = NOBODY): void {
    this.view = view;
    for (const peer of this.byId.values()) writable(peer).inView = false;
    this.inView = view.members
      .filter((member) => member.nodeId !== this.selfId)
      .map((member) => this.byId.get(member.nodeId)!);
    for (const peer of this.inView) {
      writable(peer).inView = true;
      if (returned.has(peer.nodeId) || (peer.session !== null && isOwner(peer))) writable(peer).wasSeenReady = true;
    }
    this.touch();
  }

  // ── sessions ──

  /** `number`: as in frames/index.ts Hello.session. */
  sessionBegins(peer: Writable<Peer>, session: Session, number: number, features: readonly string[] = []): void {
    peer.features = new Set(features);
    peer.session = session;
    peer.latestSession = number;
    if (session.peerReady || isOwner(peer)) peer.wasSeenReady = true;
    peer.resumable = true;
    this.byLink.set(session.link, peer);
    this.touch();
  }
  /** Everything learned through the session goes with it. */
  sessionLost(peer: Writable<Peer>, now: number): void {
    this.byLink.delete(peer.session!.link);
    peer.session = null;
    peer.sessionLostAt = now;
    peer.announced = '';
    peer.synced = '';
    peer.acked = '';
    this.touch();
  }
  /** Another way to it is tried: the time without a session is counted anew. */
  sessionSought(peer: Writable<Peer>, now: number): void {
    peer.sessionLostAt = now;
  }
  /** The session has not come back in time. */
  resumeEnds(peer: Writable<Peer>): void {
    peer.resumable = false;
  }

  // ── announcements ──

  /** It is in that view now. What it registered before is no proof for this one. */
  announced(peer: Writable<Peer>, digest: string): void {
    peer.announced = digest;
    peer.synced = '';
    this.touch();
  }
  /** It has registered all that it wants of the owners in that view. */
  synced(peer: Writable<Peer>, digest: string): void {
    if (peer.announced !== digest) return;
    peer.synced = digest;
    this.touch();
  }
  acked(peer: Writable<Peer>, digest: string): void {
    peer.acked = digest;
    this.touch();
  }
  /** The members are to acknowledge the present view anew, as if it were another one. */
  forgetAcks(): void {
    for (const peer of this.inView) writable(peer).acked = '';
    this.touch();
  }

  // ── what follows ──

  private touch(): void {
    this.changes++;
    this.unsyncedNow = null;
    this.mismatchedNow = null;
    this.settledNow = null;
    this.wholeNow = null;
  }

  /** Every member of this view acknowledged it (rule 3). */
  isViewAcked(): boolean {
    this.settledNow ??= this.inView.every((peer) => peer.acked === this.view.digest);
    return this.settledNow;
  }

  /** Every member acknowledged this view and has its sync mark, but for those that are joining. */
  isViewSynced(): boolean {
    const { digest } = this;
    this.wholeNow ??= this.inView.every((peer) => peer.isJoining || (peer.acked === digest && peer.synced === digest));
    return this.wholeNow;
  }

  /** Returns the members that are known not to support `feature`. A member that has never had a session is not included. */
  lacking(feature: string): Peer[] {
    return this.inView.filter((peer) => peer.features !== null && !peer.supports(feature));
  }

  /** Members whose sync mark is not this view: they may have interest that this node's directory lacks (rule 6). */
  unsynced(): readonly Peer[] {
    this.unsyncedNow ??= this.inView.filter((peer) => peer.synced !== this.view.digest);
    return this.unsyncedNow;
  }

  /** Members that announced another view, or none: other nodes may own their interest (rule 7). */
  mismatched(): readonly Peer[] {
    this.mismatchedNow ??= this.inView.filter((peer) => peer.announced !== this.view.digest);
    return this.mismatchedNow;
  }
}

/** Who joins becomes one before it is ready, and is not ready before this node knows that (rule 12). */
function isOwner({ record }: Peer): boolean {
  return record.role === 'full';
}

function writable(peer: Peer): Writable<Peer> {
  return peer;
}
