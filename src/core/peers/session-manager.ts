/**
 * Opening sessions: HELLO, ACCEPT and REJECT on a fresh link, and which of two links to one node is the session
 * (docs/routing.md "Links", rules 11 and 12). Whom to dial and when is dialer.ts.
 */
import { recordDrop } from '../drop-reasons.js';
import type { Accept, DataFrame, Frame, Hello, Identity, MemberRecord, Reject } from '../frames/index.js';
import { isLive, sameIdentity } from '../membership/member.js';
import type { Membership } from '../membership/membership.js';
import type { Cancel, DialEnd, Lane, LinkEnd, LinkId, Ports } from '../ports.js';
import type { Peer } from './peer.js';
import type { PeerTable } from './peer-table.js';

/** Range of the peer protocol that this node speaks. */
const PROTOCOL = { min: 4, max: 4 };
/** Data frames that may arrive before ACCEPT, which travels on the other lane; beyond it the link is closed. */
const EARLY_FRAMES = 100_000;

/** What a session does for the rest of the node. */
export interface SessionEvents {
  /** This node passed its join gate. */
  isReady(): boolean;
  /** This node said goodbye to all: no session begins any more (rule 18). */
  hasLeft(): boolean;
  /** The Peer of that process; what belonged to an earlier process of its name is over. */
  adopt(record: MemberRecord): Peer;
  began(peer: Peer): void;
  lost(peer: Peer, end: LinkEnd): void;
  /** Frames of an open session. */
  control(peer: Peer, frames: readonly Frame[]): void;
  data(peer: Peer, frames: readonly DataFrame[]): void;
  /** A dial came to an end without a session, or with one. */
  dialEnded(address: string, end: DialEnd, why: string): void;
  /** The node that a link runs through; null for a direct one (rule 15). */
  relayOf(link: LinkId): string | null;
}

export interface SessionSettings {
  /** A link whose handshake is not done by then is closed. */
  readonly handshakeMs: number;
  /** The protocol features that this node supports. */
  readonly features: readonly string[];
}

/** A link before it is a session. */
interface PendingHandshake {
  readonly link: LinkId;
  /** Address that this node dialed; null for an incoming link. */
  readonly dialed: string | null;
  /** Node id of the other side; empty until the link is open. */
  peer: string;
  /** As whom this node introduced itself in HELLO, and whether it was ready. */
  said: Identity;
  saidReady: boolean;
  /** Data frames that came before ACCEPT. */
  readonly early: DataFrame[];
  readonly timeout: Cancel;
}

export class SessionManager {
  private readonly openings = new Map<LinkId, PendingHandshake>();
  /** The highest number of a session that was proposed or fixed, as far as this process has seen (a Lamport clock). */
  private lastNumber = 0;
  private stopped = false;

  constructor(
    private readonly membership: Pick<Membership, 'self' | 'member' | 'records' | 'isTombstoned' | 'merge' | 'accused'>,
    private readonly peers: PeerTable,
    private readonly ports: Pick<Ports, 'links' | 'clock' | 'log' | 'meter'>,
    private readonly settings: SessionSettings,
    private readonly events: SessionEvents,
  ) {}

  dial(address: string): void {
    const link = this.ports.links.dial(address);
    this.openings.set(link, this.begin(link, address));
  }

  private begin(link: LinkId, dialed: string | null): PendingHandshake {
    const timeout = this.ports.clock.after(this.settings.handshakeMs, () => {
      this.openings.delete(link);
      this.ports.links.close(link, 'no handshake in time');
      if (dialed !== null) this.events.dialEnded(dialed, 'unreachable', 'no handshake in time');
    });
    return { link, dialed, peer: '', said: this.membership.self(), saidReady: false, early: [], timeout };
  }

  /** True while a dial to that address has not ended. */
  isDialing(address: string): boolean {
    for (const opening of this.openings.values()) if (opening.dialed === address) return true;
    return false;
  }

  opened(link: LinkId, dialed: string | null, peer: string): void {
    if (this.stopped) return this.ports.links.close(link, 'stopped');
    const opening = this.openings.get(link) ?? this.begin(link, dialed);
    opening.peer = peer;
    opening.said = this.membership.self();
    opening.saidReady = this.events.isReady();
    this.openings.set(link, opening);
    if (dialed === null) return;
    const known = this.peers.find(peer);
    // The other side has dialed in the meantime, or this is one more address of it.
    if (known?.session && known.session.relayedBy === null) return this.giveUp(opening, 'connected already', 'open');
    this.ports.links.send(link, 'control', [{ kind: 'hello', ...this.introduction(++this.lastNumber, known) }]);
  }

  received(link: LinkId, lane: Lane, frames: readonly Frame[]): void {
    const peer = this.peers.ofLink(link);
    if (peer !== undefined) return this.deliver(peer, lane, frames);
    const opening = this.openings.get(link);
    if (opening === undefined) return;
    if (lane === 'data') {
      if (opening.early.length + frames.length > EARLY_FRAMES)
        this.giveUp(opening, 'data before the handshake', 'rejected');
      else opening.early.push(...(frames as readonly DataFrame[]));
      return;
    }
    const [first, ...rest] = frames;
    if (first.kind === 'hello' && opening.dialed === null) this.onHello(opening, first);
    else if (first.kind === 'accept' && opening.dialed !== null) this.onAccept(opening, first);
    else if (first.kind === 'reject') this.onReject(opening, first);
    else this.giveUp(opening, `${first.kind} instead of a handshake`, 'rejected');
    if (rest.length > 0) this.received(link, lane, rest);
  }

  private deliver(peer: Peer, lane: Lane, frames: readonly Frame[]): void {
    if (lane === 'data') this.events.data(peer, frames as readonly DataFrame[]);
    else this.events.control(peer, frames);
  }

  closed(link: LinkId, end: LinkEnd, text: string): void {
    const peer = this.peers.ofLink(link);
    if (peer !== undefined) {
      this.ports.log.info('lost the session with a peer', { peer: peer.nodeId, end, text });
      return this.forget(peer, end);
    }
    const opening = this.openings.get(link);
    if (opening === undefined) return;
    this.drop(opening);
    if (opening.dialed !== null) this.events.dialEnded(opening.dialed, end, text);
  }

  /** Ends a session from this side. */
  close(peer: Peer, reason: string, end: LinkEnd): void {
    if (peer.session === null) return;
    this.ports.links.close(peer.session.link, reason);
    this.forget(peer, end);
  }

  stop(): void {
    this.stopped = true;
    for (const opening of [...this.openings.values()]) {
      this.drop(opening);
      this.ports.links.close(opening.link, 'stopped');
    }
    for (const peer of this.peers.all()) this.close(peer, 'stopped', 'ended');
  }

  private introduction(session: number, peer: Peer | undefined): Omit<Hello, 'kind'> {
    return {
      protocolMin: PROTOCOL.min,
      protocolMax: PROTOCOL.max,
      self: this.membership.self(),
      digest: this.peers.digest,
      members: this.membership.records(),
      session,
      lastEpoch: peer?.inbox.epoch ?? 0,
      lastReceived: peer?.inbox.last ?? 0,
      ready: this.events.isReady(),
      features: this.settings.features,
    };
  }

  private onHello(opening: PendingHandshake, hello: Hello): void {
    if (this.events.hasLeft()) return this.giveUp(opening, 'this node has left', 'rejected');
    const problem = this.judge(hello);
    if (problem !== null) {
      // What its side holds of this one may be the same: then this one has to refute it as well.
      if (problem.reason === 'accused') this.membership.merge(hello.members);
      // Two ready processes of one name do not stay: whoever is outranked learns it from here.
      if (problem.reason === 'name' && hello.ready) this.membership.merge([hello.self]);
      return this.reject(opening, problem.reason, problem.text, hello.self.nodeId);
    }
    this.lastNumber = Math.max(this.lastNumber, hello.session);
    if (this.isOvertaken(hello)) return this.reject(opening, 'duplicate', 'there was a newer session');
    const { nodeId } = hello.self;
    this.merge(hello);
    if (this.peers.selfId < nodeId && this.hasGreeted(nodeId)) {
      return this.reject(opening, 'redirect', 'this node, with the lower node id, has dialed as well');
    }
    if (!this.isMember(hello.self))
      return this.reject(opening, 'accused', 'another record of that node outranks this one', nodeId);
    const peer = this.events.adopt(hello.self);
    const number = this.nextNumber(nodeId < this.peers.selfId);
    this.ports.links.send(opening.link, 'control', [{ kind: 'accept', ...this.introduction(number, peer) }]);
    this.establish(peer, opening, { ...hello, session: number });
  }

  /** This node's own dial has come as far as HELLO there. */
  private hasGreeted(nodeId: string): boolean {
    for (const { dialed, peer } of this.openings.values()) if (dialed !== null && peer === nodeId) return true;
    return false;
  }

  /** Above all others, and different on both sides when each accepts the other's HELLO at the same time: both then keep the same one. */
  private nextNumber(lowerDialed: boolean): number {
    this.lastNumber++;
    if ((this.lastNumber % 2 === 1) !== lowerDialed) this.lastNumber++;
    return this.lastNumber;
  }

  private onAccept(opening: PendingHandshake, accept: Accept): void {
    if (this.events.hasLeft()) return this.giveUp(opening, 'this node has left', 'rejected');
    const problem = this.judge(accept);
    if (problem !== null) {
      this.reject(opening, problem.reason, problem.text, accept.self.nodeId);
      this.events.dialEnded(opening.dialed!, problem.reason === 'self' ? 'self' : 'rejected', problem.text);
      return;
    }
    this.lastNumber = Math.max(this.lastNumber, accept.session);
    // The other side took it for one that joins, and would not ask what it has published since (rule 12).
    if (opening.saidReady !== this.events.isReady())
      return this.giveUp(opening, 'this node became ready meanwhile', 'redirect');
    if (this.isOvertaken(accept)) return this.giveUp(opening, 'there was a newer session', 'redirect');
    this.merge(accept);
    if (!this.isMember(accept.self)) {
      this.reject(opening, 'accused', 'another record of that node outranks this one', accept.self.nodeId);
      this.events.dialEnded(opening.dialed!, 'rejected', 'another record of that node outranks this one');
      return;
    }
    this.establish(this.events.adopt(accept.self), opening, accept);
    this.events.dialEnded(opening.dialed!, 'open', '');
  }

  /** Why no session can be with who speaks; null when it can. */
  private judge({ self: other, ...speech }: Accept | Hello): { reason: Reject['reason']; text: string } | null {
    const self = this.membership.self();
    if (speech.protocolMax < PROTOCOL.min || speech.protocolMin > PROTOCOL.max) {
      const text = `this node speaks protocol ${PROTOCOL.min} to ${PROTOCOL.max}, the other ${speech.protocolMin} to ${speech.protocolMax}`;
      return { reason: 'protocol', text };
    }
    if (other.nodeId === self.nodeId) {
      if (other.boot === self.boot) return { reason: 'self', text: 'this is the node itself' };
      return { reason: 'name', text: `${other.address} and ${self.address} have the same node id ${self.nodeId}` };
    }
    if (this.membership.isTombstoned(other)) return { reason: 'accused', text: 'that process was declared dead' };
    const known = this.peers.find(other.nodeId);
    if (known?.session && !known.is(other)) {
      return {
        reason: 'name',
        text: `a process with node id ${other.nodeId} is connected from ${known.record.address}`,
      };
    }
    return null;
  }

  /**
   * A session with a higher number has begun already. Even when that one is lost by now, this speech and the frames behind
   * it are from before it: interest and messages that it has replaced.
   */
  private isOvertaken({ self, session }: Hello | Accept): boolean {
    const peer = this.peers.find(self.nodeId);
    return peer?.is(self) === true && session <= peer.latestSession;
  }

  merge({ self, members }: Hello | Accept): void {
    this.membership.merge([self, ...members]);
  }

  private isMember(record: MemberRecord): boolean {
    const known = this.membership.member(record.nodeId);
    return known !== undefined && isLive(known) && sameIdentity(known, record);
  }

  /**
   * `about`: the name whose record is the reason. That record is told in any case, so that its process knows above which generation
   * to go: `records` has neither the ends of members never met here nor old ones.
   */
  private reject(opening: PendingHandshake, reason: Reject['reason'], text: string, about?: string): void {
    const records = this.membership.records();
    const known = about === undefined ? undefined : this.membership.member(about);
    const members = known === undefined || records.includes(known) ? records : [...records, known];
    this.ports.links.send(opening.link, 'control', [{ kind: 'reject', reason, text, members }]);
    this.drop(opening);
    this.ports.links.close(opening.link, reason);
    if (reason === 'name' || reason === 'protocol') recordDrop(this.ports, 'peer_denied', { peer: about, why: text });
  }

  private onReject(opening: PendingHandshake, reject: Reject): void {
    const end = REJECTED[reject.reason];
    this.giveUp(opening, reject.reason, end, reject.text);
    this.rejected(reject, opening.said);
  }

  /** Also of an open session: its dialer found this node's record dead. `said`: whom that is about, so that several accusers raise one generation. */
  rejected(reject: Reject, said: Identity = this.membership.self()): void {
    if (reject.reason === 'name' || reject.reason === 'protocol')
      recordDrop(this.ports, 'peer_denied', { why: reject.text });
    // First what its side knows: where there was an earlier process of this name, this node goes far above it.
    this.membership.merge(reject.members);
    if (reject.reason === 'accused') this.membership.accused(said);
  }

  private giveUp(opening: PendingHandshake, reason: string, end: DialEnd, why = reason): void {
    this.drop(opening);
    this.ports.links.close(opening.link, reason);
    if (opening.dialed !== null) this.events.dialEnded(opening.dialed, end, why);
  }

  private drop(opening: PendingHandshake): void {
    opening.timeout();
    this.openings.delete(opening.link);
  }

  private establish(peer: Peer, opening: PendingHandshake, speech: Omit<Accept, 'kind'>): void {
    this.close(peer, 'replaced by a newer session', 'ended');
    this.drop(opening);
    const session = {
      link: opening.link,
      relayedBy: this.events.relayOf(opening.link),
      peerReady: speech.ready,
      bothReady: speech.ready && this.events.isReady(),
    };
    const features = this.settings.features.filter((feature) => speech.features.includes(feature));
    // Frames queued between two sessions were built for the features of the previous one. A session through an older relay has
    // fewer features, and that relay would close its link on a frame that it does not know.
    if ([...(peer.features ?? [])].some((feature) => !features.includes(feature))) peer.outbox.discardUnnumbered();
    this.peers.sessionBegins(peer, session, speech.session, features);
    peer.outbox.sessionBegins(speech.lastEpoch, speech.lastReceived);
    this.ports.log.info('opened a session with a peer', {
      peer: peer.nodeId,
      address: opening.dialed ?? peer.record.address,
    });
    this.events.began(peer);
    if (opening.early.length > 0) this.events.data(peer, opening.early);
  }

  /** What waited for it, and what it was to be told, is over. */
  private forget(peer: Peer, end: LinkEnd): void {
    this.peers.sessionLost(peer, this.ports.clock.now());
    peer.outbox.sessionLost();
    peer.inbox.sessionLost();
    this.events.lost(peer, end);
  }
}

const REJECTED: Readonly<Record<Reject['reason'], DialEnd>> = {
  accused: 'accused',
  redirect: 'redirect',
  duplicate: 'redirect',
  protocol: 'rejected',
  self: 'self',
  name: 'rejected',
};
