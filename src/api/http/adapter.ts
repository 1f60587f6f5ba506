/** A compatibility HTTP API on the API port. It shares the API's authentication, roles and limits. */
import { MeshError } from '../../errors.js';
import type { Authorize, ChannelScope, Principal, Roles } from '../auth/authenticator.js';
import type { RequestGuard } from '../auth/request-guard.js';
import type { GrpcAdapter } from '../grpc/adapter.js';
import type { Exchange } from './exchange.js';
import type { Routes } from './routes.js';

const MALFORMED = new MeshError('invalid_argument', 'the request is malformed');

export interface HttpAdapter {
  /** The POST paths to serve. */
  readonly paths: readonly string[];
  /** Returns the request's API key. If it is empty, the Authorization header is used instead. */
  keyOf(header: (name: string) => string): string;
  /**
   * Handles a request and calls `respond` once; the status defaults to 200. `authorize` counts the request and returns
   * an error if it is not allowed.
   */
  serve(path: string, body: string, authorize: Authorize, respond: (json: string, status?: number) => void): void;
  /** The gRPC version of the same API. */
  readonly grpc?: GrpcAdapter;
}

export function routeAdapter(routes: Routes, guard: RequestGuard, maxBodyBytes: number, adapter: HttpAdapter): void {
  for (const path of adapter.paths)
    routes.add(path, 'POST', (exchange) => post(guard, maxBodyBytes, adapter, exchange));
}

function post(guard: RequestGuard, maxBodyBytes: number, adapter: HttpAdapter, exchange: Exchange): void {
  const key = adapter.keyOf((name) => exchange.request.header(name));
  const identify = (known: (caller: Principal) => void): void => exchange.login(known, key);
  exchange.receive(maxBodyBytes, identify, (caller, body) => {
    const authorize = (roles: Roles, scope: ChannelScope): MeshError | null =>
      guard.refusal('http', caller, exchange.address, roles, scope);
    authorize.clientScope = caller.clientScope;
    authorize.user = caller.name;
    authorize.address = exchange.address;
    try {
      const { path } = exchange.request;
      adapter.serve(path, body, authorize, (json, status = 200) => {
        if (status === MALFORMED.status) guard.refusedCall({ method: path, address: exchange.address }, MALFORMED);
        exchange.respond({ status, type: 'application/json', body: json });
      });
    } catch (error) {
      exchange.refuse(guard.bug(error));
    }
  });
}
