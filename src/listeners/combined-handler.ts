/** Serves a script's protocol and an adapter's protocol on one WebSocket listener. */
import type { Connection } from '../core/clients/connection.js';
import type { WebSocketHandler } from './handlers.js';

/**
 * Sends clients of `/sse` and of the listener's `path` to `script`, and clients of the adapter's own paths to `adapter`.
 * The adapter must set `connection.adapter` in its handshake, because later events are routed by that field.
 */
export function combineHandlers(path: string, script: WebSocketHandler, adapter: WebSocketHandler): WebSocketHandler {
  const handlerOf = (connection: Connection): WebSocketHandler => (connection.adapter === null ? script : adapter);
  return {
    paths: () => [path, ...(adapter.paths?.(path) ?? [])],
    http: adapter.http?.bind(adapter),
    missed: adapter.missed?.bind(adapter),
    events: script.events?.bind(script),
    allowsSseMaps: script.allowsSseMaps?.bind(script),
    decideGap: script.decideGap?.bind(script),
    consumerEvent: script.consumerEvent?.bind(script),
    publication: (message) => script.publication(message),
    handshake: (connection, request, done) =>
      (request.requestUri.split('?', 1)[0] === path ? script : adapter).handshake(connection, request, done),
    opened: (connection) => handlerOf(connection).opened?.(connection),
    message: (connection, data, binary) => handlerOf(connection).message(connection, data, binary),
    closed: (connection, error) => handlerOf(connection).closed(connection, error),
    setContextValue: (connection, ...rest) => handlerOf(connection).setContextValue(connection, ...rest),
    setContext: (connection, ...rest) => handlerOf(connection).setContext(connection, ...rest),
  };
}
