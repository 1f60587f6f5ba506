/** Notifies the components, in the required order, when sessions and members are added or removed. */

import type { MemberRecord } from '../frames/index.js';
import type { History } from '../history/history.js';
import type { InitialCopy } from '../idempotency/initial-copy.js';
import type { KeyReplicas } from '../idempotency/key-replicas.js';
import type { JoinGate } from '../membership/join-gate.js';
import type { Membership } from '../membership/membership.js';
import type { Tuning } from '../mesh-options.js';
import type { Canaries } from '../peers/canary.js';
import type { Dialer } from '../peers/dialer.js';
import type { LostInstances } from '../peers/lost-instances.js';
import { Peer } from '../peers/peer.js';
import type { PeerTable } from '../peers/peer-table.js';
import { type RelayedLinks, viaAddress } from '../peers/relay.js';
import type { PeerRpc } from '../peers/rpc.js';
import { SendQueue, type SendQueueLimits } from '../peers/send-queue.js';
import type { SessionManager } from '../peers/session-manager.js';
import type { ViewChange } from '../peers/view.js';
import type { ViewAnnouncer } from '../peers/view-announcer.js';
import type { DialEnd, LinkEnd, Ports } from '../ports.js';
import type { Presence } from '../presence/presence.js';
import type { Directory } from '../routing/directory.js';
import type { Interests } from '../routing/interest.js';
import type { LeaseGrants } from '../routing/lease-grants.js';
import type { Lookups } from '../routing/lookup.js';
import type { LossReports } from '../routing/loss-reports.js';
import type { FlushScheduler } from './flush-scheduler.js';

export interface PeerLifecycleDeps {
  readonly membership: Membership;
  readonly peers: PeerTable;
  readonly lostInstances: LostInstances;
  readonly sessions: SessionManager;
  readonly dialer: Dialer;
  readonly gate: JoinGate;
  readonly announcer: ViewAnnouncer;
  readonly interests: Interests;
  readonly directory: Directory;
  readonly leases: LeaseGrants;
  readonly lookups: Lookups;
  readonly lossReports: LossReports;
  readonly keyReplicas: Pick<KeyReplicas, 'rebalance'>;
  readonly initialKeyCopy: Pick<InitialCopy, 'viewChanged'>;
  readonly rpc: PeerRpc;
  readonly canaries: Canaries;
  readonly relays: RelayedLinks;
  readonly flusher: FlushScheduler;
  readonly history: History | null;
  readonly presence: Presence | null;
}

interface RestartGaps {
  /** Reports that the last messages of the peer's previous process may have been lost. */
  restarted(peer: Peer, why: string): void;
  /** Notifies pattern clients that a node which may have led channels has restarted before it was declared dead. */
  leaderReplaced(): void;
}

type PeerLifecycleLimits = SendQueueLimits &
  Pick<Tuning, 'redialMinMs' | 'resumeMs' | 'stalledMs' | 'leaveStepMs' | 'relayAfterMs' | 'announcementsPerSecond'>;

/** The longest time for which a round of announcements delays the next one while it waits for acknowledgements. */
const MAX_ROUND_MS = 1000;
/**
 * The node with the higher ID dials a new member after this many times `redialMinMs`. A process that has just started
 * is slow to complete its first handshakes, and a second link would be wasted.
 */
const NEW_MEMBER_DIAL_DELAY = 5;
/**
 * A new member whose first dial has not failed is relayed only after this many times `relayAfterMs`. The dial may be
 * queued or slow because a node is busy, and a relay would add to the load.
 */
const UNTRIED_RELAY_DELAY = 3;

export class PeerLifecycle {
  private announcing = false;
  private announcedAt = Number.NEGATIVE_INFINITY;
  /** The members that have left. Their links stay open for their last frames. */
  private readonly departed = new WeakSet<Peer>();

  constructor(
    private readonly parts: PeerLifecycleDeps,
    private readonly ports: Pick<Ports, 'clock' | 'random' | 'links' | 'log'>,
    private readonly limits: PeerLifecycleLimits,
    private readonly gaps: RestartGaps,
  ) {}

  /**
   * Returns the Peer object for the process that `record` describes. It replaces the Peer of any earlier process with
   * the same node ID.
   */
  adopt(record: MemberRecord): Peer {
    const known = this.parts.peers.find(record.nodeId);
    if (known?.is(record)) {
      this.parts.peers.renew(known, record);
      return known;
    }
    const { random, links } = this.ports;
    const wake = (): void => this.parts.flusher.wake(peer);
    const lost = (channel: string): void => this.parts.lossReports.dropped(peer, channel);
    const sendQueue = new SendQueue(record.nodeId, random.uint32() || 1, this.limits, links, wake, lost);
    const peer: Peer = new Peer(record, sendQueue, this.ports.clock.now());
    this.parts.peers.add(peer);
    return peer;
  }

  viewChanged({ before: lastView, view, gone, returned }: ViewChange): void {
    const { peers, gate, lostInstances, interests, leases, lookups, lossReports, flusher } = this.parts;
    const before = new Map(gone.map(({ member }) => [member, peers.find(member.nodeId)]));
    const recipients = peers.inView;
    const newcomers = [...peers.all()].filter((peer) => !peer.inView && !this.departed.has(peer));
    for (const record of view.members) if (record.nodeId !== peers.selfId) this.adopt(record);
    this.parts.initialKeyCopy.viewChanged(lastView, view);
    peers.installView(view, returned);
    for (const peer of recipients) if (!peer.inView) lossReports.removed(peer);
    // Install the view first, because publishes that wait for a removed member are routed immediately and must use the
    // new view.
    for (const { member, how } of gone) {
      // A member that left had already stopped publishing, so a node that was not yet ready missed nothing.
      if (how !== 'left' || gate.open) lostInstances.ended(member);
      if (gate.open && !lastView.gateways.has(member.nodeId)) this.checkHandover(member, how);
      // The member's new process connected before the old one's removal was known.
      const successor = peers.find(member.nodeId);
      if (successor?.session && successor.record.boot !== member.boot) this.raiseGapIfReplaced(successor);
      const peer = before.get(member);
      if (peer === undefined || peer.inView || peer.record.boot !== member.boot) continue;
      if (how === 'left') this.removeLeftLater(peer);
      else this.removeDead(peer);
    }
    // Another process's record can replace a connected peer before it enters a view, in which case `gone` omits it.
    for (const peer of newcomers) if (peers.find(peer.nodeId) !== peer) this.removeDead(peer);
    for (const peer of peers.inView) if (peer.session === null) this.redial(peer);
    interests.viewChanged();
    leases.viewChanged();
    lookups.viewChanged();
    this.parts.history?.viewChanged();
    this.parts.presence?.viewChanged();
    this.parts.keyReplicas.rebalance();
    lossReports.send();
    flusher.checkSoon();
    this.announceSoon();
  }

  /**
   * Reports the loss of a leader if a member has left the view without confirming its handover. For a member that was replaced,
   * backends get the gap when its successor connects.
   */
  private checkHandover(member: MemberRecord, how: ViewChange['gone'][number]['how']): void {
    const check = (): void => {
      if (this.parts.lostInstances.hasSaidGoodbye(member)) return;
      this.parts.history?.leaderLost({ wasLeaving: how === 'left' || member.role === 'leaving' });
    };
    // A replaced record does not prove a restart, because a running process also replaces its record when it starts a new
    // generation.
    const hasRestarted = how === 'replaced' && !this.parts.peers.find(member.nodeId)?.is(member);
    if (hasRestarted && !this.parts.lostInstances.hasSaidGoodbye(member)) this.gaps.leaderReplaced();
    else if (how === 'dead') check();
    // Gossip can overtake the goodbye.
    else if (how === 'left' && !this.parts.lostInstances.hasSaidGoodbye(member))
      this.ports.clock.after(this.limits.leaveStepMs, check);
  }

  /** Makes all members acknowledge the current view again. */
  reannounceView(): void {
    this.parts.peers.forgetAcks();
    this.announceSoon();
  }

  /**
   * Announces the view after a pause that grows with the number of members, and once half of them have acknowledged the
   * previous round. A slow cluster therefore handles a burst of changes in fewer rounds.
   */
  private announceSoon(): void {
    if (this.announcing) return;
    this.announcing = true;
    const pause = (this.parts.peers.inView.length / this.limits.announcementsPerSecond) * 1000;
    const wait = this.announcedAt + pause - this.ports.clock.now();
    if (wait <= 0) this.announceWhenAnswered();
    else this.ports.clock.after(wait, () => this.announceWhenAnswered());
  }

  private announceWhenAnswered(): void {
    const { announcer } = this.parts;
    const { clock } = this.ports;
    if (announcer.isAnswered) return this.announce();
    const cancel = clock.after(Math.max(0, this.announcedAt + MAX_ROUND_MS - clock.now()), () => this.announce());
    announcer.whenAnswered(() => {
      cancel();
      // The acknowledgement may carry records, which change the view at the end of the iteration.
      clock.defer(() => this.announce());
    });
  }

  private announce(): void {
    this.announcing = false;
    this.announcedAt = this.ports.clock.now();
    this.parts.announcer.announceAll();
    this.parts.interests.registerAll();
  }

  sessionBegan(peer: Peer, sentChangeCount: number): void {
    const { membership, announcer, interests, canaries, flusher } = this.parts;
    interests.registerPatterns(peer);
    this.parts.history?.sessionBegan(peer);
    this.parts.keyReplicas.rebalance();
    membership.linkRestored(peer.nodeId);
    announcer.sessionBegan(peer, sentChangeCount);
    if (peer.inView) interests.sessionBegan(peer);
    this.raiseGapIfReplaced(peer);
    this.parts.lossReports.send([peer]);
    canaries.send(peer);
    flusher.checkSoon();
    if (peer.session?.relayedBy) this.logRelayed(peer, peer.session.relayedBy);
  }

  /**
   * Logs a warning about a relayed session, which is slower than a direct one and indicates a network or firewall
   * fault.
   */
  private logRelayed({ nodeId: member, record: { address } }: Peer, through: string): void {
    const why = this.parts.dialer.failureAt(address) ?? 'the connection was lost';
    this.ports.log.warn(
      `cannot connect to ${member} directly at ${address}, so its traffic is relayed through ${through}; check the route and firewalls`,
      { event: 'detour', member, address, through, why },
    );
  }

  /** Reports a gap if the peer replaces a lost process, whose last messages can no longer be requested. */
  private raiseGapIfReplaced(peer: Peer): void {
    if (!this.parts.lostInstances.follows(peer.record) || !this.parts.gate.open) return;
    const why = 'another node restarted without a graceful shutdown, so its last messages may not have arrived';
    this.gaps.restarted(peer, why);
  }

  sessionLost(peer: Peer, end: LinkEnd): void {
    const { membership, announcer, interests, directory, lookups, rpc, canaries, flusher, peers } = this.parts;
    announcer.sessionLost(peer);
    interests.sessionLost(peer);
    directory.sessionLost(peer);
    lookups.sessionLost(peer);
    rpc.sessionLost(peer);
    this.parts.history?.sessionLost(peer);
    this.parts.presence?.sessionLost(peer);
    this.parts.lossReports.sessionLost(peer, canaries.lastEcho(peer));
    canaries.sessionLost(peer);
    flusher.checkSoon();
    this.parts.relays.sessionLost(peer);
    // A peer that became a member in this iteration is not in the view yet, but will enter it as this Peer object.
    if (!peer.inView && membership.memberByBoot(peer.record.boot) === undefined) return peers.remove(peer);
    membership.linkLost(peer.nodeId, end);
    this.redial(peer);
    const { latestSession } = peer;
    this.ports.clock.after(this.limits.resumeMs, () => this.expireResume(peer, latestSession));
  }

  dialEnded(address: string, end: DialEnd, why: string): void {
    const { gate, dialer, peers, membership, flusher } = this.parts;
    gate.dialEnded(address, end, why);
    dialer.ended(address, end === 'open' || end === 'self', why || end);
    const member = peers.inView.find((peer) => peer.record.address === address && peer.session === null);
    if (member !== undefined && (end === 'refused' || end === 'unreachable' || end === 'reset')) {
      membership.linkLost(member.nodeId, end);
    }
    flusher.checkSoon();
  }

  /** Dials newly resolved seed addresses immediately. From then on they are reconnect candidates. */
  seedsFound(addresses: readonly string[]): void {
    const { dialer, peers, flusher } = this.parts;
    const members = new Set(peers.inView.map(({ record }) => record.address));
    for (const address of addresses) if (!members.has(address)) dialer.tryOnce(address);
    flusher.checkSoon();
  }

  /**
   * Redials a peer. The node with the lower ID dials immediately. The other dials after a delay, in case the first did
   * not notice the disconnect.
   */
  private redial(peer: Peer): void {
    const { peers, dialer } = this.parts;
    const delayMs = peers.selfId < peer.nodeId ? 0 : this.limits.redialMinMs;
    if (peer.latestSession === 0) dialer.wantNew(peer.record.address, NEW_MEMBER_DIAL_DELAY * delayMs);
    else dialer.want(peer.record.address, delayMs);
  }

  /**
   * Relays through a third node to members that have been unreachable for `relayAfterMs`. The node with the lower ID
   * starts the relay (rule 15).
   */
  relayAround(): void {
    const { dialer, peers, sessions } = this.parts;
    // Keep dialing relayed members, to restore the direct link.
    for (const { session, record } of peers.inView) {
      if (session !== null && session.relayedBy !== null) dialer.want(record.address);
    }
    const limit = this.ports.clock.now() - this.limits.relayAfterMs;
    const untriedLimit = this.ports.clock.now() - UNTRIED_RELAY_DELAY * this.limits.relayAfterMs;
    const relayCandidates = peers.inView.filter((peer) => peer.session !== null && peer.session.relayedBy === null);
    if (relayCandidates.length === 0) return;
    for (const peer of peers.inView) {
      if (peer.session !== null || peer.sessionLostAt > limit || peers.selfId > peer.nodeId) continue;
      const isUntried = peer.latestSession === 0 && dialer.failureAt(peer.record.address) === null;
      if (isUntried && peer.sessionLostAt > untriedLimit) continue;
      peers.sessionSought(peer, this.ports.clock.now());
      const third = relayCandidates[Math.floor(this.ports.random.fraction() * relayCandidates.length)];
      sessions.dial(viaAddress(third.nodeId, peer.nodeId));
    }
  }

  /** Drops the peer's queued messages if no session has opened since session number `lost`. */
  private expireResume(peer: Peer, lost: number): void {
    if (peer.session !== null || peer.latestSession !== lost) return;
    this.parts.peers.resumeEnds(peer);
    peer.sendQueue.giveUp();
  }

  /** Closes a dead member's session and drops its queued messages (rule 11). */
  private removeDead(peer: Peer): void {
    const { peers, sessions } = this.parts;
    sessions.close(peer, 'declared dead', 'ended');
    peer.sendQueue.giveUp();
    peers.remove(peer);
  }

  /** Removes a member that left, after it has had time to close its link. */
  private removeLeftLater(peer: Peer): void {
    this.departed.add(peer);
    this.ports.clock.after(this.limits.leaveStepMs, () => {
      if (peer.inView) return;
      this.parts.sessions.close(peer, 'left', 'ended');
      this.parts.peers.remove(peer);
    });
  }

  /**
   * Closes sessions whose lanes are stalled or have too many undroppable frames queued (rule 14). Also reports dropped
   * messages to peers that have no other traffic.
   */
  checkLanes(): void {
    const limit = this.ports.clock.now() - this.limits.stalledMs;
    for (const peer of this.parts.peers.all()) {
      if (peer.session !== null) peer.sendQueue.reportDrops();
      const since = peer.sendQueue.stalledSince ?? Number.POSITIVE_INFINITY;
      if (since > limit && peer.sendQueue.waiting <= this.limits.queueFrames) continue;
      this.parts.sessions.close(peer, 'the peer stopped reading', 'unreachable');
    }
    this.parts.lossReports.send();
  }
}
