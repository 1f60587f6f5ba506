/** Parses the JSON of requests and encodes that of results, without rounding the numbers of users. */
import { depthProblem } from '../core/util/bigint-json.js';
import { MeshError } from '../errors.js';
import { findJsonSyntaxError } from '../runtime/json-syntax.js';

const OBJECT = /^[ \t\r\n]*\{/;

type JsonObject = Readonly<Record<string, unknown>>;

export const isObject = (value: unknown): value is JsonObject =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** Replaces an empty list with an empty object, because PHP encodes both as `[]`. */
export const emptyListAsObject = (value: unknown): unknown => (Array.isArray(value) && value.length === 0 ? {} : value);

const decoder = new TextDecoder();

/** Decodes the UTF-8 of a request, and drops a byte order mark (RFC 8259, 8.1). */
export const decodeRequest = (bytes: Uint8Array): string => decoder.decode(bytes);

/** Parses a JSON object. Returns null for other input or excessive nesting. */
export function parseObject(text: string): JsonObject | null {
  // Check the first character up front: exceptions are expensive, and a flood of non-JSON input would throw one per
  // message.
  if (!OBJECT.test(text) || depthProblem(text) !== null) return null;
  try {
    return JSON.parse(text);
  } catch (error) {
    if (error instanceof SyntaxError) return null;
    throw error;
  }
}

/** Explains why `parseObject` has returned null. `expectation` is the message for text that does not begin like an object. */
export function objectProblem(text: string, expectation: string): string {
  const tooDeep = depthProblem(text);
  if (tooDeep !== null) return tooDeep;
  const error = findJsonSyntaxError(text);
  return error !== null && (error.isComment || OBJECT.test(text)) ? `invalid JSON ${error.message}` : expectation;
}

/** Describes a request value for an error message. Truncates strings and does not descend into objects. */
export function excerpt(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value.length > 100 ? `${value.slice(0, 100)}…` : value);
  if (Array.isArray(value)) return `a list of length ${value.length}`;
  if (typeof value === 'object' && value !== null) return 'an object';
  return String(value);
}

/** Returns true if parsing may have rounded the number. */
export function mayBeRounded(value: unknown): boolean {
  return typeof value === 'number' && !Number.isSafeInteger(value);
}

/** JSON text that `stringifyWithRaw` embeds verbatim, so that large numbers keep their digits. */
export class RawJson {
  constructor(readonly text: string) {}
}

/** Like JSON.stringify, for a value that may contain RawJson. */
export function stringifyWithRaw(value: unknown): string {
  if (value instanceof RawJson) return value.text;
  if (Array.isArray(value)) return `[${value.map(stringifyWithRaw).join(',')}]`;
  if (!isObject(value)) return JSON.stringify(value);
  const members = Object.entries(value).filter(([, item]) => item !== undefined);
  return `{${members.map(([name, item]) => `${JSON.stringify(name)}:${stringifyWithRaw(item)}`).join(',')}}`;
}

export const invalid = (text: string): MeshError => new MeshError('invalid_argument', text);
