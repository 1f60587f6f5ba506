/**
 * Decides when a starting node knows the cluster's revocations. A node without a data directory has no saved list, so if it
 * starts while its seeds are down, it must wait for a node that has one.
 */
import type { Config } from '../../config/schema.js';
import { SESSION_REVOCATIONS } from '../../core/features.js';
import type { Mesh } from '../../core/mesh/mesh.js';
import { ofFeature, type PeerRequest } from '../../core/peers/request.js';

export class FirstList {
  /** True once this node's list is as good as any other, so that starting nodes may rely on it. */
  isKnown: boolean;
  private readonly request: PeerRequest<boolean, boolean>;

  constructor(
    private readonly config: Config,
    private readonly mesh: Pick<Mesh, 'members' | 'membersLacking' | 'defineRequest' | 'isOwnSeed'>,
    /** Fetches a peer's lists, and resolves with false if that fails. */
    private readonly fetch: (nodeId: string) => Promise<boolean>,
  ) {
    const { seeds, beginAlone } = config.cluster;
    this.isKnown = config.storage.directory !== '' || seeds.length === 0 || beginAlone === 'always';
    this.request = mesh.defineRequest(ofFeature(SESSION_REVOCATIONS, 'known'), (_, respond) => respond(this.isKnown));
  }

  /** Tries once to get the list. Returns `isKnown`. */
  async tryToGet(): Promise<boolean> {
    const { mesh } = this;
    // Durable channels and streams show that the cluster has nodes with data directories, which have saved the list.
    const isSavedElsewhere =
      this.config.history?.some(({ durable }) => durable) ||
      this.config.servers.some(({ protocol }) => protocol === 'durable-streams');
    // In a cluster without data directories, the list was lost with the last node, and the seeds begin a new one.
    if (!isSavedElsewhere && mesh.isOwnSeed()) this.isKnown = true;
    for (const { nodeId, connected } of mesh.members()) {
      if (this.isKnown) break;
      const isSource = connected && (!isSavedElsewhere || (await this.isKnownBy(nodeId)));
      if (isSource && (await this.fetch(nodeId))) this.isKnown = true;
    }
    return this.isKnown;
  }

  /** An older node cannot be asked, and is trusted as it was by its own release. */
  private isKnownBy(nodeId: string): Promise<boolean> {
    if (this.mesh.membersLacking(SESSION_REVOCATIONS).includes(nodeId)) return Promise.resolve(true);
    return new Promise((resolve) => this.request.send(nodeId, true, (isKnown) => resolve(isKnown === true)));
  }
}
