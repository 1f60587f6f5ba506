/**
 * This node's part in the agreement on rosters. It describes the node to the coordinator, stores proposed rosters, and
 * starts and ends terms.
 */

import type { CoreContext } from '../../context.js';
import { DURABLE } from '../../features.js';
import { STORAGE_DEFAULTS } from '../../mesh-options.js';
import type { Peer } from '../../peers/peer.js';
import type { GroupOwner } from '../leader/group.js';
import { randomId } from './disk-identity.js';
import type { DurableGroup } from './durable-group.js';
import { type Disk, lastTerm, mergeLogs, missingDisks, nodeIdsOf } from './roster.js';
import { type Proposal, RosterCoordinator, type RosterParticipant, type RosterUpdate } from './roster-coordinator.js';
import { type NodeState, obstacleOf, RosterPlanner } from './roster-plan.js';
import type { RosterObstacle } from './status.js';
import type { Term } from './term.js';

export class RosterAgent implements RosterParticipant {
  /** The term of the accepted roster, which may not be active yet. Null once that roster is abandoned. */
  term: Term | null = null;
  /** The latest report from the coordinator. */
  obstacle: RosterObstacle | null = null;
  missing: readonly Disk[] = [];
  full: readonly string[] = [];
  transfer: NodeState['transfer'] = 'running';
  readonly coordinator: RosterCoordinator;
  private version = 0;
  private wasActive = false;
  private readonly forgetting = new Set<string>();
  private readonly startedAt: number;
  /** The last reason to wait that was logged, or an empty string. */
  private logged = '';

  constructor(
    private readonly context: CoreContext,
    private readonly owner: GroupOwner,
    private readonly durable: DurableGroup,
  ) {
    const { rpc, ports, peers } = owner.host;
    const planner = new RosterPlanner(context.tuning.replicas, () => randomId(ports.random));
    this.coordinator = new RosterCoordinator(context, rpc, peers, planner, this);
    this.startedAt = context.clock.now();
  }

  // ── changes that end the term ──

  /** Frames of the peer's previous session may have been lost. */
  sessionBegan(peer: Peer): void {
    if (peer.inView) this.requestRoster();
  }

  /** Abandons the accepted roster and asks the coordinator for a new one. */
  requestRoster(): void {
    this.endTerm();
    const lacking = this.owner.host.peers.lacking(DURABLE).map(({ nodeId }) => nodeId);
    this.obstacle = null;
    if (lacking.length > 0) this.wait(obstacleOf('no_storage', lacking));
    else this.coordinator.stateChanged();
  }

  private endTerm(): void {
    const { term } = this;
    this.version++;
    this.term = null;
    this.transfer = 'running';
    term?.end();
  }

  /** Declares the missing disks of a node permanently lost. Returns an error message if there are none. */
  forget(nodeId: string): string | null {
    const isDamaged = this.obstacle?.reason === 'damaged' && this.obstacle.nodes.includes(nodeId);
    if (!isDamaged && !this.missing.some((disk) => disk.nodeId === nodeId))
      return `cannot forget ${nodeId}: durable history is not missing a disk of that node; \`lumesh storage status\` lists the missing nodes`;
    this.forgetting.add(nodeId);
    this.context.log.warn('an operator declared the disk of a node permanently lost', {
      event: 'storage_forgotten',
      member: nodeId,
    });
    // The obstacle stays until the coordinator reports again, so that further nodes can be forgotten at once.
    this.endTerm();
    this.coordinator.stateChanged();
    return null;
  }

  // ── requests from the coordinator ──

  describe(respond: (state: NodeState) => void): void {
    const { identity, streams, journal, capacity } = this.durable;
    const { selfId: nodeId, clock } = this.context;
    const { options, membership, phase } = this.owner.host;
    const isInRing = membership.self().role === 'full';
    const { diskId, rosters, replacesDamaged } = identity;
    const state: NodeState = {
      ...STORAGE_DEFAULTS,
      ...options.storage,
      nodeId,
      diskId,
      zone: options.node.zone ?? nodeId,
      version: this.version,
      rosters,
      replacesDamaged,
      hasStreams: rosters?.settled === null && streams.stored().length > 0,
      rules: this.owner.policies.own,
      forgetting: [...this.forgetting],
      uptimeMs: clock.now() - this.startedAt,
      wasActive: this.wasActive,
      role: isInRing ? 'member' : phase === 'joining' ? 'joining' : 'leaving',
      isFull: capacity.isFull,
      isRetired: capacity.isRetired,
      term: this.term?.number ?? 0,
      transfer: this.term?.leadership.transfer ?? 'running',
    };
    journal.afterSync(() => respond(state));
  }

  accept(proposal: Proposal, respond: (isAccepted: boolean) => void): void {
    const { identity, journal } = this.durable;
    const { log, version } = proposal;
    if (version !== this.version || lastTerm(log) <= lastTerm(identity.rosters)) return respond(false);
    this.endTerm();
    identity.setRosters(mergeLogs(identity.rosters === null ? [log] : [log, identity.rosters]));
    this.term = this.durable.createTerm(proposal);
    this.obstacle = null;
    this.missing = missingDisks(log, proposal.participants);
    this.forgetting.clear();
    journal.afterSync(() => respond(true));
  }

  update({ term: number, transfer, obstacle, missing, full, discard }: RosterUpdate): void {
    const { term } = this;
    this.full = full;
    if (discard.includes(this.durable.identity.diskId)) this.discardDisk();
    else if (term?.number === number) this.advance(term, transfer);
    else if (obstacle !== null && !term?.isActive) {
      this.missing = missing;
      this.wait(obstacle);
    }
    // A graceful leave may be waiting for this update.
    this.owner.host.flusher.checkSoon();
  }

  private advance(term: Term, transfer: NodeState['transfer']): void {
    const { identity } = this.durable;
    this.transfer = transfer;
    if (!term.isActive) {
      this.obstacle = null;
      this.wasActive = true;
      term.activate();
      this.owner.retryRequests();
    }
    if (transfer === 'blocked') {
      this.logWaiting(
        'some durable channels are waiting because their replicas are missing; start these nodes, or run `lumesh storage forget NODE` if a disk is permanently lost',
        nodeIdsOf(this.missing),
      );
    }
    if (transfer !== 'complete' || term.isSettled) return;
    term.isSettled = true;
    identity.setRosters({ ...identity.rosters!, settled: term.roster, unsettled: [] });
    this.missing = [];
    const members = term.roster.members.map(({ nodeId }) => nodeId);
    this.context.log[this.logged === '' ? 'debug' : 'info']('durable history is available', {
      term: term.number,
      members,
    });
    this.logged = '';
  }

  private discardDisk(): void {
    const { identity, streams } = this.durable;
    const stored = streams.stored();
    this.endTerm();
    for (const stream of stored) streams.discard(stream);
    identity.renew(false);
    if (stored.length > 0)
      this.context.log.warn(
        'the cluster has forgotten this disk; its messages were set aside and the node joins as new',
        { event: 'storage_forgotten', channels: stored.length },
      );
    this.coordinator.stateChanged();
  }

  private wait(obstacle: RosterObstacle): void {
    this.obstacle = obstacle;
    // Starting the first nodes of a cluster, or stopping the last ones, is not a fault.
    if (this.owner.host.phase !== 'ready') return;
    this.logWaiting(`durable channels are waiting: ${obstacle.text}`, obstacle.nodes);
  }

  private logWaiting(message: string, nodes: readonly string[]): void {
    const logged = `${message} ${nodes}`;
    if (logged !== this.logged) this.context.log.warn(message, { event: 'storage_waiting', nodes });
    this.logged = logged;
  }
}
