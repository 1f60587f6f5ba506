/**
 * Redis channel names are arbitrary bytes, but lumesh names are text without whitespace or control characters. This
 * reversible escaping maps every Redis name and leaves ordinary names unchanged:
 *
 * - A forbidden byte (whitespace, a control character or invalid UTF-8) becomes `%` and two uppercase hex digits: `a b`
 *   is `a%20b`.
 * - A `%` that would read as such an escape is itself escaped: `a%20b` is `a%2520b`. Any other `%` is unchanged.
 * - The empty name is `%-`.
 */
import { isUtf8 } from 'node:buffer';

const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
const EMPTY = '%-';
/** Matches only the escapes that this file produces. */
const ESCAPE = /%([01][0-9A-F]|2[05]|7F|[89A-F][0-9A-F])/;
const ESCAPES = new RegExp(ESCAPE, 'g');
const PERCENT = 0x25;

/** Returns the lumesh name of a Redis channel. The caller must check its length. */
export function nameOf(bytes: Buffer): string {
  if (bytes.length === 0) return EMPTY;
  if (areOrdinary(bytes)) return bytes.toString('latin1');
  const text = asText(bytes);
  if (text !== null && !text.includes('%') && isPlain(text)) return text;
  return escapeBytes(bytes);
}

/** Returns true for visible ASCII other than `%`, which never needs escaping. */
export const isOrdinary = (unit: number): boolean => unit > 0x20 && unit < 0x7f && unit !== PERCENT;

function areOrdinary(bytes: Buffer): boolean {
  for (let at = 0; at < bytes.length; at++) if (!isOrdinary(bytes[at])) return false;
  return true;
}

/** A one-entry cache, because every subscriber of a message converts the same name. */
let lastName = '';
let lastBytes: Buffer = Buffer.alloc(0);

/**
 * Returns the Redis name of a lumesh channel in a borrowed buffer. A name that `nameOf` could not have produced is not
 * unescaped.
 */
export function bytesOf(name: string): Buffer {
  if (name !== lastName) {
    lastBytes = readName(name);
    lastName = name;
  }
  return lastBytes;
}

/** Returns the Redis name as a latin1 string. */
export function latin1Of(name: string): string {
  for (let at = 0; at < name.length; at++)
    if (!isOrdinary(name.charCodeAt(at))) return bytesOf(name).toString('latin1');
  return name;
}

function readName(name: string): Buffer {
  if (!name.includes('%')) return Buffer.from(name);
  const bytes = name === EMPTY ? Buffer.alloc(0) : unescapeName(name);
  return nameOf(bytes) === name ? bytes : Buffer.from(name);
}

function asText(bytes: Uint8Array): string | null {
  return isUtf8(bytes) ? decoder.decode(bytes) : null;
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: control characters are what this looks for
const OUTSIDE = /[\s\u0000-\u001f\u007f-\u009f]/u;

/** Returns true if the text contains only characters that core/channels/channel-name.ts allows. */
export function isPlain(text: string): boolean {
  return !OUTSIDE.test(text);
}

function escapeBytes(bytes: Buffer): string {
  let name = '';
  for (let at = 0; at < bytes.length;) {
    const length = characterAt(bytes, at);
    const piece = bytes.subarray(at, at + Math.max(1, length));
    const text = length === 0 ? null : piece.toString();
    if (text === null || !isPlain(text)) for (const byte of piece) name += escaped(byte);
    else if (text === '%' && looksEscaped(bytes, at)) name += escaped(PERCENT);
    else name += text;
    at += piece.length;
  }
  return name;
}

/** Returns true if the `%` at `at` would be read as an escape or as the empty name. */
function looksEscaped(bytes: Buffer, at: number): boolean {
  if (at === 0 && bytes.length === 2 && bytes[1] === 0x2d) return true;
  return ESCAPE.test(bytes.toString('latin1', at, at + 3));
}

function escaped(byte: number): string {
  return `%${byte.toString(16).toUpperCase().padStart(2, '0')}`;
}

function unescapeName(name: string): Buffer {
  const pieces: Buffer[] = [];
  let at = 0;
  for (const match of name.matchAll(ESCAPES)) {
    pieces.push(Buffer.from(name.slice(at, match.index)), Buffer.from([Number.parseInt(match[1], 16)]));
    at = match.index + match[0].length;
  }
  pieces.push(Buffer.from(name.slice(at)));
  return Buffer.concat(pieces);
}

/** Returns the length of the UTF-8 character at `at` (RFC 3629, section 4), or 0 if it is invalid. */
export function characterAt(bytes: Uint8Array, at: number): number {
  const first = bytes[at];
  if (first < 0x80) return 1;
  const length =
    first >= 0xc2 && first < 0xe0 ? 2 : first >= 0xe0 && first < 0xf0 ? 3 : first >= 0xf0 && first < 0xf5 ? 4 : 0;
  if (length === 0 || at + length > bytes.length) return 0;
  const second = bytes[at + 1];
  const lowest = first === 0xe0 ? 0xa0 : first === 0xf0 ? 0x90 : 0x80;
  const highest = first === 0xed ? 0x9f : first === 0xf4 ? 0x8f : 0xbf;
  if (second < lowest || second > highest) return 0;
  for (let i = 2; i < length; i++) if ((bytes[at + i] & 0xc0) !== 0x80) return 0;
  return length;
}
