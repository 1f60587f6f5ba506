/**
 * The JSON format: one command or reply per line, and any number of lines per frame. Payloads are sliced from the
 * source text instead of being reserialized, which would round large numbers.
 */
import { isUtf8 } from 'node:buffer';
import { memberText, memberTexts } from '../../../core/util/raw-json.js';
import { convertOnce } from '../../../core/util/shared-value.js';
import { InvalidJson, parseJsonInput } from '../../../wire/json-input.js';
import {
  type Command,
  checkRequest,
  EncodedList,
  type Fields,
  type Kind,
  Malformed,
  METHODS,
  type Method,
  PONG,
  type Requests,
  SHAPES,
  type Shape,
  type Value,
} from './frames.js';
import { Payload } from './payload.js';

/** Decodes the commands of a frame. Throws Malformed. */
export function readJson(frame: Uint8Array): Command[] {
  const text = Buffer.from(frame.buffer, frame.byteOffset, frame.length).toString();
  // The WebSocket layer validates only text frames.
  if (text.includes('\ufffd') && !isUtf8(frame)) throw new Malformed('not UTF-8');
  const commands: Command[] = [];
  for (const line of text.split('\n')) if (line.trim() !== '') commands.push(readLine(line));
  return commands;
}

type Raw = Readonly<Record<string, unknown>>;

function readLine(line: string): Command {
  const raw = parseJsonInput(line);
  if (raw instanceof InvalidJson) throw new Malformed(raw.isTooDeep ? raw.problem : 'not JSON');
  if (!isObject(raw)) throw new Malformed('a command must be an object');
  const id = raw.id ?? 0;
  if (!isCount(id) || id > 0xffffffff) throw new Malformed('id must be a number from 1 to 4294967295');
  const method = METHODS.find((name) => raw[name] !== undefined && raw[name] !== null);
  if (method === undefined) {
    if (id === 0) return PONG;
    throw new Malformed('the command has no known method');
  }
  return { id, method, request: readRequest(method, raw[method], line) };
}

function readRequest(method: Method, raw: unknown, line: string): Requests[Method] {
  if (!isObject(raw)) throw new Malformed(`${method} must be an object`);
  checkRequest(method, raw);
  return readFields(SHAPES[method], raw, line, [method]) as unknown as Requests[Method];
}

/**
 * Validates and reads the fields of `raw`. `path` locates `raw` in the request. `text` is the JSON source of the value
 * at the first `depth` names of that path. Throws Malformed.
 */
export function readFields(
  shape: Shape,
  raw: Raw,
  text: string,
  path: readonly string[],
  depth = 0,
): Record<string, unknown> {
  const fields: Record<string, unknown> = {};
  for (const [name, kind] of Object.entries(shape))
    fields[name] = readField(kind, raw[name], text, [...path, name], depth);
  return fields;
}

function readField(kind: Kind, value: unknown, text: string, path: readonly string[], depth: number): unknown {
  const absent = value === undefined || value === null;
  switch (kind) {
    case 'payload':
      return value === undefined ? null : Payload.ofText(memberText(text, path.slice(depth)));
    case 'text':
      return absent ? '' : expect(typeof value === 'string', value, path, 'a string');
    case 'number':
      return absent ? 0 : expect(Number.isSafeInteger(value), value, path, 'an integer');
    case 'count':
      return absent ? 0 : expect(isCount(value), value, path, 'a non-negative integer');
    case 'uint64':
      return absent ? 0n : readUint64(memberText(text, path.slice(depth)).trim(), path);
    case 'flag':
      return absent ? false : expect(typeof value === 'boolean', value, path, 'true or false');
    case 'list':
      if (absent) return [];
      return expect(Array.isArray(value) && value.every(isText), value, path, 'a list of strings');
    case 'object':
      return absent ? null : expect(isObject(value), value, path, 'an object');
    case 'position':
      if (absent) return null;
      if (!isObject(value)) throw invalidField(path, 'an object');
      return readFields({ offset: 'count', epoch: 'text' }, value, text, path);
    default:
      return absent ? {} : readMap(kind, value, text, path);
  }
}

function readMap(kind: 'texts' | 'subs', value: unknown, text: string, path: readonly string[]): unknown {
  if (!isObject(value)) throw invalidField(path, 'an object');
  const texts = kind === 'subs' ? memberTexts(memberText(text, path)) : null;
  const entries = Object.entries(value).map(([name, item]) => {
    if (kind === 'texts') return [name, expect(typeof item === 'string', item, [...path, name], 'a string')] as const;
    if (!isObject(item)) throw invalidField([...path, name], 'an object');
    checkRequest('subscribe', item);
    const within = [...path, name];
    return [name, readFields(SHAPES.subscribe, item, texts?.get(name) ?? '', within, within.length)] as const;
  });
  return Object.fromEntries(entries);
}

function readUint64(digits: string, path: readonly string[]): bigint {
  const isValid = /^\d{1,20}$/.test(digits) && BigInt(digits) < 2n ** 64n;
  return BigInt(expect(isValid, digits, path, 'an unsigned 64-bit integer'));
}

function expect<T>(isValid: boolean, value: T, path: readonly string[], what: string): T {
  if (!isValid) throw invalidField(path, what);
  return value;
}

function invalidField(path: readonly string[], what: string): Malformed {
  return new Malformed(`${path.join('.').slice(0, 60)} must be ${what}`);
}

/** Returns true for a JSON object, and false for null and arrays. */
export function isObject(value: unknown): value is Raw {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

const isText = (value: unknown): boolean => typeof value === 'string';

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

const MAX_CONCATENATED = 16;
const withComma = (text: string, member: string): string => (text === '' ? member : `${text},${member}`);

/** Encodes a reply or push as one line, without a line terminator. */
export function writeJson(fields: Fields): string {
  const members: string[] = [];
  for (const [name, value] of Object.entries(fields))
    if (value !== undefined) members.push(`${JSON.stringify(name)}:${writeValue(value)}`);
  // Concatenation does not copy a large member, but a string of many parts is slow to copy for each receiver of a shared result.
  const text = members.length > MAX_CONCATENATED ? members.join(',') : members.reduce(withComma, '');
  return `{${text}}`;
}

function writeValue(value: Exclude<Value, undefined>): string {
  if (value instanceof Payload || value instanceof EncodedList) return value.json;
  if (typeof value !== 'object') return JSON.stringify(value);
  if (Array.isArray(value)) return `[${value.map(writeValue).join(',')}]`;
  return convertOnce(value as Fields, writeJson);
}
