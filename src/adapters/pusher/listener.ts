/** Connects a listener's WebSockets and HTTP requests to its apps. */
import type { ServerConfig } from '../../config/schema.js';
import type { FramedConnection } from '../../core/connection.js';
import type { Log } from '../../core/ports.js';
import type { WebSocketHandler } from '../../gateway/handlers.js';
import type { AppService } from './app-service.js';
import { Client } from './client.js';
import { CODES, errorFrame } from './frames.js';
import { apiRoute, splitUri } from './http-api.js';

const PROTOCOL_VERSIONS = ['5', '6', '7'];
const NO_CONTEXT = 'Pusher connections have no script context';

interface Refusal {
  readonly code: number;
  readonly reason: string;
}

export function createHandler({ options }: ServerConfig, services: readonly AppService[], log: Log): WebSocketHandler {
  const basePath = String(options.findLast(({ name }) => name === 'path')?.value ?? '').replace(/\/+$/, '');
  const socketPath = `${basePath}/app/`;
  const byKey = new Map(services.map((service) => [service.app.config.key, service]));
  // Clients can read a close code only after the upgrade, so refused connections are accepted first.
  const refusals = new WeakMap<FramedConnection, Refusal>();
  const clientOf = (connection: FramedConnection) => connection.adapter as Client | null;

  function route(uri: string): AppService | Refusal {
    const [path, query] = splitUri(uri);
    if (!path.startsWith(socketPath)) return { code: CODES.unknownPath, reason: 'unknown path; connect to /app/{key}' };
    const service = byKey.get(path.slice(socketPath.length));
    if (service === undefined) return { code: CODES.unknownApp, reason: 'no app has this key' };
    const version = query.get('protocol');
    if (version === null) return { code: CODES.missingProtocol, reason: 'the query must contain protocol=7' };
    if (PROTOCOL_VERSIONS.includes(version)) return service;
    return { code: CODES.unsupportedProtocol, reason: 'unsupported protocol version; expected 5, 6 or 7' };
  }

  return {
    paths: () => ['/*'],
    http: () => ({ streams: [], routes: [apiRoute(services, basePath, log)] }),
    handshake(connection, { requestUri }, done) {
      const target = route(requestUri);
      if ('code' in target) {
        refusals.set(connection, target);
        return done({ accept: true });
      }
      connection.adapter = new Client(target, connection);
      done({ accept: true, codec: target.codec });
    },
    opened(connection) {
      const refusal = refusals.get(connection);
      if (refusal === undefined) return clientOf(connection)?.greet();
      connection.write(errorFrame(refusal.reason, refusal.code), false);
      connection.close(refusal.code, refusal.reason);
    },
    message: (connection, data, binary) => clientOf(connection)?.receive(data, binary),
    closed: (connection) => clientOf(connection)?.unsubscribeAll(),
    publication: (message) => message,
    setContextValue: (_connection, _key, _value, done) => done(NO_CONTEXT),
    setContext: (_connection, _values, done) => done(NO_CONTEXT),
  };
}
