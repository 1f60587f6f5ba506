/** Serves the discovery pages for HTTP/1.1 clients on the gRPC port. */
import { MeshError } from '../../errors.js';
import type { RequestGuard } from '../auth/request-guard.js';
import { serveBy } from './handlers.js';
import { createRoutes, type Serve } from './routes.js';

/** Maps each path to a function that returns its JSON body. */
export type Discovery = ReadonlyMap<string, () => object>;

export function serveDiscovery(guard: RequestGuard, pages: Discovery): ReturnType<typeof serveBy> {
  const routes = createRoutes();
  for (const [path, page] of pages)
    routes.add(path, 'GET', (exchange) => exchange.admit('read', () => exchange.json(JSON.stringify(page()))));
  return serveBy(routes, guard, notFound);
}

const notFound: Serve = (exchange) => {
  const text = `no such path: ${exchange.request.path.slice(0, 200)}; the gRPC port serves only /version and /v1/nodes over HTTP/1.1, for CONNMIX clients. The HTTP API, metrics and the console are on api.port`;
  exchange.refuse(new MeshError('no_such_method', text));
};
