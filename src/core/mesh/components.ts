/**
 * The parts of one node and what each is given: a list to read from top to bottom. Each field names the roles that the part
 * uses; arrows are for parts further down. What the parts do together is peer-lifecycle.ts, frame-dispatcher.ts and flush-scheduler.ts.
 */

import { FEATURES } from '../features.js';
import type { MemberRecord, MembershipFrame } from '../frames/index.js';
import { History } from '../history/history.js';
import { Deduplicator } from '../idempotency/deduplicator.js';
import { KeyReplicas } from '../idempotency/key-replicas.js';
import { JoinGate } from '../membership/join-gate.js';
import { Membership } from '../membership/membership.js';
import { Seeds } from '../membership/seeds.js';
import { PROFILES } from '../membership/timing-profiles.js';
import { DEFAULTS, type MeshOptions, type Tuning } from '../mesh-options.js';
import type { Message } from '../message.js';
import { Canaries } from '../peers/canary.js';
import { Dialer } from '../peers/dialer.js';
import { LostInstances } from '../peers/lost-instances.js';
import type { Peer } from '../peers/peer.js';
import { PeerTable } from '../peers/peer-table.js';
import { RelayedLinks } from '../peers/relay.js';
import { PeerRpc } from '../peers/rpc.js';
import { SessionManager } from '../peers/session-manager.js';
import { ViewAnnouncer } from '../peers/view-announcer.js';
import { ViewTracker } from '../peers/views.js';
import type { Delivered, LinkEvents, Ports } from '../ports.js';
import { Presence } from '../presence/presence.js';
import { presenceStreamOf } from '../presence-stream-name.js';
import type { ChannelState } from '../routing/channel-state.js';
import { ChannelStats } from '../routing/channel-stats.js';
import { ChannelTable } from '../routing/channel-table.js';
import { Directory } from '../routing/directory.js';
import { Interests } from '../routing/interest.js';
import { LeaseGrants } from '../routing/lease-grants.js';
import { Lookups } from '../routing/lookup.js';
import { Owners } from '../routing/owners.js';
import { Router } from '../routing/router.js';
import { SubscriptionRegistry } from '../routing/subscription-registry.js';
import { FlushScheduler } from './flush-scheduler.js';
import { FrameDispatcher } from './frame-dispatcher.js';
import type { GracefulLeave } from './graceful-leave.js';
import { PeerLifecycle } from './peer-lifecycle.js';
import { subscribeTimeoutOf } from './subscribe-timeout.js';

/** What the parts ask of the Mesh that holds them. */
export interface MeshDeps extends LinkEvents {
  readonly boot: number;
  /** Looks at what waits for this node to be settled. */
  check(): void;
  isOver(): boolean;
  newClientId(): string;
  leave(): GracefulLeave | null;
  /** `peer`: from whom messages may have been missed; null: from whoever published. */
  gap(channel: string | null, peer: Peer | null, why: string): void;
  /** Another living process has this node's name. */
  replaced(by: MemberRecord): void;
}

/** What all parts are made from; set before the fields of Parts are. */
class PartsBase {
  readonly tuning: Tuning;

  constructor(
    readonly options: MeshOptions,
    readonly ports: Ports,
    readonly mesh: MeshDeps,
  ) {
    const profile = options.tuning?.profile ?? DEFAULTS.profile;
    const { healMs, lookUpMs } = PROFILES[profile];
    this.tuning = { ...DEFAULTS, healMs, lookUpMs, subscribeTimeoutMs: subscribeTimeoutOf(profile), ...options.tuning };
  }

  /** Returns false only for a simulated node that behaves like an older release. */
  supports(feature: string): boolean {
    return (this.options.node.features ?? FEATURES).includes(feature);
  }

  get without() {
    return this.options.disabledRule;
  }
}

export class MeshComponents extends PartsBase {
  readonly channels = new ChannelTable();

  readonly membership: Membership = new Membership(
    { ...this.options.node, boot: this.mesh.boot },
    PROFILES[this.tuning.profile],
    {
      ...this.ports,
      send: (nodeId, frame) => this.sendTo(nodeId, frame),
      changed: (returned) => this.views.follow(returned),
      heardOfEnd: (record) => this.absences.ended(record),
      isReady: () => this.gate.open,
      replaced: (by) => this.mesh.replaced(by),
    },
  );

  readonly views: ViewTracker = new ViewTracker(
    this.membership,
    { ring: this.tuning, genInDigest: this.without !== 'gen-in-digest' },
    this.ports.log,
    (change) => this.neighbours.viewChanged(change),
  );

  readonly peers = new PeerTable(this.options.node.nodeId, this.views.now);

  readonly absences = new LostInstances();

  readonly relays = new RelayedLinks(this.ports.links, this.peers, this.ports.clock, this.tuning, this.mesh);

  readonly sessions: SessionManager = new SessionManager(
    this.membership,
    this.peers,
    { ...this.ports, links: this.relays },
    {
      handshakeMs: this.tuning.handshakeMs,
      mergeMembers: this.without !== 'merge-members',
      features: this.options.node.features ?? FEATURES,
    },
    {
      isReady: () => this.gate.open,
      hasLeft: () => this.mesh.leave()?.saidGoodbye ?? false,
      relayOf: (link) => this.relays.relayOf(link),
      adopt: (record) => this.neighbours.adopt(record),
      began: (peer) => this.neighbours.sessionBegan(peer),
      lost: (peer, end) => this.neighbours.sessionLost(peer, end),
      control: (peer, frames) => this.incoming.control(peer, frames),
      data: (peer, frames) => this.incoming.data(peer, frames),
      dialEnded: (address, end, why) => this.neighbours.dialEnded(address, end, why),
    },
  );

  readonly seeds: Seeds = new Seeds(this.tuning, {
    ...this.ports,
    state: () => (!this.gate.open ? 'joining' : this.peers.inView.length === 0 ? 'alone' : 'together'),
    found: (addresses) => this.neighbours.seedsFound(addresses),
  });

  readonly gate: JoinGate = new JoinGate(
    {
      peers: this.peers,
      seeds: this.seeds,
      clock: this.ports.clock,
      selfAddress: this.options.node.address,
      failureAt: (address) => this.dialer.failureAt(address),
      askAgain: () => this.neighbours.askAgain(),
    },
    this.tuning,
    this.without === 'join-gate',
  );

  readonly dialer = new Dialer(this.tuning, {
    ...this.ports,
    wanted: (address) => this.isWanted(address),
    isDialing: (address) => this.sessions.isDialing(address),
    dial: (address) => this.sessions.dial(address),
    strays: () => this.strays(),
  });

  readonly announcer = new ViewAnnouncer(this.peers, this.membership, this.without !== 'merge-members', () =>
    this.turn.checkSoon(),
  );

  readonly turn: FlushScheduler = new FlushScheduler(
    this.ports.clock,
    this.membership,
    this.announcer,
    { takeAcks: (peer) => this.directory.takeAcks(peer) },
    () => this.mesh.check(),
    () => this.history?.gather(),
  );

  readonly owners = new Owners(this.peers);

  readonly leases = new LeaseGrants(this.channels, this.peers, this.ports.clock, this.tuning, this.without);

  readonly interests = new Interests(
    this.channels,
    this.peers,
    this.owners,
    this.leases,
    this.ports.clock,
    this.tuning,
    this.without,
    (channel) => this.subscribers.reevaluate(channel),
    (only) => this.besides(only),
  );

  readonly subscribers: SubscriptionRegistry = new SubscriptionRegistry(
    this.channels,
    {
      want: (channel) => {
        this.interests.want(channel);
        this.history?.began(channel.name);
      },
      unwant: (channel) => {
        this.interests.unwant(channel);
        this.history?.ended(channel.name);
      },
      acknowledged: (channel) => this.isAcknowledged(channel),
      recovering: (subscriber) => this.history?.recovering(subscriber).size ?? 0,
      joined: ({ name }, subscriber) => {
        if (this.tellsPresence) this.presence!.joined(name, subscriber);
      },
      left: ({ name }, subscriber) => {
        if (this.tellsPresence) this.presence!.left(name, subscriber);
      },
      isListed: ({ name }, subscriber) => !this.tellsPresence || this.presence!.isListed(name, subscriber),
    },
    this.ports.sockets,
    this.ports.clock,
    this.ports,
    this.tuning,
  );

  readonly directory: Directory = new Directory(
    this.channels,
    this.peers,
    this.owners,
    this.leases,
    this.without,
    (peer) => this.turn.wake(peer),
    this.ports.clock,
    this.tuning,
  );

  readonly router: Router = new Router(
    this.channels,
    this.peers,
    this.owners,
    { deliver: (channel, message) => this.deliver(channel, message) },
    { publish: (channel, queued) => this.lookups.publish(channel, queued) },
    this.ports,
    this.tuning,
    this.without,
  );

  readonly lookups = new Lookups(
    this.channels,
    this.peers,
    this.owners,
    this.router,
    this.ports,
    this.tuning,
    this.without,
  );

  readonly traffic = new ChannelStats(this.ports.clock);

  readonly asks = new PeerRpc(this.ports.clock, this.tuning);

  readonly keyReplicas = new KeyReplicas(this.mesh.boot, this.peers, this.asks, this.ports, this.tuning);

  readonly deduplicator = new Deduplicator(this.mesh.boot, this.keyReplicas, this.ports, this.tuning);

  readonly canaries = new Canaries(this.peers, this.ports.clock, this.tuning.canaryEveryMs);

  readonly neighbours: PeerLifecycle = new PeerLifecycle(
    this,
    { ...this.ports, links: this.relays },
    this.tuning,
    (channel, peer, why) => this.mesh.gap(channel, peer, why),
  );

  readonly incoming: FrameDispatcher = new FrameDispatcher(this, {
    now: () => this.ports.clock.now(),
    leave: () => this.mesh.leave(),
    gap: (channel, peer, why) => this.mesh.gap(channel, peer, why),
  });

  /** This node's rules have channels with presence. */
  readonly tellsPresence: boolean = this.options.history?.some(({ presence }) => presence) ?? false;
  /** There whenever there is a history: what tells of presence is kept as one. */
  presence: Presence | null = null;
  /** Null while neither this node nor a peer has rules of history: then nothing here costs more than asking that. */
  history: History | null = this.options.history?.length ? this.makeHistory() : null;

  /** A peer has rules of history: this node keeps what it is told to. */
  needHistory(): History {
    this.history ??= this.makeHistory();
    return this.history;
  }

  needPresence(): Presence {
    this.needHistory();
    return this.presence!;
  }

  private makeHistory(): History {
    const { subscribers, channels, router, peers, gate, tuning, without } = this;
    const { boot } = this.mesh;
    const history: History = new History(
      this.options.history ?? [],
      {
        boot,
        peers,
        seats: subscribers,
        route: (message, done) => router.publish(message, done),
        deliver: (message) => {
          presence.views.observe(message);
          return subscribers.deliverToChannel(channels.find(message.channel), message);
        },
        audience: (channel) => channels.find(channel)?.audience?.subscribers.size ?? 0,
        interested: (channel) => (channels.find(channel)?.rows ?? []).map(({ peer }) => peer),
        gap: (channel, why) => this.mesh.gap(channel, null, why),
        knowsMesh: () => gate.knowsMesh(),
        author: {
          began: (name) => presence.began(name),
          committed: (message) => presence.committed(message),
          members: (name, limit) => presence.members(name, limit),
        },
        gatherSoon: () => this.turn.gatherSoon(),
      },
      this.ports,
      tuning,
      without,
    );
    const presence: Presence = new Presence(
      {
        boot,
        peers,
        seats: {
          channelsOf: (subscriber) => subscribers.channelsOf(subscriber),
          isSubscribed: (subscriber, name) => subscribers.isSubscribed(subscriber, name),
          subscribe: (subscriber, name, since, done) => history.subscribe(subscriber, name, since, false, done),
          unsubscribe: (subscriber, name) => {
            if (!history.cancel(subscriber, name)) subscribers.unsubscribe(subscriber, name);
          },
        },
        newClientId: () => this.mesh.newClientId(),
        asks: this.asks,
        streams: history.hidden,
        confirmed: (name) => {
          const channel = channels.find(name);
          if (channel !== undefined) subscribers.reevaluate(channel);
        },
        has: (channel) => this.hasPresence(channel),
        members: (...question) => history.members(...question),
      },
      this.ports,
      tuning,
      without,
    );
    this.presence = presence;
    return history;
  }

  hasPresence(channel: string): boolean {
    return this.tellsPresence && this.history!.has(presenceStreamOf(channel));
  }

  /** What is told before SYNC, in small steps: of histories, and of clients on channels with presence. */
  private besides(only: Peer | null): Iterator<null> | null {
    if (this.history === null) return null;
    const haves = this.history.tellHaves(only);
    if (!this.tellsPresence) return haves;
    const roll = this.presence!.roll(only);
    return {
      next() {
        const step = haves.next();
        return step.done ? roll.next() : step;
      },
    };
  }

  private deliver(channel: ChannelState | undefined, message: Message): Delivered {
    const delivered = this.handOver(channel, message);
    this.traffic.delivered(message.channel, delivered.success);
    return delivered;
  }

  private handOver(channel: ChannelState | undefined, message: Message): Delivered {
    const { history, subscribers } = this;
    if (history === null || message.position === undefined) return subscribers.deliver(channel, message);
    return history.deliver(
      message,
      () => subscribers.deliver(channel, message),
      (before) => subscribers.deliverToPatterns(message, before),
    );
  }

  /** Rules 3 and 5. */
  private isAcknowledged(channel: ChannelState): boolean {
    return (this.without === 'settled' || this.peers.isViewAcked()) && this.interests.acknowledged(channel);
  }

  private sendTo(nodeId: string, frame: MembershipFrame): boolean {
    const peer = this.peers.find(nodeId);
    if (!peer?.session) return false;
    peer.outbox.sendControl(frame);
    return true;
  }

  /** Addresses that may lead to another part of a split mesh. */
  private strays(): string[] {
    return this.membership.candidates(this.seeds.addresses()).filter((one) => one !== this.options.node.address);
  }

  /** A member is missing there, or reached by a detour only; or a seed is still needed. */
  private isWanted(address: string): boolean {
    if (this.mesh.isOver()) return false;
    const missing = ({ record, session }: Peer): boolean =>
      record.address === address && (session === null || session.relayedBy !== null);
    return this.peers.inView.some(missing) || this.gate.needs(address);
  }
}
