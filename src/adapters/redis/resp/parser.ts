/**
 * Reads requests from the bytes of one connection: arrays of bulk strings (RESP, https://redis.io/docs/reference/protocol-spec)
 * and inline commands, as typed into telnet. Takes bytes as they come, however they are cut; what a request may hold is bounded.
 */
import { PIECE_BYTES } from '../../../flow-control/inbound-budget.js';

/** A request that breaks the protocol: the connection gets this text, in Redis' words, and is closed. */
export class ProtocolError extends Error {
  override readonly name = 'ProtocolError';
}

export interface RequestBounds {
  /** Bytes of one argument. */
  readonly maxBulk: number;
  /** Bytes of all arguments of one request. */
  readonly maxRequest: number;
  /** Arguments of one request. */
  readonly maxArguments: number;
  /** If set, a request over the byte limits is discarded and reported as `OVERSIZED`, unless an argument exceeds this size too. */
  readonly maxDiscardedBulk?: number;
}

/** Stands for a request that exceeded the byte limits and was discarded. Compare by identity. */
export const OVERSIZED: Buffer[] = [Buffer.alloc(0)];

/** The longest inline command, and the longest line with a length: as in Redis. */
const MAX_LINE = 64 * 1024;
const NOTHING = Buffer.alloc(0);
const CR = 13;
const LF = 10;
const STAR = 42;
const DOLLAR = 36;
const MINUS = 45;
const ZERO = 48;
/** Of 2^63, the largest length that Redis would read. */
const MAX_DIGITS = 19;
/** Lines with a length are nearly all shorter. */
const SHORT_LINE = 8;

export class RespParser {
  /** What has come and was not read yet, from `at` on; `chunks` came after it and wait until there are enough of them. */
  private bytes: Buffer = NOTHING;
  private at = 0;
  private chunks: Buffer[] = [];
  private waiting = 0;
  /** Bytes that must be there before it is worth looking again. */
  private needed = 1;
  /** Of the array that is being read: how many arguments are still to come; 0 between requests. */
  private left = 0;
  private args: Buffer[] = [];
  private argBytes = 0;
  /** The current request is too large, so its remaining arguments are dropped as they arrive. */
  private isOversized = false;
  /** Bytes of the current argument that are still to be dropped, or -1 between arguments. */
  private toDiscard = -1;
  /** The first word of the request before: most clients say the same again, and get the same Buffer then. */
  private name: Buffer = NOTHING;

  /** True while a request has begun and not ended. */
  get isWithin(): boolean {
    return this.left > 0 || this.keptBytes > 0;
  }

  /** Memory that requests take which were not read whole. */
  get keptBytes(): number {
    const ofArguments = this.left > 0 ? this.argBytes + this.args.length * PIECE_BYTES : 0;
    return this.bytes.length - this.at + this.waiting + this.chunks.length * PIECE_BYTES + ofArguments;
  }

  /** Takes bytes, which belong to the reader from here on. */
  push(chunk: Buffer): void {
    this.chunks.push(chunk);
    this.waiting += chunk.length;
  }

  /**
   * The next request, null when it is not whole yet. An empty one (a blank line, `*0`) is passed over. The arguments share
   * memory with what came, so whoever keeps one copies it. Throws ProtocolError.
   */
  next(bounds: RequestBounds): Buffer[] | null {
    for (;;) {
      if (!this.gather()) return null;
      const request = this.left > 0 ? this.readArguments(bounds) : this.readStart(bounds);
      if (request === null) return null;
      if (request.length > 0) return request;
    }
  }

  /** Makes one piece of what came; false when too little is there. */
  private gather(): boolean {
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

  /** Not whole: what is there stays, and `more` further bytes are waited for. */
  private lacks(more: number): null {
    this.needed = this.bytes.length - this.at + more;
    return null;
  }

  private readStart(bounds: RequestBounds): Buffer[] | null {
    if (this.bytes[this.at] !== STAR) return this.readInline();
    const count = this.readLength('too big mbulk count string', 'invalid multibulk length');
    if (count === null) return null;
    if (count > bounds.maxArguments) throw new ProtocolError('invalid multibulk length');
    if (count <= 0) return [];
    this.left = count;
    this.args = [];
    this.argBytes = 0;
    this.isOversized = false;
    return this.readArguments(bounds);
  }

  private readArguments(bounds: RequestBounds): Buffer[] | null {
    while (this.left > 0) {
      if (this.toDiscard >= 0) {
        if (!this.discardArgument()) return this.lacks(1);
        continue;
      }
      const start = this.at;
      if (start >= this.bytes.length) return this.lacks(1);
      const type = this.bytes[start];
      if (type !== DOLLAR) throw new ProtocolError(`expected '$', got '${printable(type)}'`);
      const length = this.readLength('too big bulk count string', 'invalid bulk length');
      if (length === null) return null;
      if (length < 0) throw new ProtocolError('invalid bulk length');
      if (this.isOversized || length > bounds.maxBulk || this.argBytes + length > bounds.maxRequest) {
        this.beginDiscarding(length, bounds);
        continue;
      }
      const end = this.at + length;
      const missing = end + 2 - this.bytes.length;
      if (missing > 0) {
        this.at = start;
        return this.lacks(missing);
      }
      if (this.bytes[end] !== CR || this.bytes[end + 1] !== LF) throw new ProtocolError('bulk string without its end');
      this.args.push(this.args.length === 0 ? this.readName(end) : this.bytes.subarray(this.at, end));
      this.argBytes += length;
      this.at = end + 2;
      this.left--;
    }
    return this.isOversized ? OVERSIZED : this.args;
  }

  private beginDiscarding(length: number, { maxDiscardedBulk = -1, maxRequest }: RequestBounds): void {
    if (length > maxDiscardedBulk)
      throw new ProtocolError(`invalid bulk length: a request may have ${maxRequest} bytes`);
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
      throw new ProtocolError('bulk string without its end');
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

  /** The number of a line such as `*3` or `$-1`; null when its end has not come. */
  private readLength(tooLong: string, invalid: string): number | null {
    const end = this.lineEnd(tooLong);
    if (end < 0) return this.lacks(1);
    const length = numberOf(this.bytes, this.at + 1, end);
    if (length === null) throw new ProtocolError(invalid);
    this.at = end + 2;
    return length;
  }

  /** Where the line ends (its CR); -1 when that has not come. */
  private lineEnd(tooLong: string): number {
    const end = nextCr(this.bytes, this.at);
    if ((end < 0 ? this.bytes.length : end) - this.at > MAX_LINE) throw new ProtocolError(tooLong);
    if (end < 0 || end + 1 >= this.bytes.length) return -1;
    if (this.bytes[end + 1] !== LF) throw new ProtocolError('a line ends with CR and LF');
    return end;
  }

  private readInline(): Buffer[] | null {
    const end = this.bytes.indexOf(LF, this.at);
    if ((end < 0 ? this.bytes.length : end) - this.at > MAX_LINE) throw new ProtocolError('too big inline request');
    if (end < 0) return this.lacks(1);
    const line = this.bytes.subarray(this.at, end > this.at && this.bytes[end - 1] === CR ? end - 1 : end);
    this.at = end + 1;
    return splitInline(line);
  }
}

/** Where the next CR is; -1 where there is none. A loop is over before a call into Node.js has begun. */
function nextCr(bytes: Buffer, from: number): number {
  const soon = Math.min(from + SHORT_LINE, bytes.length);
  for (let at = from; at < soon; at++) if (bytes[at] === CR) return at;
  return bytes.indexOf(CR, soon);
}

/** The decimal number between `start` and `end`; null when there is none, or one beyond 64 bits. */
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

/** The words of an inline command: separated by blanks, "…" with escapes as in C, '…' as it is. */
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

/** Reads one word into `word`; returns where it ended. */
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
