/**
 * Plain HTTP on a websocket server whose adapter offers it: streams for clients that cannot have a WebSocket, and the requests by which
 * these speak. Who cannot come in now ends without an answer, and tries again.
 */
import type { HttpRequest, HttpResponse, TemplatedApp } from 'uWebSockets.js';
import { endpointText } from '../../net/address.js';
import type { HandshakeVerdict, HttpEndpoints, HttpRoute, StreamIdiom, WebSocketHandler } from '../handlers.js';
import type { ListenerContext, ServerOptions } from '../listener-context.js';
import { headRefusal, originRefusal, remoteOf, requestOf } from '../websocket/handshake.js';
import { HttpStreamConnection } from './adapter-connection.js';
import { readBody } from './body.js';
import { answer, answerPreflight, crossOrigin, type Head, refuseStream, STREAM_HEAD } from './response-headers.js';

/** Answers a request. */
export type Serve = (app: TemplatedApp, res: HttpResponse, req: HttpRequest) => void;

export class HttpStreamHandler {
  readonly protocol = 'http_stream';
  readonly connections = new Map<string, HttpStreamConnection>();

  constructor(
    private readonly http: HttpEndpoints,
    private readonly options: ServerOptions<WebSocketHandler>,
    private readonly shared: ListenerContext<WebSocketHandler>,
    /** No client may come in now. */
    private readonly isClosed: (address: string) => boolean,
  ) {}

  get paths(): readonly string[] {
    return this.http.streams;
  }

  /** What answers requests, by path. */
  get routes(): readonly (readonly [string, Serve])[] {
    const open: Serve = (...asked) => this.open(...asked);
    return [
      ...this.paths.map((path) => [path, open] as const),
      ...this.http.routes.map((route): [string, Serve] => [
        route.path,
        (_app, res, req) => this.serve(route, res, req),
      ]),
    ];
  }

  /** The head of an answer; null where there is nothing to answer any more. */
  private enter(res: HttpResponse, req: HttpRequest, methods: readonly string[]): Head | null {
    const { config } = this.options;
    const forbidden = originRefusal(req, config);
    const refusal = headRefusal(req, config) ?? forbidden;
    const head = forbidden === null ? crossOrigin(req.getHeader('origin'), config) : [];
    const method = req.getMethod();
    const refuse = (status: number, body: string): void =>
      readBody(res, req, 0, () => refuseStream(res, status, method === 'head' ? '' : body, head));
    if (refusal !== null) {
      this.shared.refused(this.addressOf(res, req), refusal);
      refuse(refusal.status, refusal.body);
    } else if (method === 'options') answerPreflight(this.shared, res, req);
    else if (!methods.includes(method)) refuse(405, `Use ${methods.join(' or ').toUpperCase()}.\n`);
    else return head;
    return null;
  }

  private addressOf(res: HttpResponse, req: HttpRequest): string {
    return endpointText(remoteOf(res, req, this.options.proxies));
  }

  // ── a client comes ──

  private open(app: TemplatedApp, res: HttpResponse, req: HttpRequest): void {
    const head = this.enter(res, req, ['get', 'post']);
    if (head === null) return;
    const remoteAddress = this.addressOf(res, req);
    if (this.isClosed(remoteAddress)) return void res.close();
    const request = requestOf(req, remoteAddress);
    const begin = (body: Buffer | null): void => {
      const id = this.options.newClientId();
      const gone = (): void => void this.connections.delete(id);
      const stream = new HttpStreamConnection(id, remoteAddress, app, res, this.shared, gone);
      this.connections.set(id, stream);
      this.shared.script.handshake(stream, request, (verdict) => this.decide(stream, verdict, res, head, body));
    };
    if (request.method === 'GET') begin(null);
    else this.read(res, req, head, remoteAddress, this.shared.maxPayload, begin);
  }

  private decide(
    stream: HttpStreamConnection,
    verdict: HandshakeVerdict,
    res: HttpResponse,
    head: Head,
    body: Buffer | null,
  ) {
    if (!stream.isAsked) return;
    if (!verdict.accept) {
      stream.over();
      return refuseStream(res, verdict.status, verdict.body, head);
    }
    stream.begin(verdict.idiom as StreamIdiom, [...head, ...STREAM_HEAD]);
    const first = body ?? verdict.first;
    if (first !== undefined) this.shared.script.message(stream, first, false);
  }

  private serve(route: HttpRoute, res: HttpResponse, req: HttpRequest): void {
    const head = this.enter(res, req, route.methods);
    if (head === null) return;
    const request = requestOf(req, this.addressOf(res, req));
    this.read(res, req, head, request.remoteAddress, route.maxBodyBytes ?? this.shared.maxPayload, (body) => {
      this.shared.countReceived();
      let over = false;
      res.onAborted(() => {
        over = true;
      });
      route.serve(request, body, (status, json) => {
        if (!over) answer(this.shared, res, status, head, json);
      });
    });
  }

  private read(
    res: HttpResponse,
    req: HttpRequest,
    head: Head,
    address: string,
    maxBytes: number,
    done: (body: Buffer) => void,
  ): void {
    const read = (body: Buffer | null): void => {
      if (body !== null) return done(body);
      const why = `A message may have ${maxBytes} bytes.`;
      this.shared.refused(address, { status: 413, body: why, drop: 'too_large' });
      answer(this.shared, res, 413, head);
    };
    readBody(res, req, maxBytes, read, this.shared.unfinished);
  }
}
