/** Asks the members of the cluster whether one of their scripts declares a recurring deadline with `every`. */
import type { MeshCluster } from '../../core/mesh/mesh-cluster.js';
import { jsonCodec, type PeerRequest } from '../../core/peers/request.js';

type Job = readonly [channel: string, name: string];

const JOB = jsonCodec<Job>((value) => (Array.isArray(value) ? [String(value[0]), String(value[1])] : undefined));

export class Declarations {
  /** The scripts of this node. */
  readonly scripts = new Set<{ declares(...job: Job): boolean }>();
  private readonly request: PeerRequest<Job, boolean>;

  constructor(private readonly cluster: Pick<MeshCluster, 'defineRequest' | 'members' | 'self'>) {
    const type = { op: 'recurring-deadlines.declares', request: JOB };
    this.request = cluster.defineRequest<Job, boolean>(type, (job, respond) =>
      respond([...this.scripts].some((script) => script.declares(...job))),
    );
  }

  /**
   * Calls `confirmed` if every member responds that it does not declare the job. A member that is unreachable
   * may still declare it.
   */
  confirmRemoved(job: Job, confirmed: () => void): void {
    const members = [this.cluster.self(), ...this.cluster.members()];
    let unconfirmed = members.length;
    for (const { nodeId } of members)
      this.request.send(nodeId, job, (isDeclared) => {
        if (isDeclared === false) unconfirmed--;
        if (unconfirmed === 0) confirmed();
      });
  }
}
