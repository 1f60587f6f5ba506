/**
 * Makes the API respond for the whole machine when several workers share its port (`--workers`). One scrape has the
 * metrics of all workers, member lists and routes come from the primary worker, and the machine is ready only if every
 * worker is.
 */

import type { Backplane } from '../../api/backplane.js';
import { type Admin, type Handler, METHODS, type MethodName } from '../../api/methods/table.js';
import { MeshError } from '../../errors.js';
import { mergeMetrics } from '../../observability/merge-metrics.js';
import type { Sibling, WorkerGroup } from './worker-group.js';

/** Wraps this worker's backplane so that it responds for all workers. */
export function aggregateWorkers(backplane: Backplane, siblings: WorkerGroup): Backplane {
  siblings.onRequest('metrics', () => backplane.metrics());
  const forwarded = Object.values(METHODS)
    .filter(({ onPrimary }) => onPrimary)
    .map(({ name }) => [name, onPrimaryWorker(name, backplane.admin[name as keyof Admin] as Handler, siblings)]);
  const admin: Admin = { ...backplane.admin, ...Object.fromEntries(forwarded) };
  return {
    ...backplane,
    siblingReasons: () => siblings.reasons(),
    admin: {
      ...admin,
      version: (_, done) =>
        done({ version: backplane.version, node: siblings.machine || backplane.nodeId, nodes: siblings.nodeIds() }),
      'nodes.list'(params, done, fail) {
        const isLocal = (nodeId: string): boolean => nodeId === backplane.nodeId || siblings.nodeIds().includes(nodeId);
        admin['nodes.list'](
          params,
          (page) => done({ ...page, nodes: page.nodes.map((one) => ({ ...one, self: isLocal(one.node) })) }),
          fail,
        );
      },
    },
    async metrics() {
      const request = async ({ key, nodeId }: Sibling) =>
        [nodeId, await siblings.request(key, 'metrics', null)] as const;
      const others = await Promise.all(siblings.others().map(request));
      const texts = others.filter((one): one is readonly [string, string] => typeof one[1] === 'string');
      return mergeMetrics([[backplane.nodeId, await backplane.metrics()], ...texts]);
    },
  };
}

/** The outcome of an admin method, in a form that can be sent to another worker. */
type Outcome = { readonly result: unknown } | { readonly error: Pick<MeshError, 'kind' | 'message' | 'retryAfter'> };

/**
 * Returns a handler that forwards each request to the primary worker. It handles the request locally if this is the
 * primary or the primary does not respond.
 */
function onPrimaryWorker(name: MethodName, handler: Handler, siblings: WorkerGroup): Handler {
  const op = `admin.${name}`;
  const runLocally = (params: unknown) =>
    new Promise<Outcome>((resolve) =>
      handler(
        params,
        (result) => resolve({ result }),
        ({ kind, message, retryAfter }) => resolve({ error: { kind, message, retryAfter } }),
      ),
    );
  siblings.onRequest(op, runLocally);
  return async (params, done, fail) => {
    const primary = siblings.primary();
    const forwarded = primary && ((await siblings.request(primary.key, op, params)) as Outcome | null);
    const outcome = forwarded ?? (await runLocally(params));
    if ('result' in outcome) done(outcome.result);
    else fail(new MeshError(outcome.error.kind, outcome.error.message, outcome.error.retryAfter));
  };
}
