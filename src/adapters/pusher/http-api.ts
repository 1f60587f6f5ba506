/** Routes and authenticates the requests of Pusher's HTTP API. */
import { unescape as percentDecode } from 'node:querystring';
import type { HandshakeRequest } from '../../core/connection.js';
import type { Log } from '../../core/ports.js';
import type { HttpRoute } from '../../gateway/handlers.js';
import type { AppService } from './app-service.js';
import { authenticate } from './http-auth.js';
import { check, HttpError } from './http-error.js';
import { getChannel, listChannels, listUsers, terminateUser } from './queries.js';
import { maxBodyBytes, triggerBatch, triggerEvent } from './triggers.js';

interface Call {
  readonly service: AppService;
  /** The channel name or user ID in the path. */
  readonly subject: string;
  readonly query: URLSearchParams;
  readonly body: Uint8Array;
}

/** Each pattern matches the method and the path after `/apps/{id}`. */
const ENDPOINTS: readonly (readonly [RegExp, (call: Call) => Promise<object>])[] = [
  [/^POST \/events$/, ({ service, body }) => triggerEvent(service, body)],
  [/^POST \/batch_events$/, ({ service, body }) => triggerBatch(service, body)],
  [/^GET \/channels$/, ({ service, query }) => listChannels(service, query)],
  [/^GET \/channels\/([^/]+)$/, ({ service, subject, query }) => getChannel(service, subject, query)],
  [/^GET \/channels\/([^/]+)\/users$/, ({ service, subject }) => listUsers(service, subject)],
  [/^POST \/users\/(.+)\/terminate_connections$/, ({ service, subject }) => terminateUser(service, subject)],
];

/** Splits a request URI into its path and query. */
export function splitUri(uri: string): [path: string, query: URLSearchParams] {
  const [path] = uri.split('?', 1);
  return [path, new URLSearchParams(uri.slice(path.length))];
}

/** `basePath` is the listener's `path` option without a trailing slash. Signatures do not cover it. */
export function apiRoute(services: readonly AppService[], basePath: string, log: Log): HttpRoute {
  const byId = new Map(services.map((service) => [service.app.config.id, service]));

  async function handle({ method, requestUri }: HandshakeRequest, body: Uint8Array): Promise<object> {
    const [path, query] = splitUri(requestUri.slice(basePath.length));
    const [, id = '', rest = ''] = /^\/apps\/([^/]*)(.*)$/.exec(path) ?? [];
    const service = byId.get(id);
    if (service === undefined) throw new HttpError(404, 'no app has this ID');
    for (const [pattern, serve] of ENDPOINTS) {
      const match = pattern.exec(`${method} ${rest}`);
      if (match === null) continue;
      check(authenticate(service.app, method, path, query, body), 401);
      return await serve({ service, subject: percentDecode(match[1] ?? ''), query, body });
    }
    throw new HttpError(404, `the Pusher API has no endpoint ${method} ${path.slice(0, 200)}`);
  }

  return {
    path: `${basePath}/apps/*`,
    methods: ['get', 'post'],
    maxBodyBytes: Math.max(...services.map(({ app }) => maxBodyBytes(app))),
    maxBodySource: 'the largest request that maxDataBytes and maxBatchSize allow',
    serve(request, body, respond) {
      handle(request, body).then(
        (result) => respond(200, JSON.stringify(result)),
        (error: unknown) => {
          if (error instanceof HttpError) return respond(error.status, JSON.stringify({ error: error.message }));
          log.error('Pusher API request failed', { error: String(error) });
          respond(500, '{"error":"internal error; see the log of the node"}');
        },
      );
    },
  };
}
