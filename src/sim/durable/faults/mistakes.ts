/** The faults that an operator causes: wrong clocks, outdated rules, gateways that come and go, and forgotten disks. */

import type { HistoryRule } from '../../../core/mesh-options.js';
import type { SeededRandom } from '../../world/random.js';
import type { DurableCluster } from '../durable-cluster.js';
import { rosterBlocker } from '../oracle/convergence.js';
import type { DurableScenario } from '../scenario.js';
import type { DurableSite } from '../site.js';
import type { DurableWorkload } from '../workloads/workload.js';

/** Two hours and three years. */
const LARGE_ERRORS_MS = [7_200_000, 94_608_000_000];

/** The `history` settings of a misconfigured node. Undefined stands for a missing setting. */
const WRONG_RULES: readonly (readonly HistoryRule[] | undefined)[] = [
  undefined,
  [],
  [{ channels: ['*'], size: 1, ttlMs: 100 }],
  [{ channels: ['*'], size: 1, ttlMs: 100, durable: true }],
];

export class Mistakes {
  constructor(
    private readonly scenario: DurableScenario,
    private readonly cluster: DurableCluster,
    private readonly workload: DurableWorkload,
    private readonly random: SeededRandom,
  ) {}

  /**
   * Makes wall clocks wrong or corrects them, often across a restart. The guarantee covers any error of one clock among
   * three or more nodes, and errors of more than five minutes on any number of nodes if they last less than 30
   * minutes, so a run has only one kind.
   */
  stepClocks(trigger: DurableSite): void {
    const { cluster, random, scenario } = this;
    const isIdle = scenario.profile === 'idle';
    if (isIdle && (scenario.nodes < 3 || scenario.startsOlder)) return;
    const isSingle = isIdle || (scenario.seed % 2 === 0 && scenario.nodes >= 3);
    const sizeMs = isSingle && !isIdle ? random.logUniform(100, 600_000) : random.pick(LARGE_ERRORS_MS);
    const errorMs = random.pick([-1, 0, 1, 1]) * sizeMs;
    const restarts = random.chance(0.7);
    for (const site of isSingle ? cluster.sites.slice(0, 1) : random.chance(0.5) ? cluster.sites : [trigger]) {
      if (restarts) cluster.crash(site, false);
      cluster.setClock(site, errorMs);
    }
    cluster.count('wrong clocks');
  }

  /** Restarts one node with other rules. It is always the same node, because two nodes may decide to delete. */
  changeRules(): void {
    const { cluster } = this;
    const { nodes, seed } = this.scenario;
    if (nodes < 2) return;
    const site = cluster.sites[seed % nodes];
    site.history = this.random.pick(WRONG_RULES);
    cluster.note(site.nodeId, `gets the history setting ${JSON.stringify(site.history)}`);
    cluster.crash(site, false);
    cluster.count('wrong rules');
  }

  /** Starts a node without a data directory, or stops it. */
  toggleGateway(): void {
    const { cluster, random } = this;
    const site = random.pick(cluster.gateways);
    if (!cluster.isUp(site)) {
      if (random.chance(0.5)) site.history = undefined;
      cluster.start(site, cluster.sites);
      cluster.count('gateways started');
    } else if (random.chance(0.5) || site.node!.mesh.phase !== 'ready') cluster.crash(site, random.chance(0.3));
    else
      cluster.leave(
        site,
        (node) => this.workload.drain(node),
        () => {},
      );
  }

  /** Brings back one host whose disk the cluster has forgotten. It must not bring back its messages. */
  returnForgottenDisk(): void {
    const { cluster } = this;
    if (rosterBlocker(cluster) !== null || this.cluster.partition !== null) return;
    const forgotten = cluster.storingNodes.flatMap(({ site }) => site.disk!.nodeRecord?.rosters?.forgotten ?? []);
    const isForgotten = ({ disk }: DurableSite): boolean =>
      forgotten.some(({ diskId }) => diskId === disk.nodeRecord?.diskId);
    // A forgotten majority that returned together would be a second cluster.
    if (cluster.sites.some((site) => !site.isRetired && isForgotten(site))) return;
    const site = cluster.sites.find((one) => one.isRetired && isForgotten(one));
    if (site === undefined) return;
    site.isRetired = false;
    cluster.preventSecondCluster(site);
    cluster.boot(site);
    cluster.count('forgotten disks that returned');
  }
}
