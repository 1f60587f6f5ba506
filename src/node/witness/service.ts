/** Runs the detector of core/membership/cut-off-detector.ts, and stops and resumes serving as it decides. */
import { type Contact, CutOffDetector, type WitnessOutcome } from '../../core/membership/cut-off-detector.js';
import { CUT_OFF } from '../../core/message/publish-refusal.js';
import { createRandom } from '../../runtime/clock.js';
import type { NodeComponents } from '../build.js';
import type { WorkerGroup } from '../workers/worker-group.js';
import { askWitness, witnessHandler } from './exchange.js';

/**
 * The clients of a node that is cut off miss messages, so they are closed at this rate if that is faster than
 * `drainSeconds`.
 */
const CLOSES_PER_SECOND = 1000;

export class WitnessService {
  private detector: CutOffDetector | null = null;

  constructor(
    private readonly node: NodeComponents,
    private readonly siblings: WorkerGroup | undefined,
  ) {
    const { mesh, links, api, listeners, metrics, state } = node;
    const handler = witnessHandler(mesh.partition, () => links.keys, api.isReady);
    listeners.witness = handler;
    api.setWitness(handler);
    metrics.gauge('cut_off', () => Number(mesh.partition.isCutOff));
    metrics.gauge('witness_failing', () => Number(state.witnessWarning !== undefined));
  }

  /** Applies `cluster.witnessUrl`. Call it when the listeners have opened, and after each reload. */
  update(): void {
    const { config, state } = this.node;
    if (!state.open || state.leaving) return;
    if (config.cluster.witnessUrl === undefined) {
      this.stop();
      state.witnessWarning = undefined;
      if (this.node.mesh.partition.isCutOff) this.resumeServing();
    } else if (this.detector === null) {
      this.detector = this.createDetector();
      this.detector.start();
    }
  }

  stop(): void {
    this.detector?.stop();
    this.detector = null;
  }

  private createDetector(): CutOffDetector {
    const { clock, mesh } = this.node;
    return new CutOffDetector({
      clock,
      random: createRandom(),
      ask: (done) => void this.ask().then(done),
      contact: () => this.contact(),
      measureSide: (done) => mesh.partition.measureOwnSide(done),
      cutOffChanged: (witness) => (witness === null ? this.resumeServing() : this.stopServing(witness)),
      problemChanged: (problem) => this.reportProblem(problem),
    });
  }

  /** Counts a response from this machine as a failure, so that a URL that reaches no other machine is reported. */
  private async ask(): Promise<WitnessOutcome> {
    const { config, mesh, links } = this.node;
    const outcome = await askWitness(config.cluster.witnessUrl!, links.keys, mesh);
    if (outcome.kind !== 'member' || this.contact() === 'failing') return outcome;
    const isLocal = ({ nodeId }: { nodeId: string }): boolean =>
      nodeId === mesh.nodeId || (this.siblings?.nodeIds().includes(nodeId) ?? false);
    if (!isLocal(outcome) || mesh.cluster.members().every(isLocal)) return outcome;
    return { kind: 'failed', problem: 'only this machine responds there' };
  }

  /** Only the first worker process dials the configured seeds, so the others may not know that nodes are missing. */
  private contact(): Contact {
    return this.siblings?.isFirstWorkerCutOff ? 'machine_cut_off' : this.node.mesh.partition.contact();
  }

  private stopServing(witness: string): void {
    const { config, mesh, api, listeners, log } = this.node;
    log.error(`${CUT_OFF}; check its network links to the other nodes`, {
      event: 'cut_off',
      witness,
      connections: listeners.count(),
    });
    mesh.partition.isCutOff = true;
    const backends = api.stopServing();
    const seconds = (listeners.count() + backends.length) / CLOSES_PER_SECOND;
    listeners.stopServing(Math.min(seconds, config.drainSeconds), backends);
  }

  private resumeServing(): void {
    const { mesh, api, listeners, log } = this.node;
    mesh.partition.isCutOff = false;
    api.resumeServing();
    listeners.resumeServing();
    log.info('this node is serving again', { event: 'serving_again', members: mesh.cluster.members().length + 1 });
  }

  private reportProblem(problem: string | null): void {
    const { state, log } = this.node;
    if (problem === null) {
      state.witnessWarning = undefined;
      return log.info('cluster.witnessUrl leads to this cluster again');
    }
    state.witnessWarning = `cluster.witnessUrl does not lead to this cluster, so this node would keep serving if it were cut off: ${problem}; the URL must be /readyz on the load balancer of these nodes`;
    log.warn(state.witnessWarning, { event: 'witness_failed' });
  }
}
