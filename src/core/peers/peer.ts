/**
 * Our side of one other node: its session, what its announcements said, and the two queues. Everybody reads it; only
 * peer-table.ts writes on it, because what follows from all peers together is computed there.
 */
import type { Identity, MemberRecord } from '../frames/index.js';
import type { LinkId } from '../ports.js';
import { Inbox } from './inbox.js';
import type { Outbox } from './outbox.js';

/** An open session: HELLO and ACCEPT were exchanged on this link. */
export interface Session {
  readonly link: LinkId;
  /** The node that relays it (rule 15). */
  readonly relayedBy: string | null;
  /** The other side had passed its join gate when the session began. */
  readonly peerReady: boolean;
  /** And so had this one: two meshes met, or two halves of one (rule 12). */
  readonly bothReady: boolean;
}

/** What is to be done for a peer at the end of the turn; only flush-scheduler.ts writes it. */
export interface PendingFlush {
  /** It waits in the list of peers with something to flush. */
  awake: boolean;
  /** Counts are owed to it; they leave one turn later. */
  counts: boolean;
  /** It said goodbye, and gets its answer (rule 18). */
  goodbye: boolean;
}

export class Peer {
  /** In the present view. A member that just left is not, while its session may still be open. */
  readonly inView: boolean = false;
  readonly session: Session | null = null;
  /** Number of the latest session (frames/index.ts Hello.session), open or lost: only later ones may begin. */
  readonly latestSession: number = 0;
  /**
   * Since it came into the view there was a session with this process, and it was ready or an owner: before that it cannot be
   * ready (rule 12), so nothing is owed to it.
   */
  readonly wasSeenReady: boolean = false;
  /** A session that was lost may still come back and be sent what waits (rule 16). */
  readonly resumable: boolean = false;
  /** The protocol features that both sides listed for the latest session, or null before the first session. */
  readonly features: ReadonlySet<string> | null = null;

  /** Digest that it announced, that it sent SYNC for, and that it acknowledged of ours, all in this session; empty: none. */
  readonly announced: string = '';
  readonly synced: string = '';
  readonly acked: string = '';

  readonly inbox = new Inbox();
  readonly due: PendingFlush = { awake: false, counts: false, goodbye: false };

  constructor(
    readonly record: MemberRecord,
    readonly outbox: Outbox,
    /** Since when there is no session, ms; meaningless while there is one. */
    readonly sessionLostAt: number,
  ) {}

  get nodeId(): string {
    return this.record.nodeId;
  }
  /** A publish may have to go there: who was not met as a ready one or an owner is not ready, so nobody there waits for one (rule 12). */
  get isRoutable(): boolean {
    return this.inView && this.wasSeenReady;
  }
  /** It was never anything but joining: it is not ready, and holds nothing. */
  get isJoining(): boolean {
    return this.session !== null && !this.wasSeenReady;
  }
  /** Returns true if this peer may be sent what belongs to `feature` (features.ts). */
  supports(feature: string): boolean {
    return this.features?.has(feature) ?? false;
  }
  /** The process that `outbox` and `inbox` belong to. */
  is(identity: Identity): boolean {
    return this.record.boot === identity.boot;
  }
}
