/** Validates, accepts and rejects WebSocket upgrade requests. */

import type { HttpRequest, HttpResponse, us_socket_context_t } from 'uWebSockets.js';
import type { ServerConfig } from '../../config/schema.js';
import type { HandshakeRequest } from '../../core/connection.js';
import { type Endpoint, ipOfBytes } from '../../net/address.js';
import { matchesOrigin } from '../../net/origins.js';
import type { TrustedProxies } from '../../net/trusted-proxies.js';
import type { HandshakeOutcome } from '../handlers.js';
import { RETRY_AFTER } from '../http/response-headers.js';
import { selectOffer } from './compression.js';
import type { SocketData, WebSocketConnection } from './connection.js';

/** Methods that only the newer uWebSockets.js release has. With the older release, the port is reported as 0. */
interface RemotePorts {
  getRemotePort?(): number;
  getProxiedRemotePort?(): number;
}

/** Returns the client's address: the socket's peer, or the address that a trusted proxy reports. */
export function remoteOf(res: HttpResponse, req: HttpRequest, proxies: TrustedProxies): Endpoint {
  const ported = res as RemotePorts;
  const peer = { ip: ipOfBytes(new Uint8Array(res.getRemoteAddress())), port: ported.getRemotePort?.() ?? 0 };
  if (!proxies.trusts(peer.ip)) return peer;
  // uWebSockets.js parses PROXY protocol v2. The address is empty if there was no header.
  const named = new Uint8Array(res.getProxiedRemoteAddress());
  const proxied =
    named.length > 0 ? { ip: ipOfBytes(named), port: swapped(ported.getProxiedRemotePort?.() ?? 0) } : peer;
  const headers = { xForwardedFor: joined(req, 'x-forwarded-for'), forwarded: joined(req, 'forwarded') };
  return proxies.clientOf(proxied, headers);
}

/** Swaps the bytes of a proxied port, which uWebSockets.js returns in network byte order. */
const swapped = (port: number): number => ((port & 0xff) << 8) | (port >> 8);

/** Returns all values of a header, joined with commas. */
function joined(req: HttpRequest, name: string): string {
  const values: string[] = [];
  req.forEach((key, value) => {
    if (key === name) values.push(value);
  });
  return values.join(',');
}

/**
 * Returns true if the body length is ambiguous, which would allow request smuggling. uWebSockets.js treats every
 * Transfer-Encoding as chunked.
 */
export function hasUnclearLength(req: HttpRequest): boolean {
  return joined(req, 'content-length').includes(',') || !/^(chunked)?$/i.test(joined(req, 'transfer-encoding'));
}

export interface HttpRejection {
  readonly status: number;
  readonly body: string;
  readonly header?: readonly [string, string];
  /** The drop reason to count, for rejections that may indicate abuse. */
  readonly drop: string | null;
}

/** Validates an upgrade request (RFC 6455, 4.2.1). Returns null if it is acceptable. */
export function refusalOf(req: HttpRequest, config: ServerConfig): HttpRejection | null {
  const tooLarge = headerSizeRefusal(req, config);
  if (tooLarge !== null) return tooLarge;
  if (!tokens(req.getHeader('upgrade')).includes('websocket')) {
    return {
      status: 426,
      body: 'The Upgrade header must be websocket. If you use a proxy, configure it to forward this header.\n',
      header: ['upgrade', 'websocket'],
      drop: null,
    };
  }
  if (req.getHeader('sec-websocket-version') !== '13') {
    const header = ['sec-websocket-version', '13'] as const;
    return { status: 426, body: 'Sec-WebSocket-Version must be 13.\n', header, drop: null };
  }
  if (!tokens(req.getHeader('connection')).includes('upgrade'))
    return { status: 400, body: 'The Connection header must include Upgrade.\n', drop: null };
  if (!/^[A-Za-z0-9+/]{22}==$/.test(req.getHeader('sec-websocket-key')))
    return { status: 400, body: 'Sec-WebSocket-Key must be 16 bytes in base64.\n', drop: null };
  return originRefusal(req, config);
}

export function headerSizeRefusal(req: HttpRequest, { maxHeaderBytes }: ServerConfig): HttpRejection | null {
  if (headBytes(req) <= maxHeaderBytes) return null;
  return {
    status: 431,
    body: `The request headers exceed ${maxHeaderBytes} bytes (maxHeaderBytes).\n`,
    drop: 'head_too_large',
  };
}

export function originRefusal(req: HttpRequest, { origins }: ServerConfig): HttpRejection | null {
  const origin = req.getHeader('origin');
  if (origin === '' || origins.length === 0 || matchesOrigin(origins, origin)) return null;
  return {
    status: 403,
    body: `Origin ${origin} is not allowed by this listener's origins setting.\n`,
    drop: 'origin',
  };
}

function headBytes(req: HttpRequest): number {
  // Count "GET ", " HTTP/1.1" and two line breaks, plus ": " and a line break for each header.
  let bytes = 4 + req.getUrl().length + (req.getQuery()?.length ?? 0) + 11 + 2;
  req.forEach((name, value) => {
    bytes += name.length + value.length + 4;
  });
  return bytes;
}

/** Splits a comma-separated header into lowercase tokens. */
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

/**
 * Works around a use-after-free in release 20.51 (uWebSockets pull request 1929). After an upgrade, `cork` reads the
 * freed response state and may close the new socket. Allocating a buffer of the same size reclaims that memory and
 * fills it with "response pending". Any earlier allocation, even for compiling a function, could take the memory first,
 * so `opened` runs afterwards. Only built-in functions may run until then, because V8 can compile code whenever a
 * JavaScript function is called. The second buffer must not be zero-filled, so it is a copy of `PENDING_STATE`.
 *
 * The order of the two buffers matters. If glibc's per-thread cache is full, only a zero-filled allocation gets the
 * memory, and it must do so before a large allocation writes pointers there. Otherwise the memory goes to the second
 * buffer or to V8's record of the first one, whose bytes at that position are zero.
 */
const STATE_BYTES = 72;
const RESPONSE_PENDING = 0x08;
const PENDING_STATE = new Uint8Array(STATE_BYTES).fill(RESPONSE_PENDING);

/**
 * An upgrade request that is waiting for the handler's decision. It copies the headers it needs, because the request
 * object expires.
 */
export class Handshake {
  private over = false;
  private readonly key: string;
  private readonly extensions: string;

  constructor(
    readonly connection: WebSocketConnection,
    private readonly res: HttpResponse,
    req: HttpRequest,
    private readonly context: us_socket_context_t,
    private readonly callbacks: { over(handshake: Handshake): void; opened(): void },
  ) {
    this.key = req.getHeader('sec-websocket-key');
    const { compression } = connection.shared;
    this.extensions = compression === null ? '' : selectOffer(req.getHeader('sec-websocket-extensions'));
    if (this.extensions !== '') connection.compression = compression;
    res.onAborted(() => this.finish());
  }

  /** True after a decision or a disconnect. */
  get isFinished(): boolean {
    return this.over;
  }

  decide(decision: HandshakeOutcome): void {
    if (!this.finish()) return;
    const res = this.res;
    if (!decision.accept) {
      this.connection.shared.refused(this.connection.remoteAddress, decision, this.connection);
      return this.connection.shared.responder.refuse(res, decision.status, decision.body);
    }
    const attached: SocketData = { connection: this.connection };
    const { protocol = '', codec = null, first } = decision;
    this.connection.codec = codec;
    this.connection.pauser.prime(res);
    const reclaimed: Uint8Array[] = [];
    res.cork(() => {
      res.upgrade(attached, this.key, protocol, this.extensions, this.context);
      reclaimed.push(new Uint8Array(STATE_BYTES).fill(RESPONSE_PENDING));
      reclaimed.push(new Uint8Array(PENDING_STATE));
    });
    reclaimed.length = 0;
    this.callbacks.opened();
    this.connection.shared.script.opened?.(this.connection);
    if (first !== undefined) this.connection.shared.script.message(this.connection, first, false);
  }

  refuseOverloaded(): void {
    if (!this.finish()) return;
    const body = 'This node is overloaded with new connections; retry later.\n';
    this.connection.shared.responder.refuse(this.res, 503, body, RETRY_AFTER);
  }

  /** Marks the handshake as finished. Returns false if it already was. */
  private finish(): boolean {
    if (this.over) return false;
    this.over = true;
    this.callbacks.over(this);
    return true;
  }
}
