/** Dispatches each frame of an open session to the component that handles it. */

import type { DataFrame, Frame, SequenceStart } from '../frames/index.js';
import type { History } from '../history/history.js';
import { isValidHistoryFrame } from '../history/validate-frame.js';
import type { Membership } from '../membership/membership.js';
import type { Canaries } from '../peers/canary.js';
import type { LostInstances } from '../peers/lost-instances.js';
import type { Peer } from '../peers/peer.js';
import type { RelayedLinks } from '../peers/relay.js';
import type { PeerRpc } from '../peers/rpc.js';
import type { SessionManager } from '../peers/session-manager.js';
import type { ViewAnnouncer } from '../peers/view-announcer.js';
import type { Log } from '../ports.js';
import type { Presence } from '../presence/presence.js';
import type { Directory } from '../routing/directory.js';
import type { Interests } from '../routing/interest.js';
import type { LeaseGrants } from '../routing/lease-grants.js';
import type { Lookups } from '../routing/lookup.js';
import type { Router } from '../routing/router.js';
import type { FlushScheduler } from './flush-scheduler.js';
import type { GracefulLeave } from './graceful-leave.js';

export interface DispatchTargets {
  readonly membership: Membership;
  readonly sessions: SessionManager;
  readonly lostInstances: LostInstances;
  readonly announcer: ViewAnnouncer;
  readonly interests: Interests;
  readonly directory: Directory;
  readonly leases: LeaseGrants;
  readonly lookups: Lookups;
  readonly router: Router;
  readonly relays: RelayedLinks;
  readonly rpc: PeerRpc;
  readonly canaries: Canaries;
  readonly flusher: FlushScheduler;
  readonly history: History | null;
  needHistory(): History;
  needPresence(): Presence;
}

export interface FrameDispatcherDeps {
  readonly log: Pick<Log, 'warn'>;
  now(): number;
  /** Returns the graceful leave in progress, if any. */
  leave(): GracefulLeave | null;
  /** Reports that messages from the peer may have been lost. A null channel means any channel. */
  gap(channel: string | null, peer: Peer, why: string): void;
}

/** The frames that respond to something sent on the data lane. */
const RESPONSE_KINDS: ReadonlySet<DataFrame['kind']> = new Set<DataFrame['kind']>([
  'publishAck',
  'rpcResponse',
  'appended',
  'replicateAck',
  'dropReplicaAck',
  'fetchLogResponse',
  'readAnswer',
  'durableBatch',
  'canaryEcho',
]);

const DROPPED =
  'the peer dropped messages because its send queue was full or it could not find their subscribers in time';

export class FrameDispatcher {
  constructor(
    private readonly to: DispatchTargets,
    private readonly deps: FrameDispatcherDeps,
  ) {}

  /** Handles a batch of control frames. If one of them ends the session, the rest are discarded. */
  control(peer: Peer, frames: readonly Frame[]): void {
    const { session } = peer;
    peer.inbox.receivedAt = this.deps.now();
    for (const frame of frames) {
      if (peer.session !== session) return;
      this.controlFrame(peer, frame);
    }
  }

  private controlFrame(peer: Peer, frame: Frame): void {
    const { to } = this;
    switch (frame.kind) {
      case 'ping':
      case 'pingAck':
      case 'pingRequest':
      case 'pingNack':
      case 'gossip':
      case 'state':
        return to.membership.received(peer.nodeId, frame);
      case 'announce':
        to.announcer.onAnnounce(peer, frame);
        to.history?.memory.announced(peer);
        return to.flusher.checkSoon();
      case 'announceAck':
        return to.announcer.onAnnounceAck(peer, frame);
      case 'sync':
        to.directory.onSync(peer);
        to.announcer.onSync(peer, frame);
        return to.history?.synced(peer);
      case 'register':
        return to.directory.onRegister(peer, frame);
      case 'registerAck':
        to.interests.onRegisterAck(peer, frame.runs);
        return to.flusher.checkSoon();
      case 'lookup':
        return to.directory.onLookup(peer, frame);
      case 'lookupAnswer':
        to.lookups.onAnswer(peer, frame);
        if (this.deps.leave() !== null) to.flusher.checkSoon();
        return;
      case 'leaseUpdate':
        return to.lookups.onLeaseUpdate(peer, frame);
      case 'leaseRevoke':
        return to.lookups.onLeaseRevoke(peer, frame);
      case 'leaseAck':
        to.leases.onAck(frame.id);
        return to.flusher.checkSoon();
      case 'goodbye':
        to.membership.merge(frame.members);
        to.lostInstances.saidGoodbye(peer.record);
        if (frame.hasUndelivered) to.history?.leaderLost({ wasLeaving: true });
        return to.flusher.answerGoodbye(peer);
      case 'goodbyeAck':
        this.deps.leave()?.onGoodbyeAck(peer, frame);
        return to.flusher.checkSoon();
      case 'relay':
        return to.relays.onRelay(peer, frame);
      case 'relayEnd':
        return to.relays.onRelayEnd(peer, frame);
      case 'replicaState':
        if (!isValidHistoryFrame(frame)) return this.resetOnUnexpected(peer, frame);
        return to.needHistory().memory.control(peer, frame);
      case 'historyRules':
        return to.needHistory().policies.onHistoryRules(peer, frame);
      case 'reportProgress':
      case 'reportRequest':
        return to.needHistory().memory.control(peer, frame);
      case 'reject':
        to.sessions.rejected(frame);
        return to.sessions.close(peer, frame.reason, 'ended');
      default:
        return this.resetOnUnexpected(peer, frame);
    }
  }

  data(peer: Peer, frames: readonly DataFrame[]): void {
    const { session } = peer;
    peer.inbox.receivedAt = this.deps.now();
    for (const frame of frames) {
      if (peer.session !== session) return;
      this.dataFrame(peer, frame);
    }
    if (!peer.sendQueue.takesData && frames.some(({ kind }) => RESPONSE_KINDS.has(kind)))
      peer.sendQueue.answered(this.deps.now());
    if (peer.inbox.hasCounts) this.to.flusher.countSoon(peer);
  }

  private dataFrame(peer: Peer, frame: DataFrame): void {
    const { to } = this;
    switch (frame.kind) {
      case 'publish':
        if (!peer.inbox.accepts(frame.seq)) return this.resetOnUnexpected(peer, frame);
        if (peer.inbox.isRepeated) return peer.inbox.count(0, 0);
        return to.router.onPublish(peer, frame);
      case 'publishAck':
        if (!peer.sendQueue.delivered(frame.seq, frame.counts)) this.resetOnUnexpected(peer, frame);
        if (this.deps.leave() !== null) to.flusher.checkSoon();
        return;
      case 'dropped':
        if (!peer.inbox.accepts(frame.seq)) return this.resetOnUnexpected(peer, frame);
        peer.inbox.count(0, 0);
        if (peer.inbox.isRepeated) return;
        if (frame.channels.length === 0) this.deps.gap(null, peer, DROPPED);
        for (const channel of frame.channels) this.deps.gap(channel, peer, DROPPED);
        return;
      case 'sequenceStart':
        return this.onSequenceStart(peer, frame);
      case 'relay':
        return to.relays.onRelay(peer, frame);
      case 'rpcRequest':
        return to.rpc.onRequest(peer, frame);
      case 'rpcResponse':
        return to.rpc.onResponse(frame);
      case 'append':
      case 'appended':
      case 'replicate':
      case 'replicateAck':
      case 'notifyOffset':
      case 'dropReplica':
      case 'dropReplicaAck':
      case 'fetchLog':
      case 'fetchLogResponse':
      case 'read':
      case 'readAnswer':
      case 'streamPosition':
      case 'durableBatch':
        if (!isValidHistoryFrame(frame)) return this.resetOnUnexpected(peer, frame);
        return to.needHistory().data(peer, frame);
      case 'presenceUpdate':
      case 'presenceDigest':
      case 'presenceResync':
        return to.needPresence().data(peer, frame);
      case 'canary':
        return peer.sendQueue.sendUnsequenced({ kind: 'canaryEcho', id: frame.id });
      case 'canaryEcho':
        return to.canaries.onEcho(peer, frame.id);
      default:
        return this.resetOnUnexpected(peer, frame);
    }
  }

  /** Reports a gap if the peer's sequence numbers show that messages were lost between sessions (rules 12 and 16). */
  private onSequenceStart(peer: Peer, { epoch, first }: SequenceStart): void {
    const start = peer.inbox.numbering(epoch, first);
    if (start === 'hole') this.deps.gap(null, peer, 'the peer dropped messages while it was disconnected');
    if (start === 'new' && peer.session?.bothReady) {
      this.deps.gap(
        null,
        peer,
        'a network partition has ended, and messages published on its other side were not delivered here',
      );
    }
  }

  /** Resets the session, because an unexpected frame means that the two sides disagree about its state. */
  private resetOnUnexpected(peer: Peer, frame: Frame): void {
    this.deps.log.warn('another node sent an unexpected frame; reconnecting', { peer: peer.nodeId, frame: frame.kind });
    this.to.sessions.close(peer, `unexpected ${frame.kind}`, 'reset');
  }
}
