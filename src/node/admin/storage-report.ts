/** Reports the state of durable history on every node. */
import type { Admin } from '../../api/admin/methods.js';
import type { NodeStorage, StorageReport } from '../../api/admin/storage.js';
import { STORAGE_REPORT } from '../../core/features.js';
import type { Mesh } from '../../core/mesh/mesh.js';
import { requestAll } from '../../core/mesh/scatter-gather.js';
import { readAnswer } from '../../core/peers/json-requests.js';
import { MeshError } from '../../errors.js';
import type { Metrics } from '../../observability/prometheus.js';
import type { LevelStore } from '../../storage/level-store.js';

const REQUEST = 'storage.report';
/** The state of a member that did not report one. */
type NoReport = 'unsupported' | 'unknown';

export interface StorageDeps {
  readonly mesh: Mesh;
  readonly metrics: Metrics;
  readonly store: LevelStore | undefined;
}

/** Returns this node's storage status, or null if it has no data directory. */
function localStorage({ mesh, metrics, store }: StorageDeps): NodeStorage | null {
  const status = mesh.storageStatus();
  if (status === null || store === undefined) return null;
  const { count: syncs, sum: syncSeconds } = metrics.totals('storage_sync_seconds');
  const freeBytes = Number.isFinite(store.freeBytes) ? Math.max(0, Math.floor(store.freeBytes)) : null;
  return { ...status, diskBytes: store.bytesOnDisk, freeBytes, syncs, syncSeconds };
}

/** Registers this node's request handler and returns a function that queries all nodes. */
export function listStorage(deps: StorageDeps): Admin['storage'] {
  const { mesh } = deps;
  mesh.handle(REQUEST, (_, reply) => reply(true, Buffer.from(JSON.stringify({ storage: localStorage(deps) }))));
  return (_, done) => {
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

export function forgetStorageNode(mesh: Mesh): Admin['storage.forget'] {
  return ({ node }, done, fail) => {
    const problem = mesh.forgetStorageNode(node);
    if (problem === null) done({ s: true });
    else fail(new MeshError('invalid_argument', problem));
  };
}
