/** When a session or a member comes or goes, each part of the node is told here, in the right order. */

import type { MemberRecord } from '../frames/index.js';
import type { History } from '../history/history.js';
import type { KeyReplicas } from '../idempotency/key-replicas.js';
import type { JoinGate } from '../membership/join-gate.js';
import type { Membership } from '../membership/membership.js';
import type { Tuning } from '../mesh-options.js';
import type { Canaries } from '../peers/canary.js';
import type { Dialer } from '../peers/dialer.js';
import type { LostInstances } from '../peers/lost-instances.js';
import { Outbox, type OutboxLimits } from '../peers/outbox.js';
import { Peer } from '../peers/peer.js';
import type { PeerTable } from '../peers/peer-table.js';
import { type RelayedLinks, viaAddress } from '../peers/relay.js';
import type { PeerRpc } from '../peers/rpc.js';
import type { SessionManager } from '../peers/session-manager.js';
import type { ViewChange } from '../peers/view.js';
import type { ViewAnnouncer } from '../peers/view-announcer.js';
import type { DialEnd, LinkEnd, Ports } from '../ports.js';
import type { Presence } from '../presence/presence.js';
import type { Directory } from '../routing/directory.js';
import type { Interests } from '../routing/interest.js';
import type { LeaseGrants } from '../routing/lease-grants.js';
import type { Lookups } from '../routing/lookup.js';
import type { FlushScheduler } from './flush-scheduler.js';

export interface NeighbourParts {
  readonly membership: Membership;
  readonly peers: PeerTable;
  readonly absences: LostInstances;
  readonly sessions: SessionManager;
  readonly dialer: Dialer;
  readonly gate: JoinGate;
  readonly announcer: ViewAnnouncer;
  readonly interests: Interests;
  readonly directory: Directory;
  readonly leases: LeaseGrants;
  readonly lookups: Lookups;
  readonly keyReplicas: Pick<KeyReplicas, 'rebalance'>;
  readonly asks: PeerRpc;
  readonly canaries: Canaries;
  readonly relays: RelayedLinks;
  readonly turn: FlushScheduler;
  readonly history: History | null;
  readonly presence: Presence | null;
}

type NeighbourLimits = OutboxLimits &
  Pick<Tuning, 'redialMinMs' | 'resumeMs' | 'stalledMs' | 'leaveStepMs' | 'relayAfterMs' | 'announcementsPerSecond'>;

export class PeerLifecycle {
  private announcing = false;
  private announcedAt = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly parts: NeighbourParts,
    private readonly ports: Pick<Ports, 'clock' | 'random' | 'links' | 'log'>,
    private readonly limits: NeighbourLimits,
    /** Messages from that peer may have been missed, on that channel or on any. */
    private readonly gap: (channel: string | null, peer: Peer, why: string) => void,
  ) {}

  /** The Peer of that process; what belonged to an earlier process of its name is over. */
  adopt(record: MemberRecord): Peer {
    const known = this.parts.peers.find(record.nodeId);
    if (known?.is(record)) {
      this.parts.peers.renew(known, record);
      return known;
    }
    const { random, links } = this.ports;
    const wake = (): void => this.parts.turn.wake(peer);
    const outbox = new Outbox(record.nodeId, random.uint32() || 1, this.limits, links, wake);
    const peer: Peer = new Peer(record, outbox, this.ports.clock.now());
    this.parts.peers.add(peer);
    return peer;
  }

  viewChanged({ view, gone, returned }: ViewChange): void {
    const { peers, gate, absences, interests, leases, lookups, turn } = this.parts;
    const before = new Map(gone.map(({ member }) => [member, peers.find(member.nodeId)]));
    for (const record of view.members) if (record.nodeId !== peers.selfId) this.adopt(record);
    peers.installView(view, returned);
    // Only now: a publish that waits for them decides at once, and must do so in the new view.
    for (const { member, how } of gone) {
      // Who left had stopped publishing before: nothing of it was owed to a node that was not ready by then.
      if (how !== 'left' || gate.open) absences.ended(member);
      // Its successor was faster than the news of its end.
      const successor = peers.find(member.nodeId);
      if (successor?.session && successor.record.boot !== member.boot) this.gapOfEarlier(successor);
      const peer = before.get(member);
      if (peer === undefined || peer.inView || peer.record.boot !== member.boot) continue;
      if (how === 'left') this.ports.clock.after(this.limits.leaveStepMs, () => this.part(peer));
      else this.bury(peer);
    }
    for (const peer of peers.inView) if (peer.session === null) this.callAgain(peer);
    interests.viewChanged();
    leases.viewChanged();
    lookups.viewChanged();
    this.parts.history?.viewChanged();
    this.parts.presence?.viewChanged();
    this.parts.keyReplicas.rebalance();
    turn.checkSoon();
    this.announceSoon();
  }

  /** The members are to acknowledge this view anew, as if it were another one. */
  askAgain(): void {
    this.parts.peers.forgetAcks();
    this.announceSoon();
  }

  /** At once, or when the last announcement is long enough ago for so many members. */
  private announceSoon(): void {
    if (this.announcing) return;
    const { peers, announcer, interests } = this.parts;
    const pause = (peers.inView.length / this.limits.announcementsPerSecond) * 1000;
    const announce = (): void => {
      this.announcing = false;
      this.announcedAt = this.ports.clock.now();
      announcer.announceAll();
      interests.registerAll();
    };
    const wait = this.announcedAt + pause - this.ports.clock.now();
    if (wait <= 0) return announce();
    this.announcing = true;
    this.ports.clock.after(wait, announce);
  }

  sessionBegan(peer: Peer): void {
    const { membership, announcer, interests, canaries, turn } = this.parts;
    interests.tellPatterns(peer);
    this.parts.history?.sessionBegan(peer);
    this.parts.keyReplicas.rebalance();
    membership.linkRestored(peer.nodeId);
    announcer.sessionBegan(peer);
    if (peer.inView) interests.sessionBegan(peer);
    this.gapOfEarlier(peer);
    canaries.send(peer);
    turn.checkSoon();
    if (peer.session?.relayedBy) this.tellDetour(peer, peer.session.relayedBy);
  }

  /** All works, more slowly; but somebody has to mend that network, or a firewall. */
  private tellDetour({ nodeId: member, record: { address } }: Peer, through: string): void {
    const why = this.parts.dialer.failureAt(address) ?? 'the connection was lost';
    this.ports.log.warn('member is reachable only through a relay', { event: 'detour', member, address, through, why });
  }

  /** Linked with a process whose name another one had that was lost: that one's last messages cannot be asked for any more. */
  private gapOfEarlier(peer: Peer): void {
    if (!this.parts.absences.follows(peer.record) || !this.parts.gate.open) return;
    const why = 'the peer restarted without a graceful leave, and its previous process may have published messages';
    this.gap(null, peer, why);
  }

  sessionLost(peer: Peer, end: LinkEnd): void {
    const { membership, announcer, interests, directory, lookups, asks, canaries, turn, peers } = this.parts;
    announcer.sessionLost(peer);
    interests.sessionLost(peer);
    directory.sessionLost(peer);
    lookups.sessionLost(peer);
    asks.sessionLost(peer);
    this.parts.history?.sessionLost(peer);
    this.parts.presence?.sessionLost(peer);
    canaries.sessionLost(peer);
    turn.checkSoon();
    this.parts.relays.sessionLost(peer);
    // In the turn in which it became a member it is not in the view yet, but will be as this very Peer.
    if (!peer.inView && membership.memberByBoot(peer.record.boot) === undefined) return peers.remove(peer);
    membership.linkLost(peer.nodeId, end);
    this.callAgain(peer);
    const { latestSession } = peer;
    this.ports.clock.after(this.limits.resumeMs, () => this.giveUpResume(peer, latestSession));
  }

  dialEnded(address: string, end: DialEnd, why: string): void {
    const { gate, dialer, peers, membership, turn } = this.parts;
    gate.dialEnded(address, end, why);
    dialer.ended(address, end === 'open' || end === 'self', why || end);
    const member = peers.inView.find((peer) => peer.record.address === address && peer.session === null);
    if (member !== undefined && (end === 'refused' || end === 'unreachable' || end === 'reset')) {
      membership.linkLost(member.nodeId, end);
    }
    turn.checkSoon();
  }

  /** A name stands for these addresses as well now: each is tried at once, and from then on as `strays` are. */
  seedsFound(addresses: readonly string[]): void {
    const { dialer, peers, turn } = this.parts;
    const members = new Set(peers.inView.map(({ record }) => record.address));
    for (const address of addresses) if (!members.has(address)) dialer.tryOnce(address);
    turn.checkSoon();
  }

  /** The lower node id dials at once, the higher one a little later in case the other did not notice. */
  private callAgain(peer: Peer): void {
    const { peers, dialer } = this.parts;
    dialer.want(peer.record.address, peers.selfId < peer.nodeId ? 0 : this.limits.redialMinMs);
  }

  /** Members that could not be reached for a while are reached through somebody else; the lower node id sees to it (rule 15). */
  relayAround(): void {
    const { dialer, peers, sessions } = this.parts;
    // A detour is for as long as there is no direct way.
    for (const { session, record } of peers.inView) {
      if (session !== null && session.relayedBy !== null) dialer.want(record.address);
    }
    const limit = this.ports.clock.now() - this.limits.relayAfterMs;
    const thirds = peers.inView.filter((peer) => peer.session !== null && peer.session.relayedBy === null);
    if (thirds.length === 0) return;
    for (const peer of peers.inView) {
      if (peer.session !== null || peer.sessionLostAt > limit || peers.selfId > peer.nodeId) continue;
      peers.sessionSought(peer, this.ports.clock.now());
      const third = thirds[Math.floor(this.ports.random.fraction() * thirds.length)];
      sessions.dial(viaAddress(third.nodeId, peer.nodeId));
    }
  }

  /** There was none since the one with that number. */
  private giveUpResume(peer: Peer, lost: number): void {
    if (peer.session !== null || peer.latestSession !== lost) return;
    this.parts.peers.resumeEnds(peer);
    peer.outbox.giveUp();
  }

  /** Death closes the session (rule 11); what waited for that process is given up. */
  private bury(peer: Peer): void {
    const { peers, sessions } = this.parts;
    sessions.close(peer, 'declared dead', 'ended');
    peer.outbox.giveUp();
    peers.remove(peer);
  }

  /** Somebody who left has had time to close its link itself. */
  private part(peer: Peer): void {
    if (peer.inView) return;
    this.parts.sessions.close(peer, 'left', 'ended');
    this.parts.peers.remove(peer);
  }

  /**
   * Lanes that take nothing any more end their session, and so does what cannot be refused when it piles up (rule 14). Who did not get
   * something hears of it also where nothing else is to be sent.
   */
  lookAfterLanes(): void {
    const limit = this.ports.clock.now() - this.limits.stalledMs;
    for (const peer of this.parts.peers.all()) {
      if (peer.session !== null) peer.outbox.reportDrops();
      const since = peer.outbox.stalledSince ?? Number.POSITIVE_INFINITY;
      if (since > limit && peer.outbox.waiting <= this.limits.queueFrames) continue;
      this.parts.sessions.close(peer, 'the peer stopped reading', 'unreachable');
    }
  }
}
