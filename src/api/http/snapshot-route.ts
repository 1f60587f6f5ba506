/** Serves the files of a store's snapshot as bytes. See "The transport" in docs/internals/backups.md. */

import { MeshError, notExecuted } from '../../errors.js';
import { auditCall } from '../audit.js';
import type { Principal } from '../auth/authenticator.js';
import type { RequestGuard } from '../auth/request-guard.js';
import type { Backplane } from '../backplane.js';
import { SNAPSHOT_READ } from '../methods/snapshots.js';
import type { Exchange } from './exchange.js';
import type { Routes } from './routes.js';

export function routeSnapshotReads(routes: Routes, guard: RequestGuard, backplane: Backplane): void {
  const serve = (exchange: Exchange, caller: Principal): void => {
    const query = Object.fromEntries(new URLSearchParams(exchange.request.query));
    const audit = (ending: unknown): void =>
      auditCall(guard.audit, SNAPSHOT_READ, query, exchange.originOf(caller), ending);
    const fail = (error: MeshError): void => {
      audit(error);
      exchange.refuse(error);
    };
    const done = (body: Uint8Array): void => {
      audit({});
      exchange.respond({
        status: 200,
        type: 'application/octet-stream',
        body,
        headers: { 'cache-control': 'no-store' },
      });
    };
    const refused = guard.refusal('http', caller, exchange.address, SNAPSHOT_READ.roles);
    if (refused !== null) return fail(refused);
    const { data } = SNAPSHOT_READ.params.safeParse(query);
    if (data === undefined)
      return fail(notExecuted(new MeshError('invalid_argument', 'the query must have node, id, path and offset')));
    try {
      backplane.readSnapshot(data, done, fail);
    } catch (error) {
      fail(guard.bug(error));
    }
  };
  routes.add(SNAPSHOT_READ.path, 'GET', (exchange) => exchange.login((caller) => serve(exchange, caller)));
}
