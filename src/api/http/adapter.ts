/** Another system's HTTP API on the API port: behind the same logins, roles and limits, in that system's own words. */
import type { MeshError } from '../../errors.js';
import type { Principal, Role } from '../auth/authenticator.js';
import type { RequestGuard } from '../auth/request-guard.js';
import type { GrpcAdapter } from '../grpc/adapter.js';
import type { Exchange } from './exchange.js';
import type { Routes } from './routes.js';

export interface HttpAdapter {
  /** What is POSTed to. */
  readonly paths: readonly string[];
  /** The key that a request brings in the place of a login; empty: none, and the API's own login counts. */
  keyOf(header: (name: string) => string): string;
  /** `may` counts a call and says why it may not run, null when it may. `answer` is called once, with JSON and a status that defaults to 200. */
  serve(
    path: string,
    body: string,
    may: (role: Role) => MeshError | null,
    answer: (json: string, status?: number) => void,
  ): void;
  /** The same calls over gRPC. */
  readonly grpc?: GrpcAdapter;
}

export function routeAdapter(routes: Routes, gate: RequestGuard, maxBodyBytes: number, adapter: HttpAdapter): void {
  for (const path of adapter.paths) routes.add(path, 'POST', (exchange) => post(gate, maxBodyBytes, adapter, exchange));
}

function post(gate: RequestGuard, maxBodyBytes: number, adapter: HttpAdapter, exchange: Exchange): void {
  const key = adapter.keyOf((name) => exchange.request.header(name));
  const identify = (known: (caller: Principal) => void): void => exchange.login(known, key);
  exchange.receive(maxBodyBytes, identify, (caller, body) => {
    const may = (role: Role): MeshError | null => gate.refusal('http', caller, exchange.address, role);
    try {
      adapter.serve(exchange.request.path, body, may, (json, status = 200) =>
        exchange.answer({ status, type: 'application/json', body: json }),
      );
    } catch (error) {
      exchange.refuse(gate.bug(error));
    }
  });
}
