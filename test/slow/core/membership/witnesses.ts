/** Simulated nodes whose cut-off detectors reach each other through a load balancer without health checks. */
import { CutOffDetector } from '../../../../src/core/membership/cut-off-detector.js';
import type { Cluster } from '../../../../src/sim/world/cluster.js';
import { SeededRandom } from '../../../../src/sim/world/random.js';
import type { SimNode } from '../../../../src/sim/world/sim-node.js';

const isReady = ({ mesh }: SimNode) => mesh.notReadyReasons().length === 0;

export class Witnesses {
  /** The ID of a node for each time that it has stopped serving. */
  readonly stops: string[] = [];
  readonly problems = new Map<string, string | null>();
  requests = 0;
  /** Returns the nodes behind the load balancer. */
  targets = () => this.cluster.nodes;
  private readonly random: SeededRandom;

  constructor(private readonly cluster: Cluster) {
    this.random = new SeededRandom(cluster.world.seed, 'load balancer');
    for (const node of cluster.nodes) this.add(node);
  }

  get serving(): string[] {
    return this.cluster.nodes
      .filter(isReady)
      .map(({ nodeId }) => nodeId)
      .sort();
  }

  add(node: SimNode): void {
    const { partition } = node.mesh;
    const detector = new CutOffDetector({
      clock: node.clock,
      random: this.random,
      ask: (done) => this.forward(node, done),
      contact: () => partition.contact(),
      measureSide: (done) => partition.measureOwnSide(done),
      cutOffChanged: (witness) => {
        partition.isCutOff = witness !== null;
        if (witness !== null) this.stops.push(node.nodeId);
      },
      problemChanged: (problem) => this.problems.set(node.nodeId, problem),
    });
    this.cluster.world.time.turn(node, () => detector.start());
  }

  private forward(node: SimNode, done): void {
    const { time } = this.cluster.world;
    const later = (host, fn) => void time.at(time.now + this.random.between(1, 30), host, fn);
    const respond = (outcome) => later(node, () => done(outcome));
    this.requests++;
    if (this.targets().length === 0) return respond({ kind: 'failed', problem: 'unreachable' });
    const witness = this.random.pick(this.targets());
    later(witness, () => witness.mesh.partition.respondAsWitness(node.mesh, () => isReady(witness), respond));
  }
}
