/** An operator who backs up a running cluster and restores it, with the per-node commands or with one cluster backup. */

import type { SeededRandom } from '../../world/random.js';
import type { Site } from '../../world/sim-node.js';
import type { DiskSnapshot } from '../../world/sim-store.js';
import type { DurableCluster } from '../durable-cluster.js';
import { rosterBlocker } from '../oracle/convergence.js';
import type { DurableSite } from '../site.js';
import { ClusterBackup, type Copies, type RestoredDisks } from './cluster-backup.js';
import type { FaultTimers } from './fault-timers.js';

/** The operator repeats a cluster backup that was refused. */
const MAX_ATTEMPTS = 40;
const JOB_MS = 60_000;
const MIN_RESTORE_MS = 100;

/** A part of the oracle that a restore affects. */
interface Restorable {
  /** Called when a backup begins. The returned function is called after the disks have been restored from it. */
  checkpoint(): () => void;
  /** Called when all stores have been copied. `isShared` is true if one snapshot restores all nodes. */
  backupEnded?(isShared: boolean): void;
}

interface Backup {
  readonly disks: RestoredDisks;
  readonly rollbacks: readonly (() => void)[];
}

export interface RestoreOptions {
  /** True if the operator forgets to stop the gateways. */
  readonly keepsGateways?: boolean;
  /** How long the nodes with disks stay stopped. */
  readonly downMs?: number;
}

export class Backups {
  readonly models: Restorable[] = [];
  readonly command: ClusterBackup;
  private latest: Backup | null = null;
  private isJobRunning = false;

  constructor(
    private readonly cluster: DurableCluster,
    private readonly timers: FaultTimers,
    private readonly random: SeededRandom,
    private readonly firstChannel: string,
  ) {
    this.command = new ClusterBackup(cluster, timers, random);
  }

  /** Marks the start of a backup. Call the returned function if the backup succeeds. */
  private begin(): (copies: Copies) => void {
    const rollbacks = this.models.map((model) => model.checkpoint());
    return ({ disks, isShared }) => {
      this.latest = { disks, rollbacks };
      for (const model of this.models) model.backupEnded?.(isShared);
    };
  }

  /** Copies the stores one after another. The backup is discarded if the membership changes meanwhile. */
  take(then: () => void): void {
    const cluster = this.cluster;
    this.timers.whenSettled((isSettled) => {
      if (!isSettled) return then();
      const term = cluster.rosters.newestSettled()!.number;
      const complete = this.begin();
      const disks = new Map<DurableSite, DiskSnapshot>();
      const copy = ([site, ...rest]: DurableSite[]): void => {
        if (rosterBlocker(cluster) !== null || cluster.rosters.newestSettled()!.number !== term) return then();
        cluster.note(site.nodeId, 'is backed up');
        disks.set(site, site.disk.snapshot());
        if (rest.length > 0)
          return this.timers.later(this.random.logUniform(rest.length === 1 ? 1000 : 20, 4000), () => copy(rest));
        complete({ disks, isShared: false });
        then();
      };
      const sites = this.random.shuffle(cluster.sites.filter((site) => cluster.isUp(site)));
      // The copies of a channel and of its dead letters are furthest apart if the channel's replicas come first.
      const rank = ({ disk }: DurableSite): number => (disk.logs.has(this.firstChannel) ? 0 : 1);
      copy(this.random.chance(0.5) ? sites : sites.sort((a, b) => rank(a) - rank(b)));
    });
  }

  /** Runs one cluster backup through the API of the site, and reports whether it succeeded. */
  takeClusterBackup(api: DurableSite, done: (isTaken: boolean) => void): void {
    const { cluster } = this;
    const complete = this.begin();
    this.command.run(api, (copies) => {
      if (copies === null) {
        cluster.count('cluster backups refused');
        return done(false);
      }
      cluster.count(`cluster backups of ${copies.isShared ? 'one store' : 'several stores'}`);
      if (cluster.sites.some((site) => site.node !== null && !copies.disks.has(site)))
        cluster.count('cluster backups without an absent node');
      complete(copies);
      done(true);
    });
  }

  /** Repeats a cluster backup in the background until it succeeds, so that the next faults can strike during it. */
  startJob(): void {
    const attempt = (left: number): void =>
      this.takeClusterBackup(this.random.pick(this.cluster.sites), (isTaken) => {
        this.isJobRunning = !isTaken && left > 1;
        if (this.isJobRunning) this.timers.later(this.random.logUniform(20, 500), () => attempt(left - 1));
      });
    if (this.isJobRunning) return;
    this.isJobRunning = true;
    attempt(MAX_ATTEMPTS);
  }

  afterJob(then: () => void): void {
    this.timers.when(() => !this.isJobRunning, JOB_MS, then);
  }

  /**
   * Stops all nodes, replaces every store with its copy or with an empty one, and starts the nodes again. They must all
   * return while the cluster waits for them, so no further fault strikes until it has settled.
   */
  restore(then: () => void, { keepsGateways = false, downMs = 0 }: RestoreOptions = {}): void {
    const { cluster, timers } = this;
    const latest = this.latest;
    if (latest === null) return then();
    const gateways = cluster.gateways.filter((site) => cluster.isUp(site));
    if (!keepsGateways || gateways.length === 0) return this.replaceDisks(latest, gateways, downMs, then);
    cluster.count('restores with a running gateway');
    cluster.powerLoss();
    for (const site of cluster.sites) timers.cancelStart(site);
    // A real restore takes long enough for the gateways to pass on the last responses of the stopped nodes.
    const pauseMs = Math.max(0, ...gateways.map(({ node }) => node!.stalledUntil - cluster.world.time.now));
    timers.later(pauseMs + MIN_RESTORE_MS, () => {
      for (const site of cluster.sites) cluster.world.network.discardSent(cluster.place(site));
      this.replaceDisks(latest, [], downMs, then);
    });
  }

  /** Also restarts the given gateways. */
  private replaceDisks(latest: Backup, gateways: readonly Site[], downMs: number, then: () => void): void {
    const { cluster, timers, random } = this;
    for (const site of gateways) cluster.crash(site, true);
    cluster.powerLoss();
    cluster.heal();
    cluster.note('world', 'restores the backup');
    cluster.count('restores');
    for (const site of cluster.sites) {
      const copy = latest.disks.get(site);
      site.isRetired = false;
      if (copy !== undefined) site.disk.restore(copy);
      else cluster.loseDisk(site, 'wipe');
      if (site.node !== null) timers.startAfter(site, downMs + random.logUniform(1, 500));
    }
    for (const site of gateways) timers.later(random.logUniform(1, 500), () => cluster.start(site, cluster.sites));
    cluster.rosters.highestTerm = 0;
    for (const rollBack of latest.rollbacks) rollBack();
    timers.later(downMs + 500, () => timers.whenSettled(then));
  }
}
