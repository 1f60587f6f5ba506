/**
 * A fast parser for the most common request, in the exact form that most clients send:
 *
 *   {"jsonrpc":"2.0","method":"publish","params":{"channel":"user:1001","data":"Hello,World!"},"id":12345}
 *
 * It reads the bytes directly and never decodes the payload. Any other form falls back to JSON.parse. This saves about
 * 20% of the CPU time per message in the `channels` benchmark's workload on one node.
 */
import { mayBeJson } from '../methods/payload.js';

/** The fixed text of a publish and of its response in one version of the API. */
export interface PublishForm {
  /** The text before the channel. */
  readonly head: string;
  /** The text between the channel and the data. */
  readonly middle: string;
  /** The text between the data and the ID. */
  readonly beforeId: string;
  /**
   * True if this API version distinguishes the string "[1]" from the array [1]. The fast path cannot record that
   * difference, so it leaves text that may be JSON to the general parser.
   */
  readonly keepsStrings?: boolean;
  /** Returns the response up to its ID. */
  response(delivered: number, failed: number): string;
}

export interface FastPublish {
  readonly channel: string;
  readonly data: Uint8Array;
  readonly binary: false;
  /** The request ID, or null if there is none. */
  readonly id: number | null;
}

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

const BEGINS_JSON = new Uint8Array(256);
for (const byte of Buffer.from(' [{-0123456789tfn')) BEGINS_JSON[byte] = 1;

/** Payloads are copied into a shared slab, because an allocation per message would dominate the cost. */
const SLAB_BYTES = 64 * 1024;
let memory = new ArrayBuffer(SLAB_BYTES);
let slab = new Uint8Array(memory);
let slabUsed = 0;

/** Fits the longest response, with two counts and an ID of 16 digits each. */
const RESPONSE_BYTES = 192;

export class PublishFastPath {
  private readonly head: Buffer;
  private readonly middle: Buffer;
  private readonly beforeId: Buffer;
  private readonly response = Buffer.alloc(RESPONSE_BYTES);
  /** The prefixes of `response`, by length. */
  private readonly views = Array.from({ length: RESPONSE_BYTES + 1 }, (_, length) => this.response.subarray(0, length));
  private written = { delivered: -1, failed: -1, end: 0 };

  constructor(private readonly form: PublishForm) {
    this.head = Buffer.from(form.head);
    this.middle = Buffer.from(form.middle);
    this.beforeId = Buffer.from(form.beforeId);
  }

  /** Parses valid UTF-8 bytes. Returns null if they are not in the expected form. */
  parse(bytes: Buffer): FastPublish | null {
    const { length } = bytes;
    const { head, middle } = this;
    if (length > MAX_BYTES || !startsWith(bytes, 0, head)) return null;
    let at = head.length;
    while (at < length && PLAIN[bytes[at]] === 1) at++;
    const channelEnd = at;
    if (!startsWith(bytes, channelEnd, middle)) return null;
    if (slabUsed + MAX_BYTES > SLAB_BYTES) {
      memory = new ArrayBuffer(SLAB_BYTES);
      slab = new Uint8Array(memory);
      slabUsed = 0;
    }
    // The loop is faster with local variables.
    const target = slab;
    const plain = PLAIN;
    let to = slabUsed;
    for (at += middle.length; at < length && plain[bytes[at]] === 1; at++) target[to++] = bytes[at];
    const id = idAt(bytes, at, this.beforeId);
    if (id === undefined) return null;
    const needsCheck = this.form.keepsStrings && BEGINS_JSON[target[slabUsed]] === 1;
    if (needsCheck && mayBeJson(bytes.toString('latin1', channelEnd + middle.length, at))) return null;
    // This constructor is faster than subarray() or reading `slab.buffer`.
    const data = new Uint8Array(memory, slabUsed, to - slabUsed);
    slabUsed = to;
    return { channel: bytes.toString('utf8', head.length, channelEnd), data, binary: false, id };
  }

  /**
   * Encodes a response into a buffer that the next call reuses. The counts rarely change, so usually only the ID is
   * rewritten. The arguments must be non-negative safe integers.
   */
  encodeResponse(delivered: number, failed: number, id: number): Uint8Array {
    const { response } = this;
    if (delivered !== this.written.delivered || failed !== this.written.failed)
      this.written = { delivered, failed, end: response.write(this.form.response(delivered, failed), 'latin1') };
    const end = putDigits(response, this.written.end, id);
    response[end] = CLOSE;
    return this.views[end + 1];
  }
}

function startsWith(bytes: Buffer, at: number, expected: Buffer): boolean {
  if (at + expected.length > bytes.length) return false;
  for (let i = 0; i < expected.length; i++) if (bytes[at + i] !== expected[i]) return false;
  return true;
}

/** Parses the suffix after the data. Returns the ID for `"},"id":123}`, null for `"}}`, and undefined otherwise. */
function idAt(bytes: Buffer, at: number, beforeId: Buffer): number | null | undefined {
  const last = bytes.length - 1;
  if (bytes[at] === QUOTE && bytes[at + 1] === CLOSE && bytes[at + 2] === CLOSE && at + 2 === last) return null;
  const start = at + beforeId.length;
  if (!startsWith(bytes, at, beforeId) || bytes[last] !== CLOSE || last - start < 1 || last - start > MAX_DIGITS)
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

function putDigits(target: Uint8Array, at: number, value: number): number {
  let end = at + 1;
  for (let rest = value; rest >= 10; rest = Math.floor(rest / 10)) end++;
  let rest = value;
  for (let to = end - 1; to >= at; to--) {
    const next = Math.floor(rest / 10);
    target[to] = ZERO + (rest - next * 10);
    rest = next;
  }
  return end;
}
