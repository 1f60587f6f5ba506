/** Serves the methods of methods.ts over HTTP. Metrics, health, OpenAPI and the console are in system-routes.ts. */
import { depthProblem } from '../../core/util/bigint-json.js';
import { MeshError } from '../../errors.js';
import type { Principal } from '../auth/authenticator.js';
import type { RequestGuard } from '../auth/request-guard.js';
import { resultEnvelope } from '../envelope.js';
import { API_METHODS, type Call, type Request, requestOfText } from '../methods.js';
import { invalid, type Operations } from '../operations.js';
import type { ProtocolError } from './connection.js';
import { Exchange, errorReply } from './exchange.js';
import { PUBLISH_PATH, publishBody } from './publish-route.js';
import type { Request as HttpRequest, Reply } from './request.js';
import type { Routes, Serve } from './routes.js';

export interface HttpDeps {
  readonly guard: RequestGuard;
  readonly operations: Operations;
  readonly maxBodyBytes: number;
}

export function routeCalls(routes: Routes, deps: HttpDeps): void {
  routes.add(PUBLISH_PATH, 'POST', (exchange) => publish(deps, exchange));
  for (const call of API_METHODS) {
    if (call.http === null) continue;
    const { verb, path } = call.http;
    const serve: Serve = verb === 'POST' ? (exchange) => post(deps, call, exchange) : get(deps, call, path);
    routes.add(path, verb, serve);
  }
}

/** Returns a handler that routes each request and passes unknown paths to `other`. */
export function serveBy(routes: Routes, guard: RequestGuard, other: Serve): (request: HttpRequest) => void {
  return (request) => {
    const exchange = new Exchange(guard, request);
    if (exchange.isFinished) return;
    const { method, path } = request;
    const found = path === '*' ? ['GET', 'POST'] : routes.find(path, method);
    if (typeof found === 'function') found(exchange);
    else if (found.length === 0) other(exchange);
    else sendAllowedMethods(exchange, found);
  };
}

/** Responds to OPTIONS, or to an unsupported method, with the methods that the path allows. */
export function sendAllowedMethods(exchange: Exchange, methods: readonly string[]): void {
  const { method, path } = exchange.request;
  if (method === 'OPTIONS') return exchange.respond(options(methods));
  const text = `method ${method} is not allowed for ${path.slice(0, 200)}; use ${methods.join(' or ')}`;
  exchange.refuse(new MeshError('no_such_method', text), 405, { allow: allowed(methods) });
}

/** Builds the response for a malformed, oversized or timed-out request. */
export function protocolErrorReply(guard: RequestGuard, { status, text }: ProtocolError): Reply {
  const kind = status === 429 ? 'overloaded' : status === 431 ? 'too_large' : 'invalid_argument';
  const error = new MeshError(kind, text, status === 429 ? 1 : undefined);
  guard.failed(error);
  return errorReply(error, status);
}

function post(deps: HttpDeps, call: Call, exchange: Exchange): void {
  const identify = (known: (caller: Principal) => void): void => exchange.admit(call.role, known);
  exchange.receive(deps.maxBodyBytes, identify, (_, text) => runText(deps, call, exchange, text));
}

function publish(deps: HttpDeps, exchange: Exchange): void {
  const identify = (known: (caller: Principal) => void): void => exchange.admit('write', known);
  exchange.receive(deps.maxBodyBytes, identify, (_, body) => {
    try {
      const operations = deps.operations.of(() => exchange.request.header('traceparent'));
      publishBody(operations, body, (error, json) => (error === null ? exchange.json(json) : exchange.refuse(error)));
    } catch (error) {
      exchange.refuse(deps.guard.bug(error));
    }
  });
}

function runText(deps: HttpDeps, call: Call, exchange: Exchange, text: string): void {
  const request = requestOfText(text);
  if (request === null) exchange.refuse(invalid(depthProblem(text) ?? 'the body must be a JSON object'));
  else run(deps, call, exchange, { ...request, isCancelled: () => exchange.isFinished });
}

function get(deps: HttpDeps, call: Call, path: string): Serve {
  const [before, after] = path.split('*');
  const query = Object.entries(call.http?.query ?? {});
  return (exchange) =>
    exchange.admit(call.role, () => {
      const own = exchange.request.path;
      const tail = after === undefined ? '' : own.slice(before.length, own.length - after.length);
      const sent = new URLSearchParams(query.length === 0 ? '' : exchange.request.query);
      const named = decoded(tail);
      const params: Record<string, unknown> = after === undefined ? {} : { c: named };
      for (const [name, type] of query) params[name] = typed(sent.get(name), type);
      if (named === null) exchange.refuse(invalid('the path is not URL-encoded UTF-8'));
      else run(deps, call, exchange, { params, exact: () => params });
    });
}

function run(deps: HttpDeps, call: Call, exchange: Exchange, request: Request): void {
  try {
    const operations = deps.operations.of(() => exchange.request.header('traceparent'));
    call.run(operations, request, (error, json) => {
      if (error !== null) exchange.refuse(error);
      else exchange.json(resultEnvelope(json, null));
    });
  } catch (error) {
    exchange.refuse(deps.guard.bug(error));
  }
}

/** Converts a query parameter to its declared type. An invalid value stays a string, which the method then rejects. */
function typed(text: string | null, type: 'string' | 'integer' | 'boolean'): unknown {
  if (type === 'integer' && text !== null && /^[0-9]{1,15}$/.test(text)) return Number(text);
  if (type === 'boolean' && (text === 'true' || text === 'false')) return text === 'true';
  return text;
}

/** Builds the response to an OPTIONS request or CORS preflight. */
function options(methods: readonly string[]): Reply {
  const headers = {
    'access-control-allow-methods': methods.join(', '),
    'access-control-allow-headers': 'authorization, content-type, traceparent',
    'access-control-max-age': '600',
    allow: allowed(methods),
  };
  return { status: 204, type: '', body: '', headers };
}

const allowed = (methods: readonly string[]): string =>
  methods.includes('GET') ? [...methods, 'HEAD', 'OPTIONS'].join(', ') : [...methods, 'OPTIONS'].join(', ');

function decoded(text: string): string | null {
  try {
    return decodeURIComponent(text);
  } catch {
    return null;
  }
}
