/** One request to an adapter that implements an HTTP protocol itself, and the ways to answer it. */
import type { HttpRequest, HttpResponse, TemplatedApp } from 'uWebSockets.js';
import type { Refusal } from '../../core/client-refusal.js';
import { endpointText, ipOfBytes } from '../../net/address.js';
import type { WebSocketHandler } from '../handlers.js';
import type { ListenerContext, ServerOptions } from '../listener-context.js';
import { remoteOf } from '../websocket/handshake.js';
import { HeldRequest, type HeldRequestEvents } from './held-request.js';
import type { Reply } from './responder.js';
import type { HeaderList } from './response-headers.js';
import { remover, type StreamConnection } from './stream-connection.js';

/** The listener that received the request. */
export interface ExchangeHost {
  readonly options: ServerOptions<WebSocketHandler>;
  readonly shared: ListenerContext<WebSocketHandler>;
  readonly connections: Map<string, StreamConnection>;
  /** Returns true if the listener is full or draining. */
  isUnavailable(address: string): boolean;
  isDraining(): boolean;
}

const NO_BODY = Buffer.alloc(0);

export class Exchange {
  /** In lowercase. */
  readonly method: string;
  /** The path and the query string as they were sent. */
  readonly path: string;
  readonly query: string;
  /** The values of a repeated header are joined with commas. */
  readonly headers = new Map<string, string>();
  readonly ip: string;
  readonly remoteAddress: string;
  /** True if the socket's peer is a trusted proxy, so that its forwarding headers can be believed. */
  readonly isProxied: boolean;
  body: Buffer = NO_BODY;
  /** True once the request has been answered or the client has disconnected. */
  isOver = false;
  private held: HeldRequest | null = null;

  constructor(
    private readonly host: ExchangeHost,
    private readonly app: TemplatedApp,
    private readonly res: HttpResponse,
    req: HttpRequest,
    /** The headers of every response. */
    private readonly head: HeaderList,
  ) {
    const { proxies } = host.options;
    const client = remoteOf(res, req, proxies);
    this.method = req.getMethod();
    this.path = req.getUrl();
    this.query = req.getQuery() ?? '';
    this.ip = client.ip;
    this.remoteAddress = endpointText(client);
    this.isProxied = !proxies.none && proxies.trusts(ipOfBytes(new Uint8Array(res.getRemoteAddress())));
    req.forEach((name, value) => {
      const before = this.headers.get(name);
      this.headers.set(name, before === undefined ? value : `${before}, ${value}`);
    });
  }

  /** Called once the body has been read. */
  begin(body: Buffer): void {
    this.body = body;
    this.res.onAborted(() => {
      this.isOver = true;
    });
  }

  /** Frees the headers and the body of a request that will be held. */
  forgetRequest(): void {
    this.headers.clear();
    this.body = NO_BODY;
  }

  /** Does nothing if the request has ended. See `Responder.reply` for `substitute`. */
  respond(reply: Reply, substitute?: Reply): void {
    if (this.isOver) return;
    this.isOver = true;
    this.held?.cleanUp();
    const { shared, isDraining } = this.host;
    shared.responder.reply(this.res, this.complete(reply), isDraining(), substitute && this.complete(substitute));
  }

  private complete({ status, headers, body }: Reply): Reply {
    return { status, headers: [...this.head, ...headers], body: this.method === 'head' ? null : body };
  }

  /** Reports a refusal to operators. */
  refused(refusal: Refusal): void {
    this.host.shared.observer.refused({ id: '', user: refusal.user ?? '', remoteAddress: this.remoteAddress }, refusal);
  }

  /** Turns the request into a connection that waits for data. Returns null if the listener is full or draining. */
  hold(events: HeldRequestEvents): HeldRequest | null {
    const { options, shared, connections } = this.host;
    if (this.isOver || this.host.isUnavailable(this.remoteAddress)) return null;
    const id = options.newClientId();
    const remove = remover(connections, id);
    this.held = new HeldRequest(id, this.remoteAddress, this.app, this.res, shared, () => {
      this.isOver = true;
      remove();
      events.closed();
    });
    this.held.accept(this.head, events);
    connections.set(id, this.held);
    return this.held;
  }
}
