/** Version 2 over HTTP: `POST /v2/METHOD` with a JSON object, and also GET with a query for methods that only read. */
import { MeshError } from '../../errors.js';
import { retainedText } from '../../runtime/retained.js';
import { type HttpDeps, queryValue, serveGet, servePost } from '../http/handlers.js';
import type { Routes } from '../http/routes.js';
import type { Fields } from '../methods/declaration.js';
import { ParameterError } from '../methods/parse.js';
import { METHODS, type Method } from '../methods/table.js';
import { ENDPOINTS, noSuchMethod } from './endpoints.js';

const PREFIX = '/v2/';

export function routeVersion2(routes: Routes, deps: HttpDeps): void {
  for (const method of Object.values(METHODS)) {
    if (method.needsConnection) continue;
    const endpoint = ENDPOINTS.get(method.name)!;
    const post = servePost(deps, endpoint, { allowsEmptyBody: true });
    routes.add(PREFIX + method.name, 'POST', (exchange) => {
      if (exchange.request.query === '') post(exchange);
      else
        exchange.refuse(
          new MeshError('invalid_argument', 'a POST request takes its parameters in the body, not in the query'),
        );
    });
    if (method.kind === 'read')
      routes.add(
        PREFIX + method.name,
        'GET',
        serveGet(deps, endpoint, ({ query }) => parseQuery(method, query)),
      );
  }
  for (const verb of ['GET', 'POST'])
    routes.add(`${PREFIX}*`, verb, (exchange) =>
      exchange.refuse(notOffered(exchange.request.path.slice(PREFIX.length))),
    );
}

function notOffered(name: string): MeshError {
  if (!ENDPOINTS.has(name)) return noSuchMethod(name);
  return new MeshError('no_such_method', `${name} needs a WebSocket connection; connect to /ws/v2`);
}

function parseQuery(method: Method, query: string): Fields | MeshError {
  const params = new Map<string, unknown>();
  for (const [name, text] of new URLSearchParams(query)) {
    if (params.has(name))
      return new ParameterError(name.slice(0, 100), 'the parameter appears twice in the query; give it once');
    params.set(name, queryValue(method, name, retainedText(text)));
  }
  return Object.fromEntries(params);
}
