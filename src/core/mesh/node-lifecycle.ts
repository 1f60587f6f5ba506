/** Takes a node through its phases: joining, ready, leaving and left. It also runs the node's periodic checks. */
import type { MemberRecord } from '../frames/index.js';
import type { SeedState } from '../membership/seeds.js';
import { CUT_OFF } from '../message/publish-refusal.js';
import type { Phase } from '../monitoring/mesh-status.js';
import type { Ports } from '../ports.js';
import type { MeshComponents } from './components.js';
import { GracefulLeave } from './graceful-leave.js';
import { NotReadyLogger } from './not-ready-logger.js';

/** A ready node multiplies `watchMs` by this factor, because each periodic check wakes an idle process. */
const READY_WATCH = 4;

export class NodeLifecycle {
  phase: Phase = 'joining';
  /** The graceful leave, once it has begun. */
  leaving: GracefulLeave | null = null;
  /** True while a stronger side of a partition serves in place of this node. */
  isCutOff = false;
  private onReady: () => void = () => {};
  /** The running process that took this node's ID, or null. */
  replacedBy: MemberRecord | null = null;
  /** Called after this node has stopped because another running process has its ID. */
  onReplaced: () => void = () => {};
  /** The value of `PeerTable.changes` when all waiting subscribes were last re-evaluated. */
  private evaluatedChanges = -1;
  private notReadyLogger: NotReadyLogger | null = null;
  /**
   * True once every peer has answered a health check (canary). It stays true if a link breaks later. Otherwise both
   * ends would report not ready, and a failed link between two sites would take every node out of service.
   */
  private allPeersEchoed = false;

  constructor(
    private readonly parts: MeshComponents,
    private readonly ports: Ports,
  ) {}

  /** Joins through the seeds (host:port), or starts a new cluster if there are none. Calls `onReady` once. */
  start(seeds: readonly string[], onReady: () => void): void {
    this.onReady = onReady;
    this.notReadyLogger = new NotReadyLogger(this.ports.clock, this.ports.log, () => this.parts.gate.reasons());
    this.parts.history?.durable.storage?.start();
    this.parts.gate.start();
    this.parts.membership.start();
    this.parts.canaries.start();
    this.parts.dialer.start();
    this.parts.seeds.start(seeds);
    this.watch();
  }

  /**
   * Dials the seeds that the join gate still needs. They are needed again if all nodes that this joining node had met
   * are gone.
   */
  private dialSeeds(): void {
    for (const address of this.parts.seeds.addresses())
      if (this.parts.gate.needs(address)) this.parts.dialer.want(address);
  }

  seedState(): SeedState {
    const { gate, peers } = this.parts;
    if (!gate.open) return 'joining';
    if (this.phase === 'ready' && this.lacksStoringNode()) return 'searching';
    return peers.inView.length === 0 ? 'alone' : 'together';
  }

  /**
   * Returns true for a gateway without a responsive full node, and for a diskless node whose durable channels have no
   * responsive node with a disk. Such nodes are rarely seeds, so a node that returns cannot find them.
   */
  private lacksStoringNode(): boolean {
    const { options, peers, membership, history } = this.parts;
    const needsDisk = this.ports.store === undefined && history?.policies.hasDurableRules === true;
    if (options.node.role !== 'gateway' && !needsDisk) return false;
    return !peers.inView.some(({ nodeId, record, hasDisk }) => {
      const isSuitable = needsDisk ? hasDisk : record.configuredRole !== 'gateway';
      return isSuitable && record.role === 'full' && membership.stateOf(nodeId) === 'alive';
    });
  }

  /** Dials the new seed addresses. A searching node also dials the earlier ones, where a node may have started meanwhile. */
  seedsResolved(added: readonly string[], all: readonly string[]): void {
    const { peerLifecycle, peers, gate, dialer } = this.parts;
    peerLifecycle.seedsFound(added);
    if (this.seedState() !== 'searching') return;
    const connected = new Set(
      peers.inView.filter(({ session }) => session !== null).map(({ record }) => record.address),
    );
    for (const address of all) if (!connected.has(address) && !gate.isOwnAddress(address)) dialer.tryNow(address);
  }

  /** Leaves gracefully (rule 18). `drain` must close the clients and then call its argument. */
  leave(drain: (drained: () => void) => void, done: () => void): void {
    if (this.phase === 'leaving' || this.phase === 'left') return;
    this.phase = 'leaving';
    this.leaving = new GracefulLeave(this.parts, this.ports, this.parts.tuning.leaveStepMs, drain, () => {
      this.stop();
      done();
    });
    this.leaving.begin();
  }

  /** Stops immediately without notifying peers. This is the last step of a shutdown, and a crash in the simulator. */
  stop(): void {
    if (this.phase === 'left') return;
    this.phase = 'left';
    const { seeds, dialer, membership, router, canaries, lookups, subscriptions, traffic, flusher, sessions, history } =
      this.parts;
    this.parts.deduplicator.stop();
    this.parts.keyReplicas.stop();
    this.parts.initialKeyCopy.stop();
    this.parts.earlySubscribes.stop();
    subscriptions.stop();
    history?.stop();
    for (const part of [seeds, dialer, membership, router, canaries, lookups, traffic]) part.stop();
    flusher.last();
    sessions.stop();
  }

  /** Stops this node because another running process has its node ID. */
  replaced(by: MemberRecord): void {
    if (this.replacedBy !== null || this.phase !== 'ready') return;
    this.replacedBy = by;
    this.ports.log.error(
      `stopping because another process at ${by.address} uses the node ID ${this.parts.context.selfId}; give each node a unique node.id`,
    );
    this.ports.clock.defer(() => {
      this.stop();
      this.onReplaced();
    });
  }

  /** Returns the reasons why this node is not ready, or an empty array if it is ready. */
  notReadyReasons(): string[] {
    if (this.replacedBy !== null) return [`this node ID is in use by another process at ${this.replacedBy.address}`];
    if (this.phase === 'joining') {
      const reasons = this.parts.gate.reasons();
      return reasons.length > 0 ? reasons : ['this node is about to finish joining'];
    }
    if (this.phase !== 'ready')
      return [this.phase === 'left' ? 'this node has left the cluster' : `this node is ${this.phase}`];
    if (this.isCutOff) return [CUT_OFF];
    if (this.allPeersEchoed) return [];
    const silent = this.parts.peers.inView.filter((peer) => this.parts.canaries.lastEcho(peer) === null);
    this.allPeersEchoed = silent.length === 0;
    const linked = silent.filter(({ session }) => session !== null);
    return linked.map((peer) => `waiting for the first response from ${peer.nodeId} to a test message`);
  }

  /** Returns true while this node accepts publishes and reads. */
  isServing(): boolean {
    return this.isMember() && !this.isCutOff;
  }

  private isMember(): boolean {
    return this.parts.gate.open && this.phase !== 'left' && this.replacedBy === null && !this.leaving?.drained;
  }

  /**
   * Returns true while this node accepts new subscriptions, which it stops doing earlier in a graceful leave. A node that
   * is cut off accepts them, because the subscribers inside its process cannot move to another node.
   */
  acceptsSubscribes(): boolean {
    return this.isMember() && !this.leaving?.draining;
  }

  /**
   * Advances the join (rule 12). Becoming an owner changes the view, which all members must acknowledge again. Until
   * this node is an owner, no subscribe waits for it.
   */
  private join(): void {
    const { gate, membership, peers } = this.parts;
    // True if the last owner is leaving and has no other node to transfer its channels to.
    const isWanted = gate.knowsMesh() && peers.view.ring.owners('').length === 0;
    if ((isWanted || gate.open || gate.mayOwn()) && membership.turnInto('full')) return;
    if (!gate.open && !gate.mayOpen()) return;
    gate.open = true;
    this.phase = 'ready';
    const seeds = gate.refusedSeeds();
    if (seeds.length > 0)
      this.ports.log.warn(
        'no seed accepted a connection, so this node started a new cluster; if a cluster is already running, check cluster.seeds',
        { event: 'bootstrapped', seeds },
      );
    this.ports.log.info('this node has joined the cluster', { members: peers.inView.length + 1 });
    this.onReady();
  }

  /** Runs at the end of an event-loop iteration in which views or acknowledgements changed. */
  check(): void {
    const { peers, subscribers, history } = this.parts;
    if (this.phase === 'joining') this.join();
    if (peers.isViewAcked()) {
      // Registration acknowledgements are handled per channel on arrival, so all subscribes are re-evaluated only if
      // the peers changed.
      if (this.evaluatedChanges !== peers.changes) subscribers.reevaluateAll();
      this.evaluatedChanges = peers.changes;
    }
    history?.check();
    this.leaving?.check();
  }

  /** Periodically checks the join gate's timeouts, stalled lanes (rule 14) and links that need a relay. */
  private watch(): void {
    if (this.phase === 'left') return;
    const { watchMs } = this.parts.tuning;
    this.ports.clock.after(this.phase === 'ready' ? READY_WATCH * watchMs : watchMs, () => this.watch());
    this.parts.gate.tick();
    if (this.phase === 'joining') {
      this.dialSeeds();
      this.notReadyLogger?.tick();
    }
    if (this.phase !== 'ready') this.parts.flusher.checkSoon();
    this.parts.history?.durable.cluster.checkBootstrap();
    this.parts.peerLifecycle.checkLanes();
    this.parts.peerLifecycle.relayAround();
  }
}
