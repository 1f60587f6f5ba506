/** Routes and authenticates the requests of Pusher's HTTP API. */

import { unescape as percentDecode } from 'node:querystring';
import type { HandshakeRequest } from '../../core/clients/connection.js';
import { type AuditLog, outcomeOfStatus } from '../../core/monitoring/audit-log.js';
import { recordInternalError } from '../../core/monitoring/internal-error.js';
import type { Log, Meter } from '../../core/ports.js';
import { convertOnce } from '../../core/util/shared-value.js';
import type { HttpRoute } from '../../listeners/handlers.js';
import { parseEndpoint } from '../../net/address.js';
import type { AppService } from './app-service.js';
import { authenticate } from './http-auth.js';
import { check, HttpError } from './http-error.js';
import { countConnections, getChannel, listChannels, listUsers, terminateUser } from './queries.js';
import { maxBodyBytes, triggerBatch, triggerEvent, triggerOnChannel } from './triggers.js';

interface Call {
  readonly service: AppService;
  /** The channel name or user ID in the path. */
  readonly subject: string;
  readonly query: URLSearchParams;
  readonly body: Uint8Array;
  readonly remoteAddress: string;
  readonly audit: AuditLog;
}

/** Each pattern matches the method and the path after `/apps/{id}`. */
const ENDPOINTS: readonly (readonly [RegExp, (call: Call) => Promise<object>])[] = [
  [/^POST \/events$/, ({ service, body, query }) => triggerEvent(service, body, query)],
  [/^POST \/channels\/([^/]+)\/events$/, (call) => triggerOnChannel(call.service, call.subject, call.body, call.query)],
  [/^POST \/batch_events$/, ({ service, body }) => triggerBatch(service, body)],
  [/^GET \/connections$/, ({ service }) => countConnections(service)],
  [/^GET \/channels$/, ({ service, query }) => listChannels(service, query)],
  [/^GET \/channels\/([^/]+)$/, ({ service, subject, query }) => getChannel(service, subject, query)],
  [/^GET \/channels\/([^/]+)\/users$/, ({ service, subject }) => listUsers(service, subject)],
  [/^POST \/users\/(.+)\/terminate_connections$/, terminateAndLog],
];

async function terminateAndLog({ service, subject, remoteAddress, audit }: Call): Promise<object> {
  const caller = service.app.config.id;
  const address = parseEndpoint(remoteAddress)?.ip ?? remoteAddress;
  const call = { caller, address, via: 'pusher', method: 'connections.close', target: { user: subject } };
  try {
    const result = await terminateUser(service, subject);
    audit.record(call, { outcome: 'ok' });
    return result;
  } catch (error) {
    audit.record(call, outcomeOfStatus(error instanceof HttpError ? error.status : 500));
    throw error;
  }
}

/** The message of an error can quote the request, so traces get these fixed messages instead. triggers.ts reports status 503. */
const REFUSALS: Readonly<Record<number, { readonly reason: string; readonly text: string } | undefined>> = {
  400: { reason: 'invalid_argument', text: 'the Pusher request is malformed or has an invalid field' },
  401: { reason: 'not_authorised', text: 'the key, timestamp or signature of the Pusher request is wrong' },
  413: { reason: 'too_large', text: 'the data of the Pusher event exceeds maxDataBytes' },
};

function reportRefusal({ node }: AppService, address: string, error: unknown): void {
  const refusal = error instanceof HttpError ? REFUSALS[error.status] : undefined;
  if (refusal !== undefined) node.mesh.publishObserver?.refused({ channels: [], address, ...refusal });
}

/** Splits a request URI into its path and query. */
export function splitUri(uri: string): [path: string, query: URLSearchParams] {
  const [path] = uri.split('?', 1);
  return [path, new URLSearchParams(uri.slice(path.length))];
}

/** `basePath` is the listener's `path` option without a trailing slash. Signatures do not cover it. */
export function apiRoute(
  services: () => readonly AppService[],
  basePath: string,
  reporter: { readonly log: Log; readonly meter: Meter; readonly audit: AuditLog },
): HttpRoute {
  const { audit } = reporter;

  async function handle({ method, requestUri, remoteAddress }: HandshakeRequest, body: Uint8Array): Promise<object> {
    const [path, query] = splitUri(requestUri.slice(basePath.length));
    const [, id = '', rest = ''] = /^\/apps\/([^/]*)(.*)$/.exec(path) ?? [];
    const service = services().find(({ app }) => app.config.id === id);
    if (service === undefined) throw new HttpError(404, 'no app has this ID');
    for (const [pattern, serve] of ENDPOINTS) {
      const match = pattern.exec(`${method} ${rest}`);
      if (match === null) continue;
      const problem = authenticate(service.app, method, path, query, body);
      if (problem !== null) service.refused(problem, { address: remoteAddress });
      try {
        check(problem, 401);
        service.count('pusher_requests_total');
        return await serve({ service, subject: percentDecode(match[1] ?? ''), query, body, remoteAddress, audit });
      } catch (error) {
        if (method === 'POST' && rest.endsWith('events')) reportRefusal(service, remoteAddress, error);
        throw error;
      }
    }
    throw new HttpError(404, `the Pusher API has no endpoint ${method} ${path.slice(0, 200)}`);
  }

  return {
    path: `${basePath}/apps/*`,
    methods: ['get', 'post'],
    get maxBodyBytes() {
      return Math.max(...services().map(({ app }) => maxBodyBytes(app)));
    },
    maxBodySource: 'the largest request that maxDataBytes and maxBatchSize allow',
    serve(request, body, respond) {
      handle(request, body).then(
        (result) => respond(200, convertOnce(result, JSON.stringify)),
        (error: unknown) => {
          if (error instanceof HttpError) return respond(error.status, JSON.stringify({ error: error.message }));
          recordInternalError(reporter, 'a Pusher API request', error);
          respond(500, '{"error":"internal error; see the log of the node"}');
        },
      );
    },
  };
}
