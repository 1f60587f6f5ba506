/** Runs the workload of ordered batches on a durable channel. */
import { OrderedLoad } from '../../workloads/ordered-load.js';
import type { WorkloadHost } from './host.js';

export function durableOrderedBatches(sim: WorkloadHost): OrderedLoad {
  const { cluster } = sim;
  const { rosters, coverage } = cluster;
  return new OrderedLoad({
    cluster,
    report: (invariant, text, channel) => sim.report(invariant, text, channel),
    count: (name) => cluster.count(name),
    // A restore and forgotten disks can lose confirmed messages.
    mayHaveForked: (channel) => coverage.has('restores') || rosters.mayReset(channel) || rosters.uncopied.has(channel),
    isInCluster: (node) => sim.workload.isInCluster(node),
  });
}
