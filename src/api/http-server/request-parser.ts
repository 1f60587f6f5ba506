/**
 * Reads HTTP/1 requests with llhttp, the parser of Node.js itself, in the WebAssembly build that comes with undici. It is strict:
 * what proxies could read in two ways (two lengths, a bare LF, a length beside chunks) is an error, and the same one on every
 * Node.js. It stops after each request, so that the next is not looked at before this one is answered.
 */
import { type Callback, startLlhttp } from './llhttp.js';

/** What a request says before its body. */
export interface RequestHead {
  readonly method: string;
  /** As it was sent: a path, a whole URL, or `*`. */
  readonly target: string;
  /** The x of HTTP/1.x. */
  readonly minor: number;
  /** Names in lower case and values, by turns, as they came. Values are Latin-1. */
  readonly headers: readonly string[];
  /** The client expects the connection to be kept. */
  readonly keepAlive: boolean;
}

/** Why bytes are no request: `limit` where the head is over its bound, `version` where it is no HTTP/1, `memory` where the node has no room for it. */
export interface ParseError {
  readonly kind: 'syntax' | 'limit' | 'version' | 'memory';
  readonly text: string;
}

/** What one call of `read` found. */
export interface ParseResult {
  /** Bytes that were used. */
  readonly used: number;
  /** The head, where it ended within these bytes. */
  readonly head: RequestHead | null;
  /** Parts of the body: views of the bytes that were read. */
  readonly body: readonly Buffer[];
  /** The request ended here; the bytes after it belong to the next one. */
  readonly complete: boolean;
  /** Nothing more can be read. */
  readonly fault: ParseError | null;
}

/** llhttp's numbers (llhttp.h). */
const TYPE_REQUEST = 1;
const OK = 0;
const PAUSED = 21;
const PAUSED_UPGRADE = 22;
const PAUSED_H2_UPGRADE = 23;
const STOPPED = 24;

const ONLY_HTTP_1 = 'this port speaks HTTP/1.1 and HTTP/1.0';

/** So much is read in one call at most. */
export const MAX_READ_BYTES = 65_536;

/** The parser whose bytes are being read: reading is synchronous, so there is only one. */
let reading: RequestParser;

const llhttp = startLlhttp({
  wasm_on_message_begin: () => OK,
  wasm_on_url: span((at, length) => reading.url(at, length)),
  wasm_on_status: () => OK,
  wasm_on_header_field: span((at, length) => reading.field(at, length)),
  wasm_on_header_value: span((at, length) => reading.value(at, length)),
  wasm_on_headers_complete: (_parser, _status, _upgrade, keepAlive) => reading.headersComplete(keepAlive !== 0),
  wasm_on_body: span((at, length) => reading.part(at, length)),
  wasm_on_message_complete: () => reading.messageComplete(),
});
const input = llhttp.malloc(MAX_READ_BYTES);

/** Bytes of the input, by their place in what is read. */
function span(event: (at: number, length: number) => number): Callback {
  return (_parser, at, length) => event(at - input, length);
}

/** White space behind a value is no part of it (RFC 9112, 5.1), but llhttp leaves it there. */
function withoutTrailingSpace(value: string): string {
  let end = value.length;
  while (value[end - 1] === ' ' || value[end - 1] === '\t') end--;
  return value.slice(0, end);
}

const NOTHING = Buffer.alloc(0);
const METHODS = new Map<number, string>();

export class RequestParser {
  private readonly pointer = llhttp.llhttp_alloc(TYPE_REQUEST);
  private bytes: Buffer = NOTHING;
  private target = '';
  private headers: string[] = [];
  /** Bytes of the head and of trailers so far. */
  private headBytes = 0;
  private inBody = false;
  private head: RequestHead | null = null;
  private body: Buffer[] = [];
  private complete = false;
  private fault: ParseError | null = null;

  constructor(private readonly maxHeadBytes: number) {}

  /** Reads to the end of one request at most. Not to be called after a fault. */
  read(bytes: Buffer): ParseResult {
    const size = Math.min(bytes.length, MAX_READ_BYTES);
    this.bytes = bytes;
    this.head = null;
    this.body = [];
    this.complete = false;
    reading = this;
    new Uint8Array(llhttp.memory.buffer, input, size).set(bytes.subarray(0, size));
    let code = llhttp.llhttp_execute(this.pointer, input, size);
    let used = code === OK ? size : llhttp.llhttp_get_error_pos(this.pointer) - input;
    while (code === PAUSED_UPGRADE) {
      // Whether an upgrade is taken, whoever gets the request decides; for the parser it is one like others.
      llhttp.llhttp_resume_after_upgrade(this.pointer);
      code = llhttp.llhttp_execute(this.pointer, input + used, size - used);
      used = code === OK ? size : llhttp.llhttp_get_error_pos(this.pointer) - input;
    }
    if (code === PAUSED) llhttp.llhttp_resume(this.pointer);
    else if (code !== OK) this.fault ??= this.faultOf(code);
    this.bytes = NOTHING;
    return { used, head: this.head, body: this.body, complete: this.complete, fault: this.fault };
  }

  free(): void {
    llhttp.llhttp_free(this.pointer);
  }

  url(at: number, length: number): number {
    if (this.overLimit(length)) return STOPPED;
    this.target += this.bytes.toString('latin1', at, at + length);
    return OK;
  }

  field(at: number, length: number): number {
    if (this.overLimit(length)) return STOPPED;
    if (this.inBody) return OK;
    const text = this.bytes.toString('latin1', at, at + length).toLowerCase();
    // A name that bytes of two reads make up comes in two parts.
    if (this.headers.length % 2 === 0) this.headers.push(text);
    else this.headers[this.headers.length - 1] += text;
    return OK;
  }

  value(at: number, length: number): number {
    if (this.overLimit(length)) return STOPPED;
    if (this.inBody) return OK;
    const text = this.bytes.toString('latin1', at, at + length);
    if (this.headers.length % 2 === 1) this.headers.push(text);
    else this.headers[this.headers.length - 1] += text;
    return OK;
  }

  headersComplete(keepAlive: boolean): number {
    if (llhttp.llhttp_get_http_major(this.pointer) !== 1) {
      this.fault = { kind: 'version', text: ONLY_HTTP_1 };
      return STOPPED;
    }
    this.inBody = true;
    for (let i = 1; i < this.headers.length; i += 2) this.headers[i] = withoutTrailingSpace(this.headers[i]);
    const minor = llhttp.llhttp_get_http_minor(this.pointer);
    this.head = { method: this.method(), target: this.target, minor, headers: this.headers, keepAlive };
    return OK;
  }

  part(at: number, length: number): number {
    this.body.push(this.bytes.subarray(at, at + length));
    return OK;
  }

  messageComplete(): number {
    this.complete = true;
    this.target = '';
    this.headers = [];
    this.headBytes = 0;
    this.inBody = false;
    return PAUSED;
  }

  private overLimit(bytes: number): boolean {
    this.headBytes += bytes;
    if (this.headBytes <= this.maxHeadBytes) return false;
    this.fault = {
      kind: 'limit',
      text: `the head of a request may have at most ${this.maxHeadBytes} bytes (api.http.maxHeaderBytes)`,
    };
    return true;
  }

  private method(): string {
    const number = llhttp.llhttp_get_method(this.pointer);
    let name = METHODS.get(number);
    if (name === undefined) {
      name = llhttp.text(llhttp.llhttp_method_name(number));
      METHODS.set(number, name);
    }
    return name;
  }

  private faultOf(code: number): ParseError {
    if (code === PAUSED_H2_UPGRADE) return { kind: 'version', text: ONLY_HTTP_1 };
    const text = llhttp.text(llhttp.llhttp_get_error_reason(this.pointer)) || 'these bytes are no HTTP request';
    return { kind: text === 'Invalid HTTP version' ? 'version' : 'syntax', text };
  }
}
