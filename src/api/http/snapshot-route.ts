/** Serves the files of a store's snapshot as bytes. See "The transport" in docs/internals/backups.md. */
import { MeshError } from '../../errors.js';
import type { RequestGuard } from '../auth/request-guard.js';
import type { Backplane } from '../backplane.js';
import { SNAPSHOT_READ } from '../methods/snapshots.js';
import type { Exchange } from './exchange.js';
import type { Routes } from './routes.js';

export function routeSnapshotReads(routes: Routes, guard: RequestGuard, backplane: Backplane): void {
  const serve = (exchange: Exchange): void => {
    const { data } = SNAPSHOT_READ.params.safeParse(Object.fromEntries(new URLSearchParams(exchange.request.query)));
    if (data === undefined)
      return exchange.refuse(new MeshError('invalid_argument', 'the query must have node, id, path and offset'));
    const headers = { 'cache-control': 'no-store' };
    backplane.readSnapshot(
      data,
      (body) => exchange.respond({ status: 200, type: 'application/octet-stream', body, headers }),
      (error) => exchange.refuse(error),
    );
  };
  routes.add(SNAPSHOT_READ.path, 'GET', (exchange) =>
    exchange.admit(SNAPSHOT_READ.roles, () => {
      try {
        serve(exchange);
      } catch (error) {
        exchange.refuse(guard.bug(error));
      }
    }),
  );
}
