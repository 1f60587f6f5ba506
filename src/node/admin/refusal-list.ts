/** Lists the refusals of all nodes. */
import type { Admin } from '../../api/admin/methods.js';
import type { RefusalTotal } from '../../api/admin/refusals.js';
import { CLIENT_ACTIVITY } from '../../core/features.js';
import type { Mesh } from '../../core/mesh/mesh.js';
import { silentNodes } from '../../core/peers/request.js';
import type { RecordedRefusal, RefusalFilter, RefusalLog } from '../activity/refusal-log.js';

interface NodeRefusals {
  readonly totals: readonly RefusalTotal[];
  readonly recent: readonly RecordedRefusal[];
}

/** Registers this node's request handler and returns a function that queries all nodes. */
export function listRefusals(mesh: Mesh, log: RefusalLog): Admin['refusals'] {
  const request = mesh.defineRequest<RefusalFilter & { readonly limit: number }, NodeRefusals>(
    { op: 'refusals', feature: CLIENT_ACTIVITY },
    (query, respond) => respond({ totals: log.totals(), recent: log.newest(query, query.limit) }),
  );
  return (query, done) =>
    request.sendToAll(query, (responses) => {
      const totals = new Map<string, RefusalTotal>();
      for (const total of [...responses.values()].flatMap((response) => response?.totals ?? [])) {
        const key = `${total.action} ${total.reason}`;
        totals.set(key, { ...total, count: total.count + (totals.get(key)?.count ?? 0) });
      }
      const refusals = [...responses]
        .flatMap(([node, response]) => (response?.recent ?? []).map((refusal) => ({ ...refusal, node })))
        .sort((a, b) => b.at - a.at)
        .slice(0, query.limit)
        .map((refusal) => ({ ...refusal, at: new Date(refusal.at).toISOString() }));
      done({
        totals: [...totals.values()].sort((a, b) => b.count - a.count),
        refusals,
        unconfirmed: silentNodes(responses),
      });
    });
}
