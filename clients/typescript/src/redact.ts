/** Keeps credentials out of the causes of errors, which loggers and error trackers record. */
import { typeName } from './encoding.js';

const USER_INFO = /(?<=:\/\/)[^\s/]+@/g;
const BASIC_CREDENTIALS = /(?<=\bBasic )[A-Za-z0-9+/]+={0,2}/g;
const MAX_DEPTH = 6;

export const redact = (text: string): string => text.replace(USER_INFO, '').replace(BASIC_CREDENTIALS, '[hidden]');

/**
 * Returns the error of an HTTP library, or a copy with only its name, message, code and cause if it contains credentials.
 * Libraries such as axios attach the request to their errors, and an error about a proxy can quote its URL.
 */
export function withoutCredentials(error: unknown, depth = MAX_DEPTH): unknown {
  if (!containsCredentials(error)) return error;
  const { name = 'Error', message = error, code, cause } = Object(error) as Record<string, unknown>;
  const options = cause === undefined || depth === 0 ? {} : { cause: withoutCredentials(cause, depth - 1) };
  return Object.assign(new Error(redact(String(message)), options), { name, code });
}

function containsCredentials(error: unknown): boolean {
  // The iteration of a Map also visits the entries that are added meanwhile.
  const depths = new Map<unknown, number>([[error, 0]]);
  for (const [value, depth] of depths) {
    if (typeof value === 'string' && redact(value) !== value) return true;
    if (depth === MAX_DEPTH) continue;
    for (const part of partsOf(value)) if (!depths.has(part)) depths.set(part, depth + 1);
  }
  return false;
}

/** Returns the values that a logger would print for an object, without calling its own getters. */
function partsOf(value: unknown): unknown[] {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return [];
  if (typeName(value) === 'Request') return [(value as Request).headers];
  if (typeName(value) === 'Headers') return [(value as Headers).get('authorization')];
  return Reflect.ownKeys(value).map((key) => Object.getOwnPropertyDescriptor(value, key)?.value);
}
