/**
 * The HTTP client behind `mix.http`. It follows redirects, carries cookies between them, limits the response size, and
 * applies one timeout to the whole request. Header strings have one character per byte.
 */

import { createRequire } from 'node:module';
import type * as Undici from 'undici';
import type { HttpClientConfig } from '../../../config/schema.js';
import { recordDrop } from '../../../core/monitoring/drop-reasons.js';
import type { Log, Meter } from '../../../core/ports.js';
import {
  connectionErrorText,
  HttpConnections,
  type HttpFake,
  type ReceivedResponse,
  takeBasicCredentials,
} from '../../../net/http-connections.js';
import { joinedHeaders } from '../../../net/raw-headers.js';
import { parseDuration } from '../../../runtime/duration.js';
import { bufferPoolBytes } from '../../../runtime/memory.js';
import { setIoTimeout } from '../../../runtime/timers.js';
import { percentEncode } from '../data/text.js';
import { LuaApiError } from '../module.js';

const load = createRequire(import.meta.url);
/** Provides the cookie parser. It is loaded on first use because it would add 5% to the startup time. */
const undici = (): typeof Undici => load('undici');

const MAX_REDIRECTS = 10;
const DEFAULT_TIMEOUT_MS = 10_000;
/** Limit on the total size of in-flight request bodies. */
const MAX_PENDING_BYTES = bufferPoolBytes();
/** The maximum delay of setTimeout. */
const MAX_TIMEOUT_MS = 2 ** 31 - 1;

export interface HttpRequest {
  readonly method: string;
  readonly url: string;
  readonly query?: string;
  readonly cookies?: ReadonlyMap<string, string>;
  readonly headers?: ReadonlyMap<string, string>;
  readonly body?: Buffer;
  readonly timeoutMs?: number;
  readonly auth?: { readonly username: string; readonly password: string };
}

export interface HttpResponse {
  readonly status: number;
  /** Names are lowercase. Repeated values are joined with ", ". */
  readonly headers: ReadonlyMap<string, string>;
  /** Cookies that the server set, including those set during redirects. */
  readonly cookies: ReadonlyMap<string, string>;
  readonly body: Buffer;
  /** The final URL after redirects. */
  readonly url: string;
}

/** The failure of a request that exceeded its timeout. */
export class HttpTimeout extends LuaApiError {}

/** One request in a chain of redirects. */
interface Hop {
  method: string;
  url: URL;
  body: Buffer | undefined;
  /** The headers that the script set. Credentials and cookies are sent only to the original origin. */
  headers: Map<string, string>;
  cookies: Map<string, string>;
}

export class HttpClient {
  private readonly connections: HttpConnections;
  private pending = 0;
  private pendingBytes = 0;

  constructor(
    private readonly config: HttpClientConfig,
    private readonly context: { readonly log: Log; readonly meter: Meter },
    private readonly fake?: HttpFake,
  ) {
    this.connections = new HttpConnections(config.connections);
  }

  async request(request: HttpRequest): Promise<HttpResponse | LuaApiError> {
    const first = firstHop(request);
    if (first instanceof LuaApiError) return first;
    if (this.pending >= this.config.maxPending) {
      return this.rejectOverLimit(
        first,
        `more than ${this.config.maxPending} requests are in flight (lua.http.maxPending)`,
      );
    }
    const size = request.body?.length ?? 0;
    if (this.pendingBytes + size > MAX_PENDING_BYTES) {
      return this.rejectOverLimit(first, `in-flight request bodies exceed ${MAX_PENDING_BYTES} bytes`);
    }
    // The timeout is rounded up, because 2.01 * 1000 is slightly less than 2010.
    const timeoutMs = Math.min(Math.ceil(request.timeoutMs ?? DEFAULT_TIMEOUT_MS), MAX_TIMEOUT_MS);
    const timeout = new AbortController();
    const { signal } = timeout;
    const cancelTimeout = setIoTimeout(timeoutMs, () => timeout.abort());
    this.pending++;
    this.pendingBytes += size;
    try {
      return await this.follow(first, signal);
    } catch (error) {
      if (signal.aborted)
        return new HttpTimeout(`timeout: ${request.method} ${first.url.origin} took over ${timeoutMs} ms`);
      return new LuaApiError(`${request.method} ${first.url.origin}: ${connectionErrorText(error as Error)}`);
    } finally {
      cancelTimeout();
      this.pending--;
      this.pendingBytes -= size;
    }
  }

  /** Aborts all in-flight requests. */
  close(): void {
    this.connections.close();
  }

  private rejectOverLimit({ url }: Hop, problem: string): LuaApiError {
    recordDrop(this.context, 'http_full', { address: url.origin });
    return new LuaApiError(problem);
  }

  private async follow(hop: Hop, signal: AbortSignal): Promise<HttpResponse | LuaApiError> {
    const received = new Map<string, string>();
    for (let hops = 0; ; hops++) {
      const response = await this.sendHop(hop, signal);
      const headers = joinedHeaders(response.rawHeaders);
      for (const { name, value, isExpired } of setCookies(response.headers['set-cookie'])) {
        for (const cookies of [received, hop.cookies]) {
          if (isExpired) cookies.delete(name);
          else cookies.set(name, value);
        }
      }
      const location = headers.get('location');
      const status = response.statusCode ?? 0;
      const { maxResponseBytes } = this.config;
      const body = await bodyOf(response, maxResponseBytes);
      if (![301, 302, 303, 307, 308].includes(status) || location === undefined) {
        if (body !== null) return { status, headers, cookies: received, body, url: hop.url.href };
        return new LuaApiError(`the response exceeds ${maxResponseBytes} bytes (lua.http.maxResponseBytes)`);
      }
      if (hops === MAX_REDIRECTS) return new LuaApiError(`stopped after ${MAX_REDIRECTS} redirects`);
      const problem = redirect(hop, status, location);
      if (problem !== null) return problem;
    }
  }

  /**
   * Sends one request. A server may close a keep-alive connection just as a request is sent, so an idempotent request
   * is retried once (RFC 9110, 9.2.2).
   */
  private async sendHop(hop: Hop, signal: AbortSignal): Promise<ReceivedResponse> {
    const { method, url, body } = hop;
    const headers = Object.fromEntries(hop.headers);
    if (hop.cookies.size > 0) headers.cookie = cookieHeader(headers.cookie, hop.cookies);
    const request = { method, url, headers, body, signal };
    const send = (): Promise<ReceivedResponse> => this.fake?.(request) ?? this.connections.send(request);
    try {
      return await send();
    } catch (error) {
      const { code = '' } = error as NodeJS.ErrnoException;
      if (signal.aborted || !IDEMPOTENT.has(hop.method) || !CLOSED.has(code)) throw error;
      return send();
    }
  }
}

/** The idempotent methods (RFC 9110, 9.2.2). */
const IDEMPOTENT = new Set(['GET', 'HEAD', 'OPTIONS', 'TRACE', 'PUT', 'DELETE']);
/** The error codes of a connection that closed before the response arrived. */
const CLOSED = new Set(['ECONNRESET', 'EPIPE']);
/** Headers that would change the framing or the protocol of a shared connection. */
const RESERVED_HEADERS = new Set(['transfer-encoding', 'keep-alive', 'upgrade', 'expect']);

/** Reads the response body. If it is longer than `maxBytes`, closes the connection and returns null. */
async function bodyOf(response: ReceivedResponse, maxBytes: number): Promise<Buffer | null> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of response) {
    bytes += chunk.length;
    if (bytes > maxBytes) return null;
    chunks.push(chunk);
  }
  return Buffer.concat(chunks, bytes);
}

/** Valid method, header and cookie names (RFC 9110, 5.6.2). */
const TOKEN = /^[!#$%&'*+.^_`|~0-9A-Za-z-]+$/;

function firstHop(request: HttpRequest): Hop | LuaApiError {
  const url = httpUrl(request.url);
  if (url instanceof LuaApiError) return url;
  if (!TOKEN.test(request.method)) return new LuaApiError(`"${request.method}" is not an HTTP method`);
  if (request.method === 'CONNECT') return new LuaApiError('the CONNECT method is not supported');
  if (request.query !== undefined && request.query !== '') {
    url.search = url.search === '' ? request.query : `${url.search}&${request.query}`;
  }
  const headers = new Map<string, string>();
  for (const [name, value] of request.headers ?? []) {
    if (!TOKEN.test(name)) return new LuaApiError(`${JSON.stringify(name)} is not a header name`);
    if (/[\r\n\0]/.test(value)) return new LuaApiError(`the value of header ${name} contains a line break or NUL`);
    if (RESERVED_HEADERS.has(name.toLowerCase())) return new LuaApiError(`scripts cannot set the ${name} header`);
    headers.set(name.toLowerCase(), value);
  }
  const [declared, length] = [headers.get('content-length'), request.body?.length ?? 0];
  if (declared !== undefined && length > 0 && Number(declared) !== length)
    return new LuaApiError(
      `${request.method} ${url.origin}: the content-length header is ${declared}, but the body has ${length} bytes`,
    );
  headers.delete('content-length');
  for (const [name, value] of request.cookies ?? []) {
    if (!TOKEN.test(name) || /[\r\n\0;]/.test(value)) {
      return new LuaApiError(`${JSON.stringify(`${name}=${value}`)} is not a cookie`);
    }
  }
  const fromUrl = takeBasicCredentials(url);
  const { auth } = request;
  const authorization = auth
    ? `Basic ${Buffer.from(`${auth.username}:${auth.password}`, 'latin1').toString('base64')}`
    : fromUrl;
  if (authorization !== null && !headers.has('authorization')) headers.set('authorization', authorization);
  return { method: request.method, url, body: request.body, headers, cookies: new Map(request.cookies ?? []) };
}

/**
 * Updates the hop to follow a redirect. As in browsers, a 303, or a POST answered with 301 or 302, continues as a GET.
 */
function redirect(hop: Hop, status: number, location: string): LuaApiError | null {
  const url = httpUrl(percentEncode(location, /[\x80-\xff]/g), hop.url);
  if (url instanceof LuaApiError) return new LuaApiError(`invalid redirect location: ${url.error}`);
  if ((status === 303 && hop.method !== 'HEAD') || (status < 303 && hop.method === 'POST')) {
    hop.method = 'GET';
    hop.body = undefined;
    for (const name of ['content-type', 'content-length', 'content-encoding', 'transfer-encoding']) {
      hop.headers.delete(name);
    }
  }
  if (url.origin !== hop.url.origin) {
    for (const name of ['authorization', 'cookie', 'proxy-authorization', 'host']) hop.headers.delete(name);
    hop.cookies.clear();
  }
  // Credentials in a Location header are not sent, and must not reach the script's `response.url`.
  takeBasicCredentials(url);
  hop.url = url;
  return null;
}

function httpUrl(text: string, base?: URL): URL | LuaApiError {
  try {
    const url = new URL(text, base);
    if (url.protocol === 'http:' || url.protocol === 'https:') return url;
    return new LuaApiError(`"${url.protocol.slice(0, -1)}" is not http or https`);
  } catch {
    // Scripts log this error, so everything that may be a password is masked.
    const masked = text.replace(/^([a-z]+:\/\/)?.*@/is, '$1***@');
    return new LuaApiError(`${JSON.stringify(masked)} is not an absolute http or https URL`);
  }
}

function cookieHeader(explicit: string | undefined, cookies: ReadonlyMap<string, string>): string {
  const pairs = [...cookies].map(([name, value]) => `${name}=${value}`);
  return (explicit === undefined ? pairs : [explicit, ...pairs]).join('; ');
}

interface SetCookie {
  readonly name: string;
  readonly value: string;
  /** True if the cookie has already expired, which is how a server deletes it (RFC 6265, 5.3). */
  readonly isExpired: boolean;
}

/**
 * Parses Set-Cookie headers. Path and Domain are ignored, because cookies are only sent back to the origin that set
 * them.
 */
function setCookies(header: string | string[] | undefined): SetCookie[] {
  const lines = header === undefined ? [] : typeof header === 'string' ? [header] : header;
  return lines.flatMap((line): SetCookie[] => {
    const cookie = undici().parseCookie(line);
    if (cookie === null || cookie.name === '') return [];
    const { name, value, expires, maxAge } = cookie;
    const isExpired = maxAge === undefined ? expires !== undefined && Number(expires) <= Date.now() : maxAge <= 0;
    return [{ name, value, isExpired }];
  });
}

/**
 * Converts a number of seconds, or a duration such as "500ms" or "1m30s", to milliseconds. Returns null if it
 * is invalid.
 */
export function durationMs(value: number | string): number | null {
  if (typeof value === 'number') return Number.isFinite(value) && value > 0 ? value * 1000 : null;
  if (/^[0-9]+(\.[0-9]+)?$/.test(value)) return durationMs(Number(value));
  return parseDuration(value) || null;
}
