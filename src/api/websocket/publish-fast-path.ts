/**
 * A fast parser for the most common request, in the exact form that most clients send:
 *
 *   {"m":"mesh.publish","p":{"c":"user:1001","d":"Hello,World!"},"i":12345}
 *
 * It reads the bytes directly and never decodes the payload. Any other form falls back to JSON.parse. This saves about
 * 20% of the CPU time per message in the `channels` benchmark's workload on one node.
 */

export interface FastPublish {
  readonly channel: string;
  readonly data: Uint8Array;
  /** The request ID, or null if there is none. */
  readonly id: number | null;
}

const HEAD = Buffer.from('{"m":"mesh.publish","p":{"c":"');
const MIDDLE = Buffer.from('","d":"');
const ID = Buffer.from('"},"i":');
/** Maximum message size for the fast path. JSON.parse is faster for longer messages. */
const MAX_BYTES = 1024;
/** Integers of up to 15 digits are exact and are printed without an exponent. */
const MAX_DIGITS = 15;

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const CLOSE = 0x7d;
const ZERO = 0x30;

/** Marks the bytes that need no escaping in a JSON string. */
const PLAIN = new Uint8Array(256).fill(1, 0x20);
PLAIN[QUOTE] = 0;
PLAIN[BACKSLASH] = 0;

/** Payloads are copied into a shared slab, because an allocation per message would dominate the cost. */
const SLAB_BYTES = 64 * 1024;
let memory = new ArrayBuffer(SLAB_BYTES);
let slab = new Uint8Array(memory);
let slabUsed = 0;

/** Parses valid UTF-8 bytes. Returns null if they are not in the expected form. */
export function parseFastPublish(bytes: Buffer): FastPublish | null {
  const { length } = bytes;
  if (length > MAX_BYTES || !startsWith(bytes, 0, HEAD)) return null;
  let at = HEAD.length;
  while (at < length && PLAIN[bytes[at]] === 1) at++;
  const channelEnd = at;
  if (!startsWith(bytes, channelEnd, MIDDLE)) return null;
  if (slabUsed + MAX_BYTES > SLAB_BYTES) {
    memory = new ArrayBuffer(SLAB_BYTES);
    slab = new Uint8Array(memory);
    slabUsed = 0;
  }
  // The loop is faster with local variables.
  const target = slab;
  const plain = PLAIN;
  let to = slabUsed;
  for (at += MIDDLE.length; at < length && plain[bytes[at]] === 1; at++) target[to++] = bytes[at];
  const id = idAt(bytes, at);
  if (id === undefined) return null;
  // This constructor is faster than subarray() or reading `slab.buffer`.
  const data = new Uint8Array(memory, slabUsed, to - slabUsed);
  slabUsed = to;
  return { channel: bytes.toString('utf8', HEAD.length, channelEnd), data, id };
}

function startsWith(bytes: Buffer, at: number, expected: Buffer): boolean {
  if (at + expected.length > bytes.length) return false;
  for (let i = 0; i < expected.length; i++) if (bytes[at + i] !== expected[i]) return false;
  return true;
}

/** Parses the suffix after the data. Returns the ID for `"},"i":123}`, null for `"}}`, and undefined otherwise. */
function idAt(bytes: Buffer, at: number): number | null | undefined {
  const last = bytes.length - 1;
  if (bytes[at] === QUOTE && bytes[at + 1] === CLOSE && bytes[at + 2] === CLOSE && at + 2 === last) return null;
  const start = at + ID.length;
  if (!startsWith(bytes, at, ID) || bytes[last] !== CLOSE || last - start < 1 || last - start > MAX_DIGITS)
    return undefined;
  // JSON does not allow leading zeros.
  if (bytes[start] === ZERO && last - start > 1) return undefined;
  let value = 0;
  for (let i = start; i < last; i++) {
    const digit = bytes[i] - ZERO;
    if (digit < 0 || digit > 9) return undefined;
    value = value * 10 + digit;
  }
  return value;
}

/** The response buffer. It fits the longest response, with two counts and an ID of 16 digits each. */
const scratch = new Uint8Array(96);
/** The prefixes of `scratch`, by length. */
const views = Array.from({ length: scratch.length + 1 }, (_, length) => scratch.subarray(0, length));
const PREFIX = '{"E":null,"r":{"s":';

let written = { success: -1, fail: -1, end: 0 };

/**
 * Encodes `{"E":null,"r":{"s":3,"f":0},"i":12345}` into a buffer that the next call reuses. The counts rarely change, so
 * usually only the ID is rewritten. The arguments must be non-negative safe integers.
 */
export function encodePublishResponse(success: number, fail: number, id: number): Uint8Array {
  if (success !== written.success || fail !== written.fail) {
    written = { success, fail, end: putText(0, `${PREFIX}${success},"f":${fail}},"i":`) };
  }
  const end = putDigits(written.end, id);
  scratch[end] = 0x7d;
  return views[end + 1];
}

function putText(at: number, ascii: string): number {
  for (let i = 0; i < ascii.length; i++) scratch[at + i] = ascii.charCodeAt(i);
  return at + ascii.length;
}

function putDigits(at: number, value: number): number {
  let end = at + 1;
  for (let rest = value; rest >= 10; rest = Math.floor(rest / 10)) end++;
  let rest = value;
  for (let to = end - 1; to >= at; to--) {
    const next = Math.floor(rest / 10);
    scratch[to] = ZERO + (rest - next * 10);
    rest = next;
  }
  return end;
}
