/**
 * The JSON side of the API's contract: reading requests without losing digits of client ids, and the envelopes
 * `{"E":null,"r":…}` and `{"E":{"c":…,"m":…}}` with the request's id as `i`.
 */
import { depthProblem } from '../core/util/bigint-json.js';
import type { MeshError } from '../errors.js';

const BYTE_ORDER_MARK = 0xfeff;
const OBJECT = /^\ufeff?[ \t\r\n]*\{/;

/** The result of a call that has nothing else to say. */
export const SUCCESS = '{"s":true}';

export type Params = Readonly<Record<string, unknown>>;

/** Reads a JSON object; null when `text` is not one or is nested too deeply. A byte order mark before it is passed over (RFC 8259, 8.1). */
export function parseObject(text: string): Params | null {
  // An exception costs as much as ten requests, and who floods a node with what is no JSON should not have it for that.
  if (!OBJECT.test(text) || depthProblem(text) !== null) return null;
  try {
    const value: unknown = JSON.parse(text.charCodeAt(0) === BYTE_ORDER_MARK ? text.slice(1) : text);
    return typeof value === 'object' && value !== null && !Array.isArray(value) ? (value as Params) : null;
  } catch {
    return null;
  }
}

/** A value of a request as an error shows it: never much of it, and without walking into it, which may be deep. */
export function excerpt(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value.length > 100 ? `${value.slice(0, 100)}…` : value);
  if (typeof value === 'object' && value !== null) return Array.isArray(value) ? 'a list' : 'an object';
  return String(value);
}

/** Whether a parsed number may have lost digits. */
export function mayBeRounded(value: unknown): boolean {
  return typeof value === 'number' && !Number.isSafeInteger(value);
}

/** `idJson` is the request's id as JSON text, null when it has none (and always over HTTP). */
export function resultEnvelope(resultJson: string, idJson: string | null): string {
  return idJson === null ? `{"E":null,"r":${resultJson}}` : `{"E":null,"r":${resultJson},"i":${idJson}}`;
}

/** `retryAfter` (seconds) is only there where waiting will do. */
export function errorEnvelope(error: MeshError, idJson: string | null): string {
  const retry = error.retryAfter === undefined ? '' : `,"retryAfter":${error.retryAfter}`;
  const body = `{"E":{"c":${error.code},"m":${JSON.stringify(error.message)}${retry}}`;
  return idJson === null ? `${body}}` : `${body},"i":${idJson}}`;
}
