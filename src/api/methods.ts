/**
 * The JSON API methods (docs/reference/api.md), with their HTTP routes, required roles and handlers. The HTTP server,
 * the WebSocket server and the OpenAPI document all use this list. The admin methods are declared in admin/methods.ts.
 */

import type { PublishResult } from '../core/message.js';
import { withLongIntegersAsText } from '../core/util/bigint-json.js';
import type { MeshError } from '../errors.js';
import { isBase64 } from '../wire/text-encoding.js';
import type { AdminMethod } from './admin/declaration.js';
import { ADMIN_METHODS, type AdminName, type Handler } from './admin/methods.js';
import { parseParams } from './admin/params.js';
import { excerpt, mayBeRounded, type Params, parseObject, SUCCESS } from './envelope.js';
import { historyJson, presenceJson } from './message-json.js';
import { querySchemas } from './openapi/json-schema.js';
import { invalid, type Operations } from './operations.js';
import type { Effect } from './websocket/call-order.js';

/** The parameters of a method call. */
export interface Request {
  readonly params: Params;
  /** Parses the parameters again, with integers above 2^53 as strings. */
  exact(): Params;
  /** Returns the trace context of a WebSocket call. HTTP and gRPC carry it in a header. */
  traceparent?(): unknown;
  /** Returns true once the caller has disconnected. */
  readonly isCancelled?: () => boolean;
}

/** Receives the result as JSON text. `json` is meaningless if there is an error. */
export type JsonCallback = (error: MeshError | null, json: string) => void;

/** The query parameters of a GET route and their types. */
type Query = Readonly<Record<string, 'string' | 'integer' | 'boolean'>>;

export interface Call {
  readonly method: string;
  readonly role: 'read' | 'write';
  /** Determines ordering relative to other calls on the connection. Omitted for read-only methods. */
  readonly effect?: Effect;
  /** The HTTP route, or null for WebSocket-only methods. A `*` in the path is URL-decoded into the parameter `c`. */
  readonly http: {
    readonly verb: 'GET' | 'POST';
    readonly path: string;
    readonly query?: Query;
  } | null;
  run(operations: Operations, request: Request, respond: JsonCallback): void;
}

/** The default payload of a trace. */
const TRACED = '{"lumesh":"trace"}';
/** The result of a publish that does not wait for delivery counts. */
const ACCEPTED = '{"s":0,"f":0,"a":false}';

/** Creates the handler for publish or broadcast, which differ only in whether `c` is a list. */
function publishing(operation: 'publish' | 'broadcast'): Call['run'] {
  return (operations, request, respond) => {
    const { params } = request;
    const data = payload(params);
    const wait = params.a ?? true;
    if (typeof data === 'string') return respond(invalid(data), '');
    if (typeof wait !== 'boolean')
      return respond(invalid('the field "a" must be true (wait for the counts) or false'), '');
    const done = (error: MeshError | null, result: PublishResult): void =>
      respond(error, wait ? countsJson(result) : ACCEPTED);
    const binary = params.t === 'binary';
    const exclude = clientId(request, 'exclude');
    if (operation === 'broadcast') operations.broadcast(params.c, data, binary, wait, done, params.k, exclude);
    else operations.publish(params.c, data, binary, wait, done, params.k, exclude);
  };
}

/** Derives a method from the declaration of an admin method. */
function adminCall([method, { route, role, params: schema, isUnordered }]: readonly [AdminName, AdminMethod]): Call {
  const [verb, path] = route.split(' ') as ['GET' | 'POST', string];
  const query = Object.entries(querySchemas(route, schema)).map(
    ([name, { type }]) => [name, type === 'integer' || type === 'boolean' ? type : 'string'] as const,
  );
  return {
    method,
    role,
    effect: verb === 'POST' && !isUnordered ? 'change' : undefined,
    http: { verb, path, query: Object.fromEntries(query) },
    run(operations, request, respond) {
      // Parsing again is slow for a long list of positions, and only a client ID can be a long integer.
      const isRounded = Object.values(request.params).some((value) => typeof value === 'number' && mayBeRounded(value));
      const params = parseParams(schema, isRounded ? request.exact() : request.params);
      if (typeof params === 'string') return respond(invalid(params), '');
      const handler = operations.admin[method] as Handler;
      handler(
        params,
        (result) => respond(null, JSON.stringify(result)),
        (error) => respond(error, ''),
        request.isCancelled,
      );
    },
  };
}

export const API_METHODS: readonly Call[] = [
  {
    method: 'mesh.publish',
    role: 'write',
    effect: 'publish',
    http: { verb: 'POST', path: '/v1/mesh/publish' },
    run: publishing('publish'),
  },
  {
    method: 'mesh.send',
    role: 'write',
    effect: 'send',
    http: { verb: 'POST', path: '/v1/mesh/send' },
    run(operations, request, respond) {
      const data = payload(request.params);
      if (typeof data === 'string') return respond(invalid(data), '');
      operations.send(clientId(request), data, request.params.t === 'binary', (error) => respond(error, SUCCESS));
    },
  },
  {
    method: 'conn.call',
    role: 'write',
    effect: 'change',
    http: { verb: 'POST', path: '/v1/conn/call' },
    run(operations, request, respond) {
      const { f, a } = request.params;
      operations.call(clientId(request), f, a, (error) => respond(error, SUCCESS));
    },
  },
  {
    method: 'mesh.broadcast',
    role: 'write',
    effect: 'publish',
    http: { verb: 'POST', path: '/v1/mesh/broadcast' },
    run: publishing('broadcast'),
  },
  {
    method: 'mesh.trace',
    role: 'write',
    effect: 'publish',
    http: { verb: 'POST', path: '/v1/mesh/trace' },
    run(operations, { params }, respond) {
      const data = payload({ ...params, d: params.d ?? TRACED, t: 'text' });
      if (typeof data === 'string') return respond(invalid(data), '');
      operations.trace(params.c, data, (error, { result, steps }) =>
        respond(error, `${countsJson(result).slice(0, -1)},"way":${JSON.stringify(steps)}}`),
      );
    },
  },
  {
    method: 'history',
    role: 'read',
    http: {
      verb: 'GET',
      path: '/v1/channels/*/history',
      query: { limit: 'integer', since: 'string', reverse: 'boolean', times: 'boolean' },
    },
    run(operations, { params }, respond) {
      operations.history(params.c, params, (error, history) =>
        respond(error, history === null ? '' : historyJson(history)),
      );
    },
  },
  {
    method: 'presence',
    role: 'read',
    http: { verb: 'GET', path: '/v1/channels/*/presence', query: { limit: 'integer' } },
    run(operations, { params }, respond) {
      operations.presence(params.c, params, (error, presence) =>
        respond(error, presence === null ? '' : presenceJson(presence)),
      );
    },
  },
  ...ADMIN_METHODS.map(adminCall),
];

/** Decodes the payload from `d` and `t`, or returns a validation error message. */
function payload(params: Params): Buffer | string {
  const { d, t } = params;
  if (d === undefined) return 'the field d is required: the message data as a string';
  if (typeof d !== 'string')
    return `the field d must be a string, not ${d === null ? 'null' : typeof d}; serialize JSON data first`;
  // CONNMIX clients use all of these values for the default type.
  if (t === undefined || t === null || t === '' || t === 'text') {
    const bytes = Buffer.from(d);
    // An unpaired surrogate has no UTF-8 encoding, and Buffer.from would silently replace it with U+FFFD.
    if (bytes.length !== d.length && /\p{Surrogate}/u.test(d))
      return 'the field d must not contain an unpaired surrogate';
    return bytes;
  }
  if (t !== 'binary') return `the field t must be "text" or "binary", not ${excerpt(t)}`;
  if (!isBase64(d)) return 'the field d must be base64 when t is "binary"';
  return Buffer.from(d, 'base64');
}

/** Returns the client ID, which may be a string or a number. A number above 2^53 is reread from the JSON source. */
export function clientId(request: Request, field = 'c'): unknown {
  const id = request.params[field];
  if (typeof id !== 'number') return id;
  return mayBeRounded(id) ? request.exact()[field] : String(id);
}

/** Encodes a publish result as JSON. */
export function countsJson(result: PublishResult): string {
  const both = `{"s":${result.success},"f":${result.fail}`;
  const { unconfirmed, position } = result;
  const nodes = unconfirmed.length === 0 ? '' : `,"u":${JSON.stringify(unconfirmed)}`;
  const at = position === undefined ? '' : `,"o":${position.offset},"ep":${JSON.stringify(position.epoch)}`;
  return `${both}${nodes}${at}}`;
}

/** Parses an HTTP body, in which the top-level object holds the parameters. */
export function requestOfText(text: string): Request | null {
  const params = parseObject(text);
  if (params === null) return null;
  return { params, exact: () => parseObject(withLongIntegersAsText(text)) ?? params };
}
