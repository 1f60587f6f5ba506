/** What clients that speak HTTP/1.1 find on the port of gRPC: a few pages to read, and where everything else is. */
import { MeshError } from '../../errors.js';
import type { RequestGuard } from '../auth/request-guard.js';
import { serveBy } from './handlers.js';
import { createRoutes, type Serve } from './routes.js';

/** By path, what is answered as JSON. */
export type Discovery = ReadonlyMap<string, () => object>;

export function serveDiscovery(gate: RequestGuard, pages: Discovery): ReturnType<typeof serveBy> {
  const routes = createRoutes();
  for (const [path, page] of pages)
    routes.add(path, 'GET', (exchange) => exchange.admit('read', () => exchange.json(JSON.stringify(page()))));
  return serveBy(routes, gate, nowhere);
}

const nowhere: Serve = (exchange) => {
  const text = `no such path: ${exchange.request.path.slice(0, 200)}; this is the port of gRPC, with /version and /v1/nodes for clients of CONNMIX. Other calls, metrics and the console are on api.port`;
  exchange.refuse(new MeshError('no_such_method', text));
};
