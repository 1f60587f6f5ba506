/** The HTTP side of a websocket server: which upgrade requests are none, what the script learns of one, and the answers that refuse one. */

import type { HttpRequest, HttpResponse, us_socket_context_t } from 'uWebSockets.js';
import { STATUS_CODES } from 'node:http';
import type { ServerConfig } from '../../config/schema.js';
import type { HandshakeRequest } from '../../core/connection.js';
import { type Endpoint, ipOfBytes } from '../../net/address.js';
import { matchesOrigin } from '../../net/origins.js';
import type { TrustedProxies } from '../../net/trusted-proxies.js';
import type { HandshakeVerdict } from '../handlers.js';
import { readBody } from '../http/body.js';
import type { Attached, WebSocketConnection } from './connection.js';

/** What the newer release of uWebSockets.js can say and the older one cannot (its issue 295): there the port reads 0. */
interface Ported {
  getRemotePort?(): number;
  getProxiedRemotePort?(): number;
}

/** Where the client is: the other end of the connection, or whom a trusted proxy there speaks for. */
export function remoteOf(res: HttpResponse, req: HttpRequest, proxies: TrustedProxies): Endpoint {
  const ported = res as Ported;
  const peer = { ip: ipOfBytes(new Uint8Array(res.getRemoteAddress())), port: ported.getRemotePort?.() ?? 0 };
  if (!proxies.trusts(peer.ip)) return peer;
  // The PROXY protocol's version 2, which the library reads; empty where there was none.
  const named = new Uint8Array(res.getProxiedRemoteAddress());
  const proxied =
    named.length > 0 ? { ip: ipOfBytes(named), port: swapped(ported.getProxiedRemotePort?.() ?? 0) } : peer;
  const headers = { xForwardedFor: joined(req, 'x-forwarded-for'), forwarded: joined(req, 'forwarded') };
  return proxies.clientOf(proxied, headers);
}

/** The library gives the two bytes of a proxied port as the proxy sent them: the larger one first. */
const swapped = (port: number): number => ((port & 0xff) << 8) | (port >> 8);

/** All lines of one name. */
function joined(req: HttpRequest, name: string): string {
  const values: string[] = [];
  req.forEach((key, value) => {
    if (key === name) values.push(value);
  });
  return values.join(',');
}

/**
 * Its length can be read in two ways: a proxy may go by one and we by the other, and would see different requests in the same bytes. The
 * library takes every Transfer-Encoding for chunks.
 */
export function hasUnclearLength(req: HttpRequest): boolean {
  return joined(req, 'content-length').includes(',') || !/^(chunked)?$/i.test(joined(req, 'transfer-encoding'));
}

export interface HttpRejection {
  readonly status: number;
  readonly body: string;
  readonly header?: readonly [string, string];
  /** Counted as, where it may be an attack. */
  readonly drop: string | null;
}

/** Why a request with a Sec-WebSocket-Key does not become a WebSocket (RFC 6455, 4.2.1); null when it may. */
export function refusalOf(req: HttpRequest, config: ServerConfig): HttpRejection | null {
  const tooLarge = headRefusal(req, config);
  if (tooLarge !== null) return tooLarge;
  if (!tokens(req.getHeader('upgrade')).includes('websocket')) {
    return {
      status: 426,
      body: 'Upgrade must be websocket; a proxy passes this header on only when it is told to.\n',
      header: ['upgrade', 'websocket'],
      drop: null,
    };
  }
  if (req.getHeader('sec-websocket-version') !== '13') {
    const header = ['sec-websocket-version', '13'] as const;
    return { status: 426, body: 'This server speaks version 13 of the WebSocket protocol.\n', header, drop: null };
  }
  if (!tokens(req.getHeader('connection')).includes('upgrade'))
    return { status: 400, body: 'Connection must be Upgrade.\n', drop: null };
  if (!/^[A-Za-z0-9+/]{22}==$/.test(req.getHeader('sec-websocket-key')))
    return { status: 400, body: 'Sec-WebSocket-Key must be 16 bytes in base64.\n', drop: null };
  return originRefusal(req, config);
}

export function headRefusal(req: HttpRequest, { maxHeaderBytes }: ServerConfig): HttpRejection | null {
  if (headBytes(req) <= maxHeaderBytes) return null;
  return { status: 431, body: `A request may have ${maxHeaderBytes} bytes of headers.\n`, drop: 'head_too_large' };
}

export function originRefusal(req: HttpRequest, { origins }: ServerConfig): HttpRejection | null {
  const origin = req.getHeader('origin');
  if (origin === '' || origins.length === 0 || matchesOrigin(origins, origin)) return null;
  return {
    status: 403,
    body: `Pages of ${origin} may not connect: it is not in this server’s origins.\n`,
    drop: 'origin',
  };
}

function headBytes(req: HttpRequest): number {
  // "GET " and " HTTP/1.1\r\n", the empty line, and ": " with the line break of each header.
  let bytes = 4 + req.getUrl().length + (req.getQuery()?.length ?? 0) + 11 + 2;
  req.forEach((name, value) => {
    bytes += name.length + value.length + 4;
  });
  return bytes;
}

/** A header's comma-separated words in lower case. */
function tokens(header: string): string[] {
  return header.split(',').map((token) => token.trim().toLowerCase());
}

export function requestOf(req: HttpRequest, remoteAddress: string): HandshakeRequest {
  const headers: [string, string][] = [];
  req.forEach((name, value) => headers.push([name, value]));
  const query = req.getQuery();
  return {
    method: req.getCaseSensitiveMethod().toUpperCase(),
    requestUri: query ? `${req.getUrl()}?${query}` : req.getUrl(),
    serverProtocol: 'HTTP/1.1',
    host: req.getHeader('host'),
    remoteAddress,
    headers,
  };
}

/** Answers a request that does not become a WebSocket. The connection ends, so that nobody keeps it open for nothing. */
export function refuse(res: HttpResponse, status: number, body: string, header?: readonly [string, string]): void {
  res.cork(() => {
    res.writeStatus(`${status} ${STATUS_CODES[status] ?? 'Refused'}`);
    if (header) res.writeHeader(header[0], header[1]);
    res.writeHeader('content-type', 'text/plain; charset=utf-8');
    res.end(body, true);
  });
}

/** The same for any request: who sends a body hears the answer, and who asks for the head alone gets no more. */
export function refuseAny(
  res: HttpResponse,
  req: HttpRequest,
  status: number,
  body: string,
  header?: readonly [string, string],
): void {
  const isHead = req.getMethod() === 'head';
  readBody(res, req, 0, () => refuse(res, status, isHead ? '' : body, header));
}

/**
 * `cork` of release 20.51 looks at the response's state once more after an upgrade within it, in memory that is free by then. Where
 * that reads "answered, and to be closed", it closes the new socket: one in four first clients of a node (uWebSockets, pull request
 * 1929). So that memory is taken, and says "not answered", until `cork` returns. An allocation in between would get it first,
 * be it for compiling a function: hence `opened` comes afterwards.
 */
const STATE_BYTES = 72;
const NOT_ANSWERED = 0x08;

/** An upgrade request whose script has not decided yet. The request itself is gone by then; this is what must be kept of it. */
export class Handshake {
  private over = false;
  private readonly key: string;
  private readonly extensions: string;

  constructor(
    readonly connection: WebSocketConnection,
    private readonly res: HttpResponse,
    req: HttpRequest,
    private readonly context: us_socket_context_t,
    private readonly tell: { over(handshake: Handshake): void; opened(): void },
  ) {
    this.key = req.getHeader('sec-websocket-key');
    this.extensions = req.getHeader('sec-websocket-extensions');
    res.onAborted(() => this.finish());
  }

  /** It is decided, or the client has gone. */
  get isOver(): boolean {
    return this.over;
  }

  decide(verdict: HandshakeVerdict): void {
    if (!this.finish()) return;
    const res = this.res;
    if (!verdict.accept) {
      this.connection.shared.refused(this.connection.remoteAddress, verdict);
      return refuse(res, verdict.status, verdict.body);
    }
    const attached: Attached = { connection: this.connection };
    const { protocol = '', idiom = null, first } = verdict;
    this.connection.idiom = idiom;
    this.connection.valve.prime(res);
    const taken: Buffer[] = [];
    res.cork(() => {
      res.upgrade(attached, this.key, protocol, this.extensions, this.context);
      taken.push(Buffer.allocUnsafeSlow(STATE_BYTES).fill(NOT_ANSWERED));
    });
    taken.length = 0;
    this.tell.opened();
    this.connection.shared.script.opened?.(this.connection);
    if (first !== undefined) this.connection.shared.script.message(this.connection, first, false);
  }

  /** True the first time: the answer may be given. */
  private finish(): boolean {
    if (this.over) return false;
    this.over = true;
    this.tell.over(this);
    return true;
  }
}
