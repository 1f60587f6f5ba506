/** Version 2 over WebSocket: JSON-RPC 2.0 with named parameters, in which events are notifications. */
import { memberText, memberTexts } from '../../core/util/raw-json.js';
import { ConnectionRefusal, type ErrorName, MeshError } from '../../errors.js';
import { isObject, mayBeRounded, objectProblem, parseObject, stringifyWithRaw } from '../json.js';
import type { Fields } from '../methods/declaration.js';
import { describeError } from '../methods/error.js';
import type { InvalidRequest, ParsedRequest, Protocol, RequestId } from '../websocket/protocol.js';
import { PublishFastPath } from '../websocket/publish-fast-path.js';
import { ENDPOINTS, noSuchMethod } from './endpoints.js';

const PARSE_ERROR = -32700;
const INVALID_REQUEST = -32600;
/** The code of every error that JSON-RPC does not define. Its `data.code` tells them apart. */
const SERVER_ERROR = -32000;
/** Replaces SERVER_ERROR for a `ConnectionRefusal`, except on ordered connections, whose clients may expect that code. */
const CONNECTION_REFUSAL = -32001;
const CODES: Partial<Record<ErrorName, number>> = {
  no_such_method: -32601,
  invalid_argument: -32602,
  internal: -32603,
};

const FIELDS: readonly string[] = ['jsonrpc', 'method', 'params', 'id', 'traceparent'];
/** The ID of a response to a message whose own ID cannot be read. */
const UNKNOWN_ID = 'null';

/** The fields of a value that the queue stores, with their names in a `queues.value` event. */
const QUEUE_FIELDS: Readonly<Record<string, string>> = {
  n: 'node',
  c: 'client',
  t: 'topic',
  d: 'value',
  q: 'sequence',
  r: 'redelivered',
};

function errorResponse(error: MeshError, id: RequestId, code = CODES[error.kind] ?? SERVER_ERROR): string | null {
  if (id === null) return null;
  return `{"jsonrpc":"2.0","error":${JSON.stringify({ code, message: error.message, data: describeError(error) })},"id":${id}}`;
}

function malformed(text: string, id: RequestId, code = INVALID_REQUEST): InvalidRequest {
  const error = new MeshError('invalid_argument', text);
  return { error, response: errorResponse(error, id ?? UNKNOWN_ID, code) };
}

const refused = (error: MeshError, id: RequestId): InvalidRequest => ({ error, response: errorResponse(error, id) });

/** Returns undefined if the ID has an invalid type. */
function idOf({ id }: Fields, text: string): RequestId | undefined {
  if (id === undefined) return null;
  if (typeof id === 'number') return mayBeRounded(id) ? memberText(text, ['id']) : String(id);
  return id === null || typeof id === 'string' ? JSON.stringify(id) : undefined;
}

function parse(text: string): ParsedRequest | InvalidRequest {
  const envelope = parseObject(text);
  if (envelope === null && text.trimStart().startsWith('['))
    return malformed('JSON-RPC batches are not supported; send each request as its own message', null);
  if (envelope === null)
    return malformed(objectProblem(text, 'a message must be a JSON object, or the text ping'), null, PARSE_ERROR);
  const id = idOf(envelope, text);
  if (id === undefined) return malformed('id must be a string, a number or null', null);
  const { jsonrpc, method, params } = envelope;
  if (jsonrpc !== '2.0') return malformed('jsonrpc must be "2.0"', id);
  if (typeof method !== 'string')
    return malformed('method must be a string that names an API method, such as "publish"', id);
  for (const name in envelope)
    if (!FIELDS.includes(name)) return malformed(`a request may have only the fields ${FIELDS.join(', ')}`, id);
  const endpoint = ENDPOINTS.get(method);
  if (endpoint === undefined) return refused(noSuchMethod(method), id);
  const source = (): string => memberText(text, ['params']);
  if (isObject(params)) return { endpoint, id, params, source, envelope };
  // Many libraries send an empty list for a call without parameters.
  if (params === undefined || params === null || (Array.isArray(params) && params.length === 0))
    return { endpoint, id, params: {}, source, envelope };
  return refused(new MeshError('invalid_argument', 'params must be an object with named parameters'), id);
}

const notification = (name: string, params: string): string =>
  `{"jsonrpc":"2.0","method":"${name}","params":${params}}`;

export const JSON_RPC: Protocol = {
  path: '/ws/v2',
  fastPath: new PublishFastPath({
    keepsStrings: true,
    head: '{"jsonrpc":"2.0","method":"publish","params":{"channel":"',
    middle: '","data":"',
    beforeId: '"},"id":',
    response: (delivered, failed) =>
      `{"jsonrpc":"2.0","result":{"delivered":${delivered},"failed":${failed},"unconfirmed":[],"position":null,"duplicate":false},"id":`,
  }),
  parse,
  idOfRefused(text) {
    const envelope = parseObject(text);
    const id = envelope === null ? undefined : idOf(envelope, text);
    return id === undefined ? UNKNOWN_ID : id;
  },
  receipt: (receipt) => JSON.stringify(receipt),
  result: (json, id) => (id === null ? null : `{"jsonrpc":"2.0","result":${json},"id":${id}}`),
  error: (error, id, mode) =>
    mode === 'independent' && error instanceof ConnectionRefusal
      ? errorResponse(error, id, CONNECTION_REFUSAL)
      : errorResponse(error, id),
  event: (name, params) =>
    notification(name, name === 'presence.change' ? stringifyWithRaw(params) : JSON.stringify(params)),
  queueEvent(stored) {
    const fields = [...memberTexts(memberText(stored, ['p']))].map(([name, json]) => `"${QUEUE_FIELDS[name]}":${json}`);
    return notification('queues.value', `{${fields.join(',')}}`);
  },
};
