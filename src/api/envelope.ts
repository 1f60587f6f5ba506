/**
 * Parses JSON requests and builds the response envelopes `{"E":null,"r":…}` and `{"E":{"c":…,"m":…}}`. The request ID
 * is echoed as `i`.
 */
import { depthProblem } from '../core/util/bigint-json.js';
import type { MeshError } from '../errors.js';

const BYTE_ORDER_MARK = 0xfeff;
const OBJECT = /^\ufeff?[ \t\r\n]*\{/;

/** The result of a method that returns no data. */
export const SUCCESS = '{"s":true}';

export type Params = Readonly<Record<string, unknown>>;

/**
 * Parses a JSON object, ignoring a byte order mark (RFC 8259, 8.1). Returns null for other input or excessive nesting.
 */
export function parseObject(text: string): Params | null {
  // Check the first character up front: exceptions are expensive, and a flood of non-JSON input would throw one per
  // message.
  if (!OBJECT.test(text) || depthProblem(text) !== null) return null;
  try {
    const value: unknown = JSON.parse(text.charCodeAt(0) === BYTE_ORDER_MARK ? text.slice(1) : text);
    return typeof value === 'object' && value !== null && !Array.isArray(value) ? (value as Params) : null;
  } catch {
    return null;
  }
}

/** Describes a request value for an error message. Truncates strings and does not descend into objects. */
export function excerpt(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value.length > 100 ? `${value.slice(0, 100)}…` : value);
  if (typeof value === 'object' && value !== null) return Array.isArray(value) ? 'a list' : 'an object';
  return String(value);
}

/** Returns true if parsing may have rounded the number. */
export function mayBeRounded(value: unknown): boolean {
  return typeof value === 'number' && !Number.isSafeInteger(value);
}

/**
 * Builds a success response. `idJson` is the request ID as JSON, or null if there is none. HTTP requests have no ID.
 */
export function resultEnvelope(resultJson: string, idJson: string | null): string {
  return idJson === null ? `{"E":null,"r":${resultJson}}` : `{"E":null,"r":${resultJson},"i":${idJson}}`;
}

/** Builds an error response. `retryAfter` (seconds) is included only if a retry can succeed. */
export function errorEnvelope(error: MeshError, idJson: string | null): string {
  const retry = error.retryAfter === undefined ? '' : `,"retryAfter":${error.retryAfter}`;
  const body = `{"E":{"c":${error.code},"m":${JSON.stringify(error.message)}${retry}}`;
  return idJson === null ? `${body}}` : `${body},"i":${idJson}}`;
}
