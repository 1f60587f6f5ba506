/** What is around a request of the WebSocket API, `{"m":method,"p":{parameters},"i":id}`: its id and its parameters. */
import { withLongIntegersAsText } from '../../core/util/bigint-json.js';
import { MeshError } from '../../errors.js';
import { mayBeRounded, type Params, parseObject } from '../envelope.js';
import { invalid } from '../operations.js';

const NO_PARAMS: Params = {};

/** No parameters; PHP writes an empty object as an empty list. */
const isEmpty = (p: unknown): boolean => p === undefined || p === null || (Array.isArray(p) && p.length === 0);

/** `queue.pop` takes its topics also as they were sent before version 1.0.3 of CONNMIX: a bare list. */
export function paramsOf(method: unknown, p: unknown): unknown {
  if (isEmpty(p)) return NO_PARAMS;
  return method === 'queue.pop' && Array.isArray(p) ? { t: p } : p;
}

/** The request's id (`i`, or `id`) as JSON text to echo; null when it has none. */
export function requestId(envelope: Params, text: string): string | null | MeshError {
  const id = envelope.i ?? envelope.id;
  if (id === undefined || id === null) return null;
  if (typeof id === 'string') return JSON.stringify(id);
  if (typeof id !== 'number' || !Number.isFinite(id)) return invalid('i must be a string or a number');
  if (!mayBeRounded(id)) return String(id);
  const exact = parseObject(withLongIntegersAsText(text));
  return String(exact?.i ?? exact?.id ?? id);
}

/** The id of a message that is refused unread, because whoever sent it waits for an answer with that id; null when it has none. */
export function idOfRefused(text: string): string | null {
  const id = requestId(parseObject(text) ?? {}, text);
  return id instanceof MeshError ? null : id;
}

/** The parameters with long integers as text, digit by digit. */
export function exactParams(text: string): Params {
  const params = parseObject(withLongIntegersAsText(text))?.p;
  return typeof params === 'object' && params !== null ? (params as Params) : NO_PARAMS;
}
