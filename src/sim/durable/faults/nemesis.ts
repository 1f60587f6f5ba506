/** Injects the planned faults of a durable run one after another, and restarts the processes that end. */

import type { StoreBatch } from '../../../core/history/durable/model/store.js';
import { SeededRandom } from '../../world/random.js';
import type { SimNode } from '../../world/sim-node.js';
import type { DiskSnapshot } from '../../world/sim-store.js';
import { type DurableCluster, statusOf } from '../durable-cluster.js';
import { rosterBlocker } from '../oracle/convergence.js';
import { replicasIn } from '../oracle/roster-model.js';
import type { DurableScenario, FaultKind, FaultWindow } from '../scenario.js';
import type { DurableSite } from '../site.js';
import type { DurableWorkload, Report } from '../workloads/workload.js';
import { Backups } from './backups.js';
import { FaultTimers } from './fault-timers.js';
import { ForeignNode } from './foreign-node.js';
import { Freeze } from './freeze.js';
import { IdleTime } from './idle-time.js';
import { Mistakes } from './mistakes.js';
import { Rollout } from './rollout.js';
import { SlowFaults } from './slow-faults.js';

/** The longest time that a disk fault waits for the cluster to be able to tolerate it. */
const TOLERANCE_WAIT_MS = 3000;
/** The longest time that a stale disk suspends the other faults. A cluster that has not settled by then is stuck. */
const STALE_WAIT_MS = 30_000;

/** The faults that take time. The next fault waits until they have ended. */
type Procedure = Extract<
  FaultKind,
  | ('staleDisk' | 'stragglers' | 'longPartition' | 'lateResponses' | 'foreignNode')
  | ('slowMember' | 'freeze' | 'rejectLink')
  | ('rollingRestart' | 'rollingReplacement' | 'backup' | 'restore')
>;

function windowsOf({ disk }: DurableSite, { node, changes }: StoreBatch): FaultWindow[] {
  const isRoster = node?.rosters && JSON.stringify(node.rosters) !== JSON.stringify(disk.nodeRecord?.rosters);
  const windows = changes.flatMap(({ stored, head, operations }): FaultWindow[] => {
    const before = disk.logs.get(stored.channel)?.head;
    const isTransfer = head?.term !== before?.term || Boolean(before?.holes.length);
    return [
      ...(isTransfer ? (['transfer'] as const) : []),
      ...operations.flatMap(({ kind }) => (kind === 'add' ? ('entry' as const) : [])),
    ];
  });
  return isRoster ? ['roster', ...windows] : windows;
}

export class DurableNemesis {
  /** True once all planned faults have struck. */
  isDone = false;
  /** True if more disks were lost than the guarantee covers. */
  hadDisaster = false;
  private next = 0;
  /** The window that the next fault waits for, and the function that triggers it. */
  private armed: { readonly window: FaultWindow; readonly strike: (site: DurableSite) => void } | null = null;
  /** Counts the network faults, so that the end of one does not heal its successor. */
  private networkFaults = 0;
  /** Counts the reverted disks, so that an earlier shutdown does not stop a node while the cluster repairs one. */
  private revertedDisks = 0;
  private readonly snapshots = new Map<DurableSite, DiskSnapshot>();
  private readonly random: SeededRandom;
  private readonly timers: FaultTimers;
  private readonly idleTime: IdleTime;
  private readonly foreignNode: ForeignNode;
  private readonly rollout: Rollout;
  private readonly slowFaults: SlowFaults;
  private readonly freeze: Freeze;
  readonly backups: Backups;
  readonly mistakes: Mistakes;

  constructor(
    private readonly scenario: DurableScenario,
    private readonly cluster: DurableCluster,
    private readonly workload: DurableWorkload,
    report: Report,
  ) {
    this.random = new SeededRandom(scenario.seed, 'durable faults');
    this.mistakes = new Mistakes(scenario, cluster, workload, this.random);
    this.timers = new FaultTimers(cluster);
    this.idleTime = new IdleTime(scenario, cluster, workload, this.random);
    this.rollout = new Rollout(cluster, workload, this.timers, this.random, report);
    this.slowFaults = new SlowFaults(cluster, this.timers, report);
    this.freeze = new Freeze(cluster, this.timers, report);
    this.foreignNode = new ForeignNode(cluster, this.timers, this.random);
    this.backups = new Backups(cluster, this.timers, this.random, scenario.channels[0]?.name ?? '');
  }

  /** Starts the first nodes. In most runs, the faults begin once those nodes have formed a cluster. */
  begin(): void {
    const { cluster, random, scenario } = this;
    for (const site of cluster.sites.slice(0, scenario.nodes)) this.timers.startAfter(site, random.between(0, 100));
    if (scenario.profile === 'mistakes' || scenario.profile === 'backups')
      this.timers.later(random.between(0, 2000), () => this.mistakes.toggleGateway());
    if (scenario.profile === 'gateways' || scenario.profile === 'slow')
      for (const site of cluster.gateways)
        this.timers.later(random.between(0, 100), () => cluster.start(site, cluster.sites));
    if (random.chance(0.1) && scenario.profile !== 'gateways') return this.planNext();
    const isServing = (): boolean =>
      scenario.channels.length > 0 ? this.workload.acknowledged.size > 0 : cluster.rosters.newestSettled() !== null;
    this.timers.when(isServing, STALE_WAIT_MS, () => this.planNext());
  }

  /** Ends all temporary faults. A pause in progress runs to its end. */
  stop(): void {
    this.timers.stop();
    this.armed = null;
    this.repair();
  }

  private repair(): void {
    this.networkFaults++;
    this.cluster.heal();
    this.slowFaults.repair();
    for (const { disk } of this.cluster.sites) {
      disk.extraSyncMs = 0;
      disk.resume();
      disk.isNearlyFull = false;
      disk.failsNextSync = false;
    }
  }

  /** Restarts most processes that end. The others stay down until a `restart` fault or the end of the run. */
  onEnd(site: DurableSite): void {
    this.timers.cancelStart(site);
    if (this.scenario.faults.length === 0 || this.random.chance(0.15)) return;
    this.timers.startAfter(site, this.random.logUniform(20, 3000));
  }

  /** Triggers the next fault if it waits for a batch like this one. */
  onWrite(site: DurableSite, batch: StoreBatch): void {
    const { armed, random } = this;
    if (armed === null || !windowsOf(site, batch).includes(armed.window) || random.chance(0.5)) return;
    this.armed = null;
    // The fault strikes during the sync, or just after it while the confirmation is in flight.
    const delayMs =
      random.between(0, 1.5 * site.disk.syncMs()) + (random.chance(0.3) ? this.scenario.latency.minMs : 0);
    this.timers.later(delayMs, () => armed.strike(site));
  }

  private planNext(): void {
    const fault = this.scenario.faults[this.next++];
    if (fault === undefined) {
      this.isDone = true;
      return;
    }
    const { kind, window, delayMs } = fault;
    const armed = { window, strike: (site: DurableSite) => this.strike(kind, site) };
    const needsTolerance = kind === 'loseDisk' || kind === 'staleDisk';
    this.takeSnapshot();
    this.timers.when(
      () => !needsTolerance || this.cluster.rosters.toleratesDiskLoss(),
      TOLERANCE_WAIT_MS,
      () => {
        if (window !== 'timer') this.armed = armed;
        this.timers.later(delayMs, () => {
          if (window !== 'timer' && this.armed !== armed) return;
          this.armed = null;
          armed.strike(this.anySite());
        });
      },
    );
  }

  /** Picks a running site if there is one. */
  private anySite(): DurableSite {
    const { cluster, random } = this;
    return cluster.storingNodes.length > 0 ? (random.pick(cluster.storingNodes).site as DurableSite) : cluster.sites[0];
  }

  private strike(kind: FaultKind, trigger: DurableSite): void {
    const { cluster, random } = this;
    // The other participants of a write are as interesting as the node that makes it.
    const site = random.chance(0.7) ? trigger : this.anySite();
    const states = cluster.storingNodes.map(statusOf);
    const isPreparing = cluster.sites.some(({ disk }) => disk.unsynced?.node?.rosters?.unsettled.length);
    if (isPreparing || states.some(({ state, term }) => state === 'waiting' && term > cluster.rosters.highestTerm))
      cluster.count('faults between prepare and activation');
    if (states.some(({ state }) => state === 'transferring')) cluster.count('faults during a transfer');
    if (cluster.partition !== null && (kind === 'join' || kind === 'leave'))
      cluster.count('joins and leaves in a partition');
    cluster.count('faults');
    const next = (): void => {
      // The quiet period after idle time lasts for one further fault.
      this.workload.isQuiet &&= kind === 'idle';
      this.planNext();
    };
    if (kind in this.procedures) return this.procedures[kind as Procedure](next, site);
    this.actions[kind as Exclude<FaultKind, Procedure>](site);
    next();
  }

  private readonly procedures: Readonly<Record<Procedure, (then: () => void, site: DurableSite) => void>> = {
    staleDisk: (then) => this.staleDisk(then),
    stragglers: (then) => (this.mayMissWrites() ? this.returnWithoutReplicas(then) : this.stragglers(then)),
    lateResponses: (then) => this.lateResponses(then),
    longPartition: (then, site) => this.longPartition(site, then),
    foreignNode: (then) => this.foreignNode.visit(then),
    rollingRestart: (then) => this.rollout.run('restart', then),
    rollingReplacement: (then) => this.rollout.run('replace', then),
    slowMember: (then, site) => this.slowFaults.slowMember(site, then),
    rejectLink: (then) => this.whenRepaired(() => this.slowFaults.rejectLink(then), then),
    freeze: (then) => this.whenRepaired(() => this.freeze.run(this.scenario.hasConsumers === true, then), then),
    backup: (then) => this.backups.take(then),
    restore: (then) =>
      this.backups.afterJob(() => {
        // A node whose disk stalls would miss the start of the restored cluster.
        this.repair();
        const keepsGateways = this.scenario.profile === 'backups' && this.random.chance(0.5);
        // During a long restore, the gateways declare the stopped nodes dead.
        this.backups.restore(then, keepsGateways ? { keepsGateways, downMs: this.random.pick([0, 0, 8000]) } : {});
      }),
  };

  private readonly actions: Readonly<Record<Exclude<FaultKind, Procedure>, (site: DurableSite) => void>> = {
    clusterBackup: () => this.backups.startJob(),
    absence: (site) => {
      this.cluster.crash(site, false);
      this.timers.cancelStart(site);
    },
    idle: () => this.idleTime.pass(),
    trialStart: () => this.idleTime.startSparesOnce(),
    outage: () => this.idleTime.outage(),
    crash: (site) => this.cluster.crash(site, this.random.chance(0.4)),
    powerLoss: () => {
      this.cluster.count('power losses');
      this.cluster.powerLoss();
    },
    pause: (site) => this.cluster.stall(site, this.random.logUniform(50, 5000)),
    restart: () => {
      for (const site of this.cluster.sites) if (site.node !== null) this.cluster.boot(site);
    },
    partition: (site) => this.partition(site),
    cut: (site) => this.cut(site),
    reset: (site) => {
      const other = this.anySite();
      if (other !== site) this.cluster.reset(site, other);
    },
    accuse: (site) => {
      const other = this.anySite();
      if (other !== site) this.cluster.accuse(other, site);
    },
    join: () => {
      // A node that must not start a cluster would also prevent the first nodes from starting one.
      const abstains = this.cluster.sites.some(({ storage }) => storage!.bootstrap! > this.scenario.nodes);
      if (abstains && this.cluster.rosters.newestSettled() === null) return;
      const spare = this.cluster.sites.slice(this.scenario.nodes).filter(({ node }) => node === null);
      for (const site of spare.slice(
        0,
        this.scenario.profile === 'transfers' ? spare.length : this.random.integer(1, 3),
      ))
        this.timers.startAfter(site, this.random.logUniform(1, 200));
    },
    leave: (site) => this.leave(site),
    shutdown: () => {
      const { revertedDisks } = this;
      const spreadMs = this.random.logUniform(1, 1000);
      for (const site of this.cluster.sites)
        this.timers.later(this.random.between(0, spreadMs), () => {
          if (revertedDisks === this.revertedDisks) this.leave(site);
        });
    },
    loseDisk: (site) => {
      if (!this.cluster.rosters.toleratesDiskLoss()) return;
      if (this.random.chance(0.4)) this.cluster.powerLoss();
      this.loseDisk(site);
      if (this.hasLostPurgedMessages()) this.hadDisaster = true;
      else this.cluster.count('disks lost within the guarantee');
    },
    slowDisk: ({ nodeId, disk }) => {
      const ms = this.random.logUniform(20, 6000);
      this.cluster.note(nodeId, `has a disk that stalls for ${ms.toFixed()} ms`);
      disk.stall(ms);
    },
    failSync: ({ disk }) => {
      disk.failsNextSync = true;
    },
    fullDisk: ({ nodeId, disk }) => {
      this.cluster.note(nodeId, 'has a nearly full disk');
      disk.isNearlyFull = true;
      this.timers.later(this.random.logUniform(200, 4000), () => {
        disk.isNearlyFull = false;
      });
    },
    clockStep: (site) => this.mistakes.stepClocks(site),
    wrongRules: () => this.mistakes.changeRules(),
    gateway: () => this.mistakes.toggleGateway(),
    slowSyncs: ({ nodeId, disk }) => {
      this.cluster.note(nodeId, 'has a disk on which every sync is slow');
      this.cluster.count('slow disks');
      disk.extraSyncMs = this.random.logUniform(800, 5000);
      this.timers.later(this.random.logUniform(3000, 15_000), () => {
        disk.extraSyncMs = 0;
      });
    },
    forgottenReturns: () => this.mistakes.returnForgottenDisk(),
    disaster: () => this.disaster(),
    forget: () => this.forgetLostNodes(),
  };

  /** Ends the other faults, and calls `act` once all nodes are ready and have the same view. */
  private whenRepaired(act: () => void, otherwise: () => void): void {
    const { cluster, timers } = this;
    const isConnected = ({ mesh, endpoint }: SimNode): boolean =>
      mesh.phase === 'ready' &&
      // A node does not know of a reset until it has arrived.
      endpoint.simLinks.every(({ ending }) => ending === null) &&
      mesh.cluster.digest() === cluster.nodes[0].mesh.cluster.digest() &&
      mesh.cluster
        .members()
        .every(({ state, settled, relayedBy }) => state === 'alive' && settled && relayedBy === null);
    const isCalm = (): boolean =>
      this.slowFaults.haveEnded &&
      rosterBlocker(cluster) === null &&
      cluster.nodes.every(isConnected) &&
      cluster.storingNodes.every((node) => statusOf(node).warnings.length === 0);
    this.repair();
    timers.whenSettled(() => timers.when(isCalm, STALE_WAIT_MS, () => (isCalm() ? act() : otherwise())));
  }

  private leave(site: DurableSite): void {
    // A process that is still joining has no graceful leave to perform, so it just exits.
    if (site.node?.mesh.phase === 'joining') this.cluster.crash(site, false);
    else
      this.cluster.leave(
        site,
        (node) => this.workload.drain(node),
        () => {},
      );
  }

  /** The cluster must keep a majority while one node is away and two more are late. */
  private mayMissWrites(): boolean {
    const { nodes, restartGraceMs } = this.scenario;
    return nodes >= 6 && restartGraceMs > 0 && this.random.chance(0.5);
  }

  /** Lets one replica of a channel miss messages while it is away, and return while the other replicas are down. */
  private returnWithoutReplicas(then: () => void): void {
    const { cluster, timers } = this;
    const roster = cluster.rosters.newestSettled();
    if (roster === null) return then();
    const { name } = this.random.pick(this.scenario.channels);
    const [away, ...others] = replicasIn(roster, name).map(
      (one) => cluster.sites.find(({ nodeId }) => nodeId === one.nodeId)!,
    );
    cluster.crash(away, false);
    timers.later(1500, () => this.workload.burst(name, 2));
    timers.later(2000, () => {
      for (const site of others) {
        cluster.crash(site, false);
        timers.startAfter(site, 4000);
      }
      timers.startAfter(away, 1);
      timers.later(4000, then);
    });
  }

  /**
   * Cuts all power while only the leader of a channel has synced a burst of messages. The leader, or all replicas,
   * return after the cluster has stopped waiting for them.
   */
  private stragglers(then: () => void): void {
    const { cluster, random, scenario } = this;
    const roster = cluster.rosters.newestSettled();
    if (roster === null) return then();
    const { name } = random.pick(scenario.channels);
    const replicas = replicasIn(roster, name).map((one) => cluster.sites.find(({ nodeId }) => nodeId === one.nodeId)!);
    const late = random.chance(0.5) ? replicas : replicas.slice(0, 1);
    const lateMs = scenario.coldStartMs + random.between(1000, 2500);
    for (const { disk } of replicas.slice(1)) disk.stall(200);
    this.workload.burst(name, 1);
    this.timers.later(50, () => this.workload.burst(name, 8));
    this.timers.later(190, () => {
      cluster.count('power losses');
      cluster.powerLoss();
      for (const site of cluster.sites)
        if (site.node !== null) this.timers.startAfter(site, late.includes(site) ? lateMs : random.between(1, 100));
      this.timers.later(lateMs, then);
    });
  }

  // ── Network ──

  /** Heals the network after a random time, unless another network fault has begun. */
  private healLater(shortestMs: number): void {
    const fault = ++this.networkFaults;
    this.timers.later(this.random.logUniform(shortestMs, 8000), () => {
      if (fault === this.networkFaults) this.cluster.heal();
    });
  }

  private partition(site: DurableSite): void {
    const { cluster, random } = this;
    const others = random.shuffle(cluster.sites.filter((other) => other !== site));
    if (others.length === 0) return;
    if (cluster.partition !== null) cluster.heal();
    const gateways = cluster.gateways.filter(() => random.chance(0.5));
    cluster.split([site, ...others.slice(0, random.below(Math.ceil(others.length / 2)))], gateways);
    // Frames that were in flight are lost with their links, or else arrive when the network heals.
    if (random.chance(0.5)) for (const other of cluster.partition!.sides[1]) cluster.reset(site, other);
    this.healLater(1000);
  }

  /**
   * Cuts off a node and a gateway with subscribers, and publishes to every channel once the others have continued. The
   * node usually returns first. The gateway returns when the workload has stopped, so no later message reveals a gap.
   */
  private longPartition(site: DurableSite, then: () => void): void {
    const { cluster, random, timers, workload } = this;
    const gateway = random.pick(cluster.gateways);
    this.repair();
    if (gateway.node?.alive && gateway.node.mesh.phase === 'ready') workload.subscribeAll(gateway.node);
    timers.later(300, () => cluster.split([site], [gateway]));
    timers.later(random.between(2600, 3500), () => {
      for (const { name } of this.scenario.channels) workload.burst(name, 1);
      timers.later(300, () => {
        if (random.chance(0.8)) cluster.rejoin(site, gateway);
        then();
      });
    });
  }

  /** Delays the responses of a channel's leader beyond the request timeout, for the nodes that its syncs do not need. */
  private lateResponses(then: () => void): void {
    const { cluster } = this;
    const roster = cluster.rosters.newestSettled();
    if (roster === null) return then();
    const replicas = replicasIn(roster, this.scenario.channels[0].name).map(({ nodeId }) => nodeId);
    const leader = cluster.sites.find(({ nodeId }) => nodeId === replicas[0])!;
    for (const site of cluster.sites) if (!replicas.includes(site.nodeId)) cluster.hold(leader, site, ['data']);
    this.timers.later(this.random.between(2100, 4000), () => {
      this.repair();
      then();
    });
  }

  /** Blocks the route between two nodes in one or both directions. */
  private cut(site: DurableSite): void {
    const { cluster, random } = this;
    const other = this.anySite();
    if (other === site) return;
    cluster.hold(site, other, random.chance(0.5) ? [random.pick(['control', 'data'] as const)] : undefined);
    if (random.chance(0.5)) cluster.hold(other, site);
    this.healLater(100);
  }

  // ── Disks ──

  private loseDisk(site: DurableSite): void {
    const { cluster, random } = this;
    const remaining = cluster.sites.filter((other) => other !== site && !other.isRetired);
    this.snapshots.delete(site);
    cluster.loseDisk(site, random.pick(['damage', 'wipe', remaining.length >= 2 ? 'retire' : 'wipe'] as const));
    // A node without data is most dangerous if it returns first.
    if (random.chance(0.5)) this.timers.startAfter(site, 1);
  }

  /** With two replicas, a failed purge can leave its messages on one disk. An operator must forget that disk if it is lost. */
  private hasLostPurgedMessages(): boolean {
    const { rosters } = this.cluster;
    return (
      rosters.newestSettled()?.replicas === 2 &&
      this.workload.models.some(
        ({ failedPurges, channel }) => failedPurges > 0 && rosters.lacksRemovedEntry(channel.name),
      )
    );
  }

  private takeSnapshot(): void {
    const site = this.anySite();
    const wantsSnapshot = this.scenario.faults.some(({ kind }) => kind === 'staleDisk') && !this.snapshots.has(site);
    if (wantsSnapshot && this.cluster.rosters.toleratesDiskLoss() && site.disk.nodeRecord?.rosters?.settled)
      this.snapshots.set(site, site.disk.snapshot());
  }

  /**
   * Rolls a disk back to a backup. The guarantee covers this only while the other replicas come back, so all nodes are
   * started, and no further fault strikes until the cluster has settled.
   */
  private staleDisk(then: () => void): void {
    const { cluster, random } = this;
    if (this.snapshots.size === 0 || !cluster.rosters.toleratesDiskLoss()) return then();
    const [site, backup] = random.pick([...this.snapshots]);
    const isCalm = rosterBlocker(cluster) === null && cluster.partition === null;
    const isPaused = cluster.nodes.some(({ stalledUntil }) => stalledUntil > cluster.world.time.now);
    if (!isCalm || isPaused || random.chance(0.7)) cluster.powerLoss();
    cluster.crash(site, false);
    this.repair();
    this.snapshots.clear();
    this.revertedDisks++;
    cluster.revertDisk(site, backup);
    for (const model of this.workload.models) {
      const stored = site.disk.logs.get(model.channel.name);
      if (stored !== undefined && cluster.rosters.revivable.has(model.channel.name)) model.allowRevival(stored.head);
    }
    for (const other of cluster.sites) if (other.node !== null) this.timers.startAfter(other, random.between(1, 400));
    this.timers.later(500, () => this.timers.when(() => rosterBlocker(cluster) === null, STALE_WAIT_MS, then));
  }

  /** Destroys several disks at once. At least one disk that knows the cluster remains. */
  private disaster(): void {
    const { cluster, random } = this;
    const holders = random.shuffle(cluster.sites.filter(({ disk }) => disk.nodeRecord?.rosters?.settled));
    if (holders.filter(({ isRetired }) => !isRetired).length < 2) return;
    this.hadDisaster = true;
    cluster.count('disasters');
    if (random.chance(0.5)) cluster.powerLoss();
    const victims = holders.filter(({ isRetired }) => !isRetired).slice(1);
    for (const site of victims.slice(0, random.integer(2, Math.max(2, victims.length)))) this.loseDisk(site);
  }

  /** Acts as an operator who forgets the nodes that one node reports as missing, if their disks are really lost. */
  forgetLostNodes(): void {
    const { cluster } = this;
    const { node } = this.anySite();
    if (!this.hadDisaster || !node?.alive) return;
    cluster.world.time.at(cluster.world.time.now, node, () => {
      const { missing } = statusOf(node);
      for (const nodeId of new Set(missing.map((disk) => disk.nodeId))) {
        if (missing.some((disk) => disk.nodeId === nodeId && cluster.rosters.exists(disk))) continue;
        cluster.count('forget commands');
        cluster.forget(node, nodeId);
      }
    });
  }
}
