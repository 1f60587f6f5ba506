/** Extracts the ID and parameters from a WebSocket request, `{"m":method,"p":{parameters},"i":id}`. */
import { withLongIntegersAsText } from '../../core/util/bigint-json.js';
import { MeshError } from '../../errors.js';
import { mayBeRounded, type Params, parseObject } from '../envelope.js';
import { invalid } from '../operations.js';

const NO_PARAMS: Params = {};

/** Returns true if there are no parameters. PHP encodes an empty object as an empty array. */
const isEmpty = (p: unknown): boolean => p === undefined || p === null || (Array.isArray(p) && p.length === 0);

/** Returns the parameters. `queue.pop` also accepts a bare topic list, as sent by CONNMIX clients before 1.0.3. */
export function paramsOf(method: unknown, p: unknown): unknown {
  if (isEmpty(p)) return NO_PARAMS;
  return method === 'queue.pop' && Array.isArray(p) ? { t: p } : p;
}

/** Returns the request ID (`i` or `id`) as JSON text, or null if there is none. */
export function requestId(envelope: Params, text: string): string | null | MeshError {
  const id = envelope.i ?? envelope.id;
  if (id === undefined || id === null) return null;
  if (typeof id === 'string') return JSON.stringify(id);
  if (typeof id !== 'number' || !Number.isFinite(id)) return invalid('the field i must be a string or a number');
  if (!mayBeRounded(id)) return String(id);
  const exact = parseObject(withLongIntegersAsText(text));
  return String(exact?.i ?? exact?.id ?? id);
}

/** Returns the ID of a rejected message, if it has one, so that the client can match the error to its request. */
export function idOfRefused(text: string): string | null {
  const id = requestId(parseObject(text) ?? {}, text);
  return id instanceof MeshError ? null : id;
}

/** Parses the parameters with large integers as strings. */
export function exactParams(text: string): Params {
  const params = parseObject(withLongIntegersAsText(text))?.p;
  return typeof params === 'object' && params !== null ? (params as Params) : NO_PARAMS;
}
