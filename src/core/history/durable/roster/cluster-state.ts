/** The state of durable history as the coordinator last reported it. Members without a data directory have it too. */

import type { CoreContext } from '../../../context.js';
import type { Session } from '../../../peers/peer.js';
import type { GroupOwner } from '../../leader/group.js';
import { Placement } from '../model/placement.js';
import { type Disk, nodeIdsOf, storingMembers } from '../model/roster.js';
import type { RosterObstacle } from '../model/status.js';
import type { ExclusionPolicy } from './exclusion-policy.js';
import { LostLeaders } from './lost-leaders.js';
import type { RosterUpdate } from './roster-coordinator.js';
import { type StorageView, storageViewOf } from './storage-view.js';

/** The nodes of a new cluster never start at exactly the same time, so a shorter wait for them is not logged. */
const BOOTSTRAP_GRACE_MS = 10_000;

export class ClusterState {
  view: StorageView;
  /** The placement of the active term, whether or not this node takes part in it, or null. */
  placement: Placement | null = null;
  /** The latest placement, even if its term has ended. */
  lastPlacement: Placement | null = null;
  obstacle: RosterObstacle | null = null;
  missing: readonly Disk[] = [];
  full: readonly string[] = [];
  slow: readonly string[] = [];
  transfer: RosterUpdate['transfer'] = 'running';
  /** Changes while the transfer makes progress. */
  progress = 0;
  /** True if leaders may have published without knowing of this node's subscribers. */
  private mayHaveMissed = false;
  /** The leaders that were left out and may return soon, with their last placements. Their channels are not checked yet. */
  private readonly unchecked = new Map<string, Placement>();
  /** The last reason to wait that was logged, or an empty string. */
  private logged = '';
  private readonly startedAt: number;
  private readonly lostLeaders: LostLeaders;

  constructor(
    private readonly context: CoreContext,
    private readonly owner: GroupOwner,
    private readonly silent: ReadonlySet<string>,
    readonly exclusions: ExclusionPolicy,
  ) {
    this.view = storageViewOf(owner.host, silent);
    this.startedAt = context.clock.now();
    this.lostLeaders = new LostLeaders(context, owner);
  }

  /** The nodes that stored replicas in the latest term that this node knows. They may have stopped since. */
  get lastStoringNodes(): readonly string[] {
    return this.lastPlacement === null ? [] : nodeIdsOf(storingMembers(this.lastPlacement.roster));
  }

  /** Returns true if the nodes with data directories have changed. */
  refreshView(): boolean {
    const before = this.view;
    this.view = storageViewOf(this.owner.host, this.silent);
    return this.view.digest !== before.digest;
  }

  /** Sends publishes and reads to the leaders of this placement. `changed` is the term's list for rule D16, if it has one. */
  use(placement: Placement, changed?: readonly string[]): void {
    const before = this.lastPlacement;
    this.placement = placement;
    this.lastPlacement = placement;
    this.obstacle = null;
    this.owner.policies.setRosterSets(placement.durableRuleSets);
    this.owner.host.termBegan();
    this.owner.retryRequests();
    this.exclusions.termBegan();
    const hasMissedTerm = placement.number > (before?.number ?? 0) + 1;
    if (changed === undefined || before === null) {
      if (hasMissedTerm) this.wasCutOff();
    } else if (hasMissedTerm || this.unchecked.size > 0) this.checkChanged(placement, new Set(changed));
    if (before === null) return this.lostLeaders.firstTermBegan(placement);
    this.checkLeftOut(before, placement);
    this.lostLeaders.termBegan(before, placement, changed);
  }

  /**
   * Rule D14: the messages of any other channel were committed by a leader that takes part again. That leader still delivers
   * them unless its session was replaced, which causes a separate check.
   */
  private checkChanged(placement: Placement, changed: ReadonlySet<string>): void {
    for (const { nodeId } of placement.definition.participants) this.unchecked.delete(nodeId);
    this.owner.checkSubscribed((channel) => changed.has(channel));
  }

  /**
   * A leader can be left out although this node still has a session with it, or although it is this node. The remaining
   * replicas then commit its last entries without delivering them.
   */
  private checkLeftOut(before: Placement, placement: Placement): void {
    const remaining = nodeIdsOf(placement.definition.participants);
    for (const { nodeId } of before.definition.participants) {
      const isConnected = nodeId === this.context.selfId || this.owner.host.peers.find(nodeId)?.session;
      if (!isConnected || remaining.includes(nodeId)) continue;
      const { postponeMs } = this.exclusions;
      if (postponeMs > 0 && !this.unchecked.has(nodeId)) {
        this.unchecked.set(nodeId, before);
        this.context.clock.after(postponeMs, () => this.checkPostponed(nodeId));
      } else this.leaderLost(nodeId, before);
    }
  }

  private checkPostponed(nodeId: string): void {
    const placement = this.unchecked.get(nodeId) ?? null;
    this.unchecked.delete(nodeId);
    this.leaderLost(nodeId, placement);
  }

  /** Called when a session with a node that has a disk begins. */
  diskConnected({ peerReady }: Session): void {
    this.lostLeaders.diskConnected();
    // A joining node leads nothing, and it becomes ready only after it has a session with this one.
    if (peerReady) this.wasCutOff();
  }

  sessionLost(nodeId: string): void {
    this.lostLeaders.raiseGap();
    this.checkPostponed(nodeId);
    this.leaderLost(nodeId, this.lastPlacement);
  }

  /** A leader that has crashed may have committed messages that it did not deliver. */
  private leaderLost(nodeId: string, placement: Placement | null): void {
    if (placement?.definition.participants.some((disk) => disk.nodeId === nodeId))
      this.owner.checkSubscribed((channel) => placement.mayHaveLed(nodeId, channel));
  }

  /**
   * Called when this node may have been cut off from leaders. It cannot know which nodes led a channel meanwhile, and a
   * leader that does not own the channel cannot tell it, so it checks all channels that have subscribers.
   */
  wasCutOff(): void {
    this.mayHaveMissed = true;
    this.owner.host.flusher.checkSoon();
  }

  /** The check waits until all members have acknowledged this node's view, because a later publish could miss it too. */
  checkMissed(): void {
    if (!this.mayHaveMissed || !this.owner.host.peers.isViewAcked()) return;
    this.mayHaveMissed = false;
    this.owner.checkSubscribed(() => true);
  }

  clear(): void {
    this.placement = null;
    this.transfer = 'running';
  }

  /** Applies an update on a node that does not take part in its term. */
  follow({ definition, term, transfer, obstacle, missing }: RosterUpdate): void {
    if (definition !== undefined) {
      // A restored cluster uses the numbers of the lost terms again.
      const isKnown = this.placement?.number === term && this.placement.definition.run === definition.run;
      if (!isKnown) this.use(new Placement(definition));
      this.transfer = transfer;
    }
    // A silent node stops the coordinator, but not necessarily the term.
    else if (obstacle !== null && (obstacle.reason !== 'unreachable' || this.placement === null)) {
      this.clear();
      this.missing = missing;
      this.wait(obstacle);
    }
  }

  wait(obstacle: RosterObstacle): void {
    this.obstacle = obstacle;
    // Starting the first nodes of a cluster, or stopping the last ones, is not a fault.
    const { host, policies } = this.owner;
    if (host.phase !== 'ready' || (host.ports.store === undefined && !policies.hasDurableRules)) return;
    if (obstacle.reason === 'bootstrap' && this.context.clock.now() - this.startedAt < BOOTSTRAP_GRACE_MS) return;
    this.logWaiting(`durable channels are unavailable: ${obstacle.text}`, obstacle.nodes);
  }

  /** Logs a wait for the first nodes once it has lasted too long. Call it periodically. */
  checkBootstrap(): void {
    if (this.obstacle?.reason === 'bootstrap') this.wait(this.obstacle);
  }

  logWaiting(message: string, nodes: readonly string[]): void {
    const logged = `${message} ${nodes}`;
    if (logged !== this.logged) this.context.log.warn(message, { event: 'storage_waiting', nodes });
    this.logged = logged;
  }

  logSettled({ number, roster }: Placement): void {
    const members = nodeIdsOf(storingMembers(roster));
    if (this.logged === '') this.context.log.debug('durable history is available', { term: number, members });
    else this.context.log.info('durable history is available', { event: 'storage_available', term: number, members });
    this.logged = '';
  }
}
