/** One request on a connection, as whoever serves it sees it, and the bytes of its answer. */
import { STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import type { Endpoint } from '../../net/address.js';
import type { RequestHead } from './request-parser.js';

export interface Reply {
  readonly status: number;
  readonly type: string;
  readonly body: string | Uint8Array;
  readonly headers?: Readonly<Record<string, string>>;
}

/** What a request asks of its connection. */
export interface RequestConnection {
  /** Who is on the other side; or, where a proxy in front said so (PROXY protocol), who is on the other side of that. */
  readonly peer: Endpoint;
  answer(request: Request, reply: Reply, close: boolean): void;
  /** Tells a client that asked first that its body is wanted (RFC 9110, 10.1.1). */
  wantsBody(request: Request): void;
  /** Leaves the connection to somebody else, who speaks another protocol on it. Null when it is gone. */
  handOver(request: Request): { readonly socket: Socket; readonly unread: Buffer } | null;
}

/** Takes the body as it comes. The last part may be empty, and only then the request is whole. */
export type BodySink = (part: Buffer, last: boolean) => void;

export class Request {
  readonly method: string;
  /** The path without the query, or `*`; empty where the target is neither. */
  readonly path: string;
  /** What comes after the question mark. */
  readonly query: string;
  /** Name and port that the client meant, as it wrote them. */
  readonly host: string;
  /** It is answered, or the client is gone. */
  private ended = false;
  private sink: BodySink | null = null;

  constructor(
    readonly head: RequestHead,
    private readonly connection: RequestConnection,
  ) {
    this.method = head.method;
    const { target } = head;
    // A whole URL is what clients send to proxies, and it wins over Host (RFC 9112, 3.2.2).
    const whole = /^https?:\/\/([^/?#]*)(.*)$/i.exec(target);
    const path = whole === null ? target : whole[2].startsWith('/') ? whole[2] : `/${whole[2]}`;
    const query = path.indexOf('?');
    this.path = path.startsWith('/') ? (query < 0 ? path : path.slice(0, query)) : path === '*' ? '*' : '';
    this.query = query < 0 ? '' : path.slice(query + 1);
    this.host = whole === null ? this.header('host') : whole[1];
  }

  get over(): boolean {
    return this.ended;
  }

  /** Frees what has come of the body. */
  end(): void {
    this.ended = true;
    this.sink = null;
  }

  get peer(): Endpoint {
    return this.connection.peer;
  }

  /** The first value under a name in lower case; empty when there is none. */
  header(name: string): string {
    const { headers } = this.head;
    for (let i = 0; i < headers.length; i += 2) if (headers[i] === name) return headers[i + 1];
    return '';
  }

  /** All values of a list, whichever lines they came on (RFC 9110, 5.3). */
  headers(name: string): string {
    const { headers } = this.head;
    return headers.filter((_, i) => i % 2 === 1 && headers[i - 1] === name).join(', ');
  }

  private lines(name: string): number {
    const { headers } = this.head;
    let count = 0;
    for (let i = 0; i < headers.length; i += 2) if (headers[i] === name) count++;
    return count;
  }

  /** Why a request that the parser let pass is none that may be served; null when it may. */
  problem(): string | null {
    const hosts = this.lines('host');
    if (hosts > 1 || (hosts === 0 && this.head.minor > 0)) return 'a request has one Host header (RFC 9112, 3.2)';
    if (!/^[\w.~!$&'()*+,;=:%[\]-]*$/.test(this.host)) return 'Host is no host name or address with an optional port';
    if (this.lines('authorization') > 1) return 'a request has one Authorization header at most';
    if (this.head.minor === 0 && this.lines('transfer-encoding') > 0)
      return 'HTTP/1.0 has no Transfer-Encoding (RFC 9112, 6.1)';
    if (this.path === '' || (this.path === '*' && this.method !== 'OPTIONS'))
      return 'the target of a request is a path or a whole URL';
    return null;
  }

  /** Bytes that the body will have; null where only its end tells. */
  get bodyLength(): number | null {
    return this.lines('transfer-encoding') > 0 ? null : Number(this.header('content-length') || 0);
  }

  /** The client sends its body only when told to, or when it is tired of waiting. */
  get expectsContinue(): boolean {
    return this.head.minor > 0 && /^100-continue$/i.test(this.header('expect'));
  }

  /** It asks for a WebSocket, whether the rest of it is right or not. */
  get wantsWebSocket(): boolean {
    return /\bwebsocket\b/i.test(this.headers('upgrade')) && /\bupgrade\b/i.test(this.headers('connection'));
  }

  /** Reads the body; one that nobody reads is passed over. To be called at once, while the request is served. */
  read(sink: BodySink): void {
    this.sink = sink;
    this.connection.wantsBody(this);
  }

  /** Called by the connection. */
  take(part: Buffer, last: boolean): void {
    if (!this.over) this.sink?.(part, last);
  }

  /** `close`: no further request is taken on this connection. */
  answer(reply: Reply, close = false): void {
    if (!this.over) this.connection.answer(this, reply, close);
  }

  handOver(): { readonly socket: Socket; readonly unread: Buffer } | null {
    return this.over ? null : this.connection.handOver(this);
  }
}

let dateLine = '';
let dateSecond = 0;

/** A server with a clock says what time it is (RFC 9110, 6.6.1). */
function date(): string {
  const second = Math.floor(Date.now() / 1000);
  if (second !== dateSecond) {
    dateSecond = second;
    dateLine = `date: ${new Date(second * 1000).toUTCString()}\r\n`;
  }
  return dateLine;
}

/** How the connection goes on, where the version of the request does not say so itself. */
export type ConnectionLine = '' | 'connection: keep-alive\r\n' | 'connection: close\r\n';

/** Writes the answer to a request of that method; HEAD has the length of the body, and no body (RFC 9110, 9.3.2). */
export function writeReply(socket: Socket, method: string, reply: Reply, connection: ConnectionLine): void {
  const { status, type, body, headers } = reply;
  const size = typeof body === 'string' ? Buffer.byteLength(body) : body.length;
  let head = `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? 'Error'}\r\n${date()}${connection}`;
  if (status !== 204) head += `content-type: ${type}\r\ncontent-length: ${size}\r\n`;
  for (const name in headers) head += `${name}: ${headers[name]}\r\n`;
  head += '\r\n';
  if (method === 'HEAD' || status === 204) socket.write(head, 'latin1');
  // What has as many bytes as characters is ASCII, which is written faster so.
  else if (typeof body === 'string') socket.write(head + body, size === body.length ? 'latin1' : 'utf8');
  else {
    socket.cork();
    socket.write(head, 'latin1');
    socket.write(body);
    socket.uncork();
  }
}
