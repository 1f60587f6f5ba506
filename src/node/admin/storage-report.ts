/** Reports the state of durable history on every node. */
import type { NodeStorage, Reports, StorageReport } from '../../api/backplane.js';
import { STORAGE_REPORT } from '../../core/features.js';
import type { Mesh } from '../../core/mesh/mesh.js';
import { readAnswer, requestAll } from '../../core/mesh/scatter-gather.js';

const REQUEST = 'storage.report';
/** The state of a member that did not report one. */
type NoReport = 'unsupported' | 'unknown';

/**
 * Registers this node's request handler and returns a function that queries all nodes. `local` returns null if this node
 * has no data directory.
 */
export function listStorage(mesh: Mesh, local: () => NodeStorage | null): Reports['storage'] {
  mesh.handle(REQUEST, (_, reply) => reply(true, Buffer.from(JSON.stringify({ storage: local() }))));
  return (done) => {
    const nodes = [mesh.nodeId, ...mesh.members().map(({ nodeId }) => nodeId)].sort();
    const outdated = mesh.membersLacking(STORAGE_REPORT);
    const queried = nodes.filter((node) => node === mesh.nodeId || !outdated.includes(node));
    requestAll(
      mesh,
      REQUEST,
      new Uint8Array(),
      (outcomes) => {
        const reports = nodes.map((node): StorageReport => {
          const outcome = outcomes.get(node);
          const response = outcome && (readAnswer(outcome) as { storage: NodeStorage | null } | null);
          const absent: NoReport = outcome === undefined ? 'unsupported' : 'unknown';
          const state = response ? (response.storage?.state ?? 'disabled') : absent;
          return { node, self: node === mesh.nodeId, state, storage: response?.storage ?? null };
        });
        done(reports);
      },
      queried,
    );
  };
}
