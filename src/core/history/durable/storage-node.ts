/** The part of durable history that only a node with a data directory has: its disk, its agent and its terms. */

import type { CoreContext } from '../../context.js';
import type { DurableBatch } from '../../frames/durable.js';
import type { GroupOwner } from '../leader/group.js';
import { LocalDisk } from './disk/local-disk.js';
import { formatDuration } from './disk/retention-clock.js';
import { LatencyMonitor } from './latency-monitor.js';
import { describeLag, isDiskLag } from './model/latency.js';
import type { TermDefinition } from './model/placement.js';
import { diskIdsOf, nodeIdsOf, openRosters, ruleSetsOf, storingMembers } from './model/roster.js';
import type { StorageStatus, StorageWarning } from './model/status.js';
import type { Store } from './model/store.js';
import type { TermDeps } from './replication/term-scope.js';
import type { ClusterState } from './roster/cluster-state.js';
import { type AgentDeps, RosterAgent } from './roster-agent.js';
import { Term } from './term.js';

const TICK_MS = 1000;
const STATES = { running: 'transferring', blocked: 'degraded', complete: 'settled' } as const;

export class StorageNode {
  readonly disk: LocalDisk;
  readonly agent: RosterAgent;
  private readonly latency: LatencyMonitor;
  private wasDamaged = false;
  /** The number of channels whose acknowledged messages this node has set aside. */
  private diverged = 0;
  private cancelTimer = (): void => {};

  constructor(
    private readonly context: CoreContext,
    private readonly owner: GroupOwner,
    private readonly cluster: ClusterState,
    store: Store,
    private readonly deps: Pick<AgentDeps, 'updateGateway'> & Pick<TermDeps, 'hasSubscribers'>,
  ) {
    this.disk = new LocalDisk(context, store, owner.host.ports.random, {
      healthChanged: (what) => this.healthChanged(what),
      evicting: (replica) => this.agent.term?.expiry.evicting(replica),
    });
    this.latency = new LatencyMonitor(context, owner.host.rpc, cluster, this.disk);
    this.agent = new RosterAgent(context, owner, cluster, this.disk, {
      createTerm: (definition, compared) => this.createTerm(definition, compared),
      updateGateway: deps.updateGateway,
    });
  }

  /** Reads the node record. The node must not join a cluster before this. */
  start(): void {
    this.disk.start();
    this.agent.readiness.storeOpened();
    const { rosters, replacesDamaged } = this.disk.identity.record;
    const sets = openRosters(rosters).map(ruleSetsOf).at(-1);
    this.wasDamaged = replacesDamaged;
    if (sets !== undefined) this.owner.policies.setRosterSets(sets ?? []);
    this.tick();
  }

  stop(): void {
    this.cancelTimer();
    this.agent.coordinator.stop();
    this.disk.journal.stop();
  }

  createTerm(definition: TermDefinition, compared?: readonly string[]): Term {
    const { disk, agent, context } = this;
    const { store, cache, journal, retention, identity } = disk;
    return new Term(definition, context, this.owner, {
      store,
      cache,
      journal,
      retention,
      compared,
      isRestored: identity.record.isRestored,
      isFull: (nodeId) => (nodeId === context.selfId ? disk.health.isFull : this.cluster.full.includes(nodeId)),
      hasSubscribers: this.deps.hasSubscribers,
      transferred: () => agent.coordinator.stateChanged(),
      progressed: () => void agent.progress++,
      replicated: (ms) => this.latency.replicated(ms),
      setAside: (channel) => {
        this.diverged++;
        context.log.error(
          'this node holds messages that are missing from the history, because a disk was reverted to an older state or was declared lost; they were saved in set-aside/ in the data directory',
          { event: 'storage_diverged', channel },
        );
      },
      failed: (member, why) => {
        context.log.warn('durable replication failed; the nodes are comparing their replicas again', { member, why });
        disk.changes.discard();
        agent.requestRoster();
      },
    });
  }

  private healthChanged(what: 'full' | 'retired' | 'slow'): void {
    const { agent } = this;
    // Ending the term stops all copies to this node at once. The leaders of the next one know that its disk is full.
    const stopsCopies = what === 'full' && this.disk.health.isFull && agent.term?.isSettled === false;
    if (what === 'retired' || stopsCopies) return agent.requestRoster();
    if (what === 'slow') agent.coordinator.restart();
    agent.coordinator.stateChanged();
  }

  private tick(): void {
    this.cancelTimer = this.context.clock.after(TICK_MS, () => this.tick());
    this.latency.tick();
    const hasAged = this.disk.tick();
    const { term } = this.agent;
    if (hasAged) term?.expiry.rescan();
    if (term?.isActive) term.tick();
    this.owner.reserveMemory(this.disk.cache.bytes);
  }

  receive(nodeId: string, batch: DurableBatch): void {
    const { term } = this.agent;
    // A participant sends batches only after the activation, which the coordinator may not have told this node yet.
    if (term?.number === batch.term && !term.isActive && term.links.has(nodeId)) this.agent.activate(term);
    this.agent.term?.receive(nodeId, batch);
  }

  status(): StorageStatus {
    const { store, identity, cache } = this.disk;
    const { diskId, rosters } = identity.record;
    const { placement, obstacle, missing, full, transfer } = this.cluster;
    const roster = placement?.roster ?? openRosters(rosters).at(-1);
    const leadership = this.agent.term?.leadership;
    const waiting = leadership ? leadership.reporter.waiting + leadership.stale.size + leadership.backfill.blocked : 0;
    return {
      diskId,
      clusterId: rosters?.clusterId ?? null,
      state: placement === null ? 'waiting' : STATES[transfer],
      obstacle,
      term: roster?.number ?? 0,
      members: roster === undefined ? [] : storingMembers(roster),
      missing,
      full,
      warnings: this.warnings(),
      comparedChannels: leadership?.review.count ?? 0,
      copiedBytes: leadership?.backfill.copiedBytes ?? 0,
      wasDamaged: this.wasDamaged,
      channels: store.totals.channels,
      entries: store.totals.entries,
      bytes: cache.bytes,
      waitingChannels: placement === null ? store.totals.channels : waiting,
    };
  }

  /** A roster has voters that store nothing only if fewer than three nodes store replicas. */
  private idleVoters(): string[] {
    const roster = this.cluster.placement?.roster;
    const members = diskIdsOf(roster?.members ?? []);
    return nodeIdsOf(roster?.voters.filter(({ diskId }) => !members.has(diskId)) ?? []);
  }

  private warnings(): StorageWarning[] {
    const { retention } = this.disk;
    const { lags } = this.latency;
    const self = [this.context.selfId];
    const warning = (reason: StorageWarning['reason'], nodes: readonly string[], text: string): StorageWarning[] =>
      nodes.length === 0 ? [] : [{ reason, nodes, text: text.replace('NODES', () => nodes.join(', ')) }];
    return [
      ...warning(
        'rules_differ',
        this.owner.policies.differing,
        `the history setting of NODES differs from that of ${self}; each channel keeps the most messages that any node allows`,
      ),
      ...warning(
        'clock_differs',
        retention.differing,
        "the clock of NODES differs from the other nodes' by more than a minute",
      ),
      ...warning(
        'downtime',
        retention.unconfirmedMs > 0 ? self : [],
        `the clock of NODES showed a downtime of ${formatDuration(retention.unconfirmedMs)}, which does not count toward ttlSeconds yet; correct the clock now if it is wrong`,
      ),
      ...warning(
        'slow_disk',
        this.cluster.slow.filter((nodeId) => !lags.has(nodeId) || isDiskLag(lags.get(nodeId)!)),
        'the disk of NODES syncs too slowly; the other nodes continue without it if they can',
      ),
      ...[...lags].flatMap(([nodeId, lag]) => warning('slow_replica', [nodeId], describeLag('NODES', lag))),
      ...warning(
        'node_away',
        nodeIdsOf(this.agent.absences.members),
        'the channels of NODES have one replica fewer until that node returns or storage.restartGraceSeconds have passed; if it will not return, run `lumesh storage remove NODE`',
      ),
      ...warning(
        'few_replicas',
        this.idleVoters(),
        'durable channels have fewer replicas than before, because NODES no longer stores any; start or repair that node, or add another',
      ),
      ...(this.agent.term?.expiry.maps.warnings() ?? []),
      ...(this.agent.term?.grace.warnings() ?? []),
      ...warning(
        'diverged',
        this.diverged > 0 ? self : [],
        `NODES saved messages of ${this.diverged} channels in set-aside/ in the data directory, because they are missing from the history`,
      ),
    ];
  }
}
