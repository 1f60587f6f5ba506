/**
 * An incremental parser for the requests of one connection: arrays of bulk strings
 * (https://redis.io/docs/reference/protocol-spec) and inline commands. It accepts arbitrarily split input and limits
 * the size of a request.
 */
import { CHUNK_OVERHEAD_BYTES } from '../../../flow-control/inbound-budget.js';

/**
 * A protocol violation. The client receives the message, in Redis's wording where there is one, and is disconnected.
 */
export class ProtocolError extends Error {
  override readonly name = 'ProtocolError';
}

export interface RequestLimits {
  /** Maximum size of one argument, in bytes. */
  readonly maxBulk: number;
  /** Maximum total size of a request's arguments, in bytes. */
  readonly maxRequest: number;
  /** Maximum number of arguments in a request. */
  readonly maxArguments: number;
  /** If set, a request over the byte limits is discarded and reported as `OVERSIZED`, unless an argument exceeds this size too. */
  readonly maxDiscardedBulk?: number;
}

/** Stands for a request that exceeded the byte limits and was discarded. Compare by identity. */
export const OVERSIZED: Buffer[] = [Buffer.alloc(0)];

/** Maximum length of an inline command or a length line, as in Redis. */
const MAX_LINE = 64 * 1024;
const NOTHING = Buffer.alloc(0);
const CR = 13;
const LF = 10;
const STAR = 42;
const DOLLAR = 36;
const MINUS = 45;
const ZERO = 48;
/** The number of digits in 2^63, the largest length that Redis parses. */
const MAX_DIGITS = 19;
/** Nearly all length lines are shorter than this. */
const SHORT_LINE = 8;

export class RespParser {
  /** Unparsed input starts at `at`. Later `chunks` are appended once there are enough bytes to make progress. */
  private bytes: Buffer = NOTHING;
  private at = 0;
  private chunks: Buffer[] = [];
  private waiting = 0;
  /** The number of bytes required before parsing is retried. */
  private needed = 1;
  /** The number of arguments remaining in the current array, or 0 between requests. */
  private left = 0;
  private args: Buffer[] = [];
  private argBytes = 0;
  /** The current request is too large, so its remaining arguments are dropped as they arrive. */
  private isOversized = false;
  /** Bytes of the current argument that are still to be dropped, or -1 between arguments. */
  private toDiscard = -1;
  /** The previous command name. Most clients repeat it, and then the same Buffer is returned. */
  private name: Buffer = NOTHING;

  /** True while a request is partially received. */
  get hasPartialRequest(): boolean {
    return this.left > 0 || this.bufferedBytes > 0;
  }

  /** The memory used by unparsed input and the partial request, in bytes. */
  get bufferedBytes(): number {
    const ofArguments = this.left > 0 ? this.argBytes + this.args.length * CHUNK_OVERHEAD_BYTES : 0;
    return this.bytes.length - this.at + this.waiting + this.chunks.length * CHUNK_OVERHEAD_BYTES + ofArguments;
  }

  /** Appends input and takes ownership of the chunk. */
  push(chunk: Buffer): void {
    this.chunks.push(chunk);
    this.waiting += chunk.length;
  }

  /**
   * Returns the next request, or null if it is incomplete. Skips empty requests (a blank line or `*0`). The arguments
   * share memory with the input, so copy any that you retain. Throws ProtocolError.
   */
  next(limits: RequestLimits): Buffer[] | null {
    for (;;) {
      if (!this.concatenateChunks()) return null;
      const request = this.left > 0 ? this.readArguments(limits) : this.readStart(limits);
      if (request === null) return null;
      if (request.length > 0) return request;
    }
  }

  /** Concatenates the pending chunks. Returns false if more bytes are needed. */
  private concatenateChunks(): boolean {
    const have = this.bytes.length - this.at + this.waiting;
    if (have < this.needed) return false;
    this.needed = 1;
    if (this.waiting > 0) {
      const rest = this.bytes.subarray(this.at);
      this.bytes =
        rest.length === 0 && this.chunks.length === 1 ? this.chunks[0] : Buffer.concat([rest, ...this.chunks]);
      this.at = 0;
      this.chunks = [];
      this.waiting = 0;
    }
    return true;
  }

  /** Suspends parsing until `more` additional bytes have arrived. */
  private waitFor(more: number): null {
    this.needed = this.bytes.length - this.at + more;
    return null;
  }

  private readStart(limits: RequestLimits): Buffer[] | null {
    if (this.bytes[this.at] !== STAR) return this.readInline();
    const count = this.readLength('too big mbulk count string', 'invalid multibulk length');
    if (count === null) return null;
    if (count > limits.maxArguments) throw new ProtocolError('invalid multibulk length');
    if (count <= 0) return [];
    this.left = count;
    this.args = [];
    this.argBytes = 0;
    this.isOversized = false;
    return this.readArguments(limits);
  }

  private readArguments(limits: RequestLimits): Buffer[] | null {
    while (this.left > 0) {
      if (this.toDiscard >= 0) {
        if (!this.discardArgument()) return this.waitFor(1);
        continue;
      }
      const start = this.at;
      if (start >= this.bytes.length) return this.waitFor(1);
      const type = this.bytes[start];
      if (type !== DOLLAR) throw new ProtocolError(`expected '$', got '${printable(type)}'`);
      const length = this.readLength('too big bulk count string', 'invalid bulk length');
      if (length === null) return null;
      if (length < 0) throw new ProtocolError('invalid bulk length');
      if (this.isOversized || length > limits.maxBulk || this.argBytes + length > limits.maxRequest) {
        this.beginDiscarding(length, limits);
        continue;
      }
      const end = this.at + length;
      const missing = end + 2 - this.bytes.length;
      if (missing > 0) {
        this.at = start;
        return this.waitFor(missing);
      }
      if (this.bytes[end] !== CR || this.bytes[end + 1] !== LF)
        throw new ProtocolError('expected CRLF after bulk string');
      this.args.push(this.args.length === 0 ? this.readName(end) : this.bytes.subarray(this.at, end));
      this.argBytes += length;
      this.at = end + 2;
      this.left--;
    }
    return this.isOversized ? OVERSIZED : this.args;
  }

  private beginDiscarding(length: number, { maxDiscardedBulk = -1, maxRequest }: RequestLimits): void {
    if (length > maxDiscardedBulk)
      throw new ProtocolError(`invalid bulk length: the request limit is ${maxRequest} bytes`);
    this.isOversized = true;
    this.toDiscard = length;
    this.args = [];
    this.argBytes = 0;
  }

  /** Drops the received part of the current argument. Returns true once its terminator has been read. */
  private discardArgument(): boolean {
    const dropped = Math.min(this.toDiscard, this.bytes.length - this.at);
    this.at += dropped;
    this.toDiscard -= dropped;
    if (this.bytes.length - this.at < 2) return false;
    if (this.bytes[this.at] !== CR || this.bytes[this.at + 1] !== LF)
      throw new ProtocolError('expected CRLF after bulk string');
    this.at += 2;
    this.toDiscard = -1;
    this.left--;
    return true;
  }

  private readName(end: number): Buffer {
    const { bytes, at, name } = this;
    let same = 0;
    while (same < name.length && name[same] === bytes[at + same]) same++;
    if (same < name.length || end - at !== name.length) this.name = Buffer.from(bytes.subarray(at, end));
    return this.name;
  }

  /** Parses a line such as `*3` or `$-1`. Returns null if it is incomplete. */
  private readLength(tooLong: string, invalid: string): number | null {
    const end = this.lineEnd(tooLong);
    if (end < 0) return this.waitFor(1);
    const length = numberOf(this.bytes, this.at + 1, end);
    if (length === null) throw new ProtocolError(invalid);
    this.at = end + 2;
    return length;
  }

  /** Returns the index of the line's CR, or -1 if the line is incomplete. */
  private lineEnd(tooLong: string): number {
    const end = nextCr(this.bytes, this.at);
    if ((end < 0 ? this.bytes.length : end) - this.at > MAX_LINE) throw new ProtocolError(tooLong);
    if (end < 0 || end + 1 >= this.bytes.length) return -1;
    if (this.bytes[end + 1] !== LF) throw new ProtocolError('expected LF after CR');
    return end;
  }

  private readInline(): Buffer[] | null {
    const end = this.bytes.indexOf(LF, this.at);
    if ((end < 0 ? this.bytes.length : end) - this.at > MAX_LINE) throw new ProtocolError('too big inline request');
    if (end < 0) return this.waitFor(1);
    const line = this.bytes.subarray(this.at, end > this.at && this.bytes[end - 1] === CR ? end - 1 : end);
    this.at = end + 1;
    return splitInline(line);
  }
}

/** Returns the index of the next CR, or -1. For short lines, a loop is faster than a native call. */
function nextCr(bytes: Buffer, from: number): number {
  const soon = Math.min(from + SHORT_LINE, bytes.length);
  for (let at = from; at < soon; at++) if (bytes[at] === CR) return at;
  return bytes.indexOf(CR, soon);
}

/** Parses the decimal number between `start` and `end`. Returns null if it is invalid or has too many digits. */
function numberOf(bytes: Buffer, start: number, end: number): number | null {
  const negative = bytes[start] === MINUS;
  const first = negative ? start + 1 : start;
  if (first === end || end - first > MAX_DIGITS) return null;
  let number = 0;
  for (let at = first; at < end; at++) {
    const digit = bytes[at] - ZERO;
    if (digit < 0 || digit > 9) return null;
    number = number * 10 + digit;
  }
  return negative ? -number : number;
}

const ESCAPES: Readonly<Record<string, number>> = { n: 10, r: 13, t: 9, b: 8, a: 7 };

/** Splits an inline command at whitespace. Double quotes allow C-style escapes, and single quotes are literal. */
export function splitInline(line: Buffer): Buffer[] {
  const words: Buffer[] = [];
  let at = 0;
  while (at < line.length) {
    if (isBlank(line[at])) {
      at++;
      continue;
    }
    const word: number[] = [];
    at = readWord(line, at, word);
    words.push(Buffer.from(word));
  }
  return words;
}

/** Appends one argument to `word` and returns the index after it. */
function readWord(line: Buffer, start: number, word: number[]): number {
  let at = start;
  while (at < line.length && !isBlank(line[at])) {
    const char = String.fromCharCode(line[at]);
    if (char !== '"' && char !== "'") {
      word.push(line[at++]);
      continue;
    }
    at = char === '"' ? readDouble(line, at + 1, word) : readSingle(line, at + 1, word);
    if (at < line.length && !isBlank(line[at])) throw new ProtocolError('unbalanced quotes in request');
  }
  return at;
}

function readDouble(line: Buffer, start: number, word: number[]): number {
  for (let at = start; at < line.length; at++) {
    const char = line.toString('latin1', at, at + 1);
    if (char === '"') return at + 1;
    if (char !== '\\' || at + 1 >= line.length) {
      word.push(line[at]);
      continue;
    }
    const hex = /^x([0-9a-fA-F]{2})/.exec(line.toString('latin1', at + 1, at + 4));
    if (hex !== null) {
      word.push(Number.parseInt(hex[1], 16));
      at += 3;
    } else {
      const next = line.toString('latin1', at + 1, at + 2);
      word.push(ESCAPES[next] ?? line[at + 1]);
      at++;
    }
  }
  throw new ProtocolError('unbalanced quotes in request');
}

function readSingle(line: Buffer, start: number, word: number[]): number {
  for (let at = start; at < line.length; at++) {
    const char = line.toString('latin1', at, at + 1);
    if (char === "'") return at + 1;
    if (char === '\\' && line.toString('latin1', at + 1, at + 2) === "'") at++;
    word.push(line[at]);
  }
  throw new ProtocolError('unbalanced quotes in request');
}

function isBlank(byte: number): boolean {
  return byte === 32 || (byte >= 9 && byte <= 13) || byte === 0;
}

function printable(byte: number): string {
  return byte >= 32 && byte < 127 ? String.fromCharCode(byte) : '?';
}
