/** One WebSocket to a node. It matches responses with publishes, and closes itself when it is idle. */
import type { ErrorDetails } from '../error.js';
import { type Exchange, type HttpResponse, MAX_IDLE_MS } from '../exchange.js';
import type { Link } from './link.js';

/** If the node owes a response and has sent nothing for this long, new calls use HTTP until it sends something. */
const STALL_MS = 250;
/** Limits the unanswered calls, including those that have timed out, and therefore also the send buffer. */
const MAX_UNANSWERED_CHARACTERS = 1024 * 1024;
/** After the node has refused a call because of its connection, new calls use HTTP for this long. */
const REFUSAL_PAUSE_MS = 1000;
/** The idle time of a socket that prevents the process from exiting. */
const SHORT_IDLE_MS = 1000;
/** The interval of the timeout checks, and the time that the node has to confirm a close. */
const CHECK_MS = 250;
/** The JSON-RPC code of a call that the node has not executed because of its connection. */
const CONNECTION_REFUSAL = -32001;

/** `failed` means that the socket never opened, and `drained` that the node asked its backends to leave. */
export type Ending = 'failed' | 'lost' | 'drained' | 'idle';

interface Call {
  resolve(response: HttpResponse): void;
  reject(error: Error): void;
  /** Sends the call over HTTP. This is allowed only if the node has certainly not executed it. */
  resend(): void;
}

interface RpcResponse {
  readonly id: number;
  readonly result?: object;
  readonly error?: { readonly code: number; readonly data?: ErrorDetails };
}

const errorResponse = (error?: ErrorDetails): HttpResponse => ({
  status: 400,
  retryAfter: null,
  text: '',
  json: { error },
});

/**
 * Makes the client retry on its next address, without the delay that the node suggests. An HTTP request to the same node could
 * be reset when the node exits, and the outcome of the call would then be unknown.
 */
const DRAINING = errorResponse({
  code: 'not_ready',
  message: 'the node is closing the WebSocket, and has not executed the call; retry on another node',
  retry: true,
  executed: false,
});

/** Uses the wall clock, which also advances while a serverless function is frozen. A step backward counts as elapsed time. */
export const elapsedSince = (time: number): number => Math.abs(Date.now() - time);

export class Connection {
  state: 'opening' | 'open' | 'closed' = 'opening';
  /** The calls whose caller is waiting, by ID. */
  private readonly calls = new Map<number, Call>();
  /** The length of each message that the node has not answered, by ID. */
  private readonly unanswered = new Map<number, number>();
  private unansweredCharacters = 0;
  private lastId = 0;
  private usedAt = Date.now();
  /** The time of the node's last message, or of the next call if the node owed no response. */
  private silentSince = Date.now();
  private refusedAt = -Infinity;
  private hasPinged = false;
  private readonly timer = setInterval(() => this.checkTimeouts(), CHECK_MS);

  constructor(
    private readonly link: Link,
    private readonly onEnd: (ending: Ending) => void,
  ) {
    const { webSocket } = link;
    // Some versions of Deno, and fake timers, return a number.
    this.timer.unref?.();
    webSocket.onopen = () => {
      if (this.state === 'opening') this.state = 'open';
      // `silentSince` stays unchanged, because the process may have been frozen since the node accepted the socket.
      this.usedAt = Date.now();
    };
    webSocket.onmessage = ({ data }) => this.receive(data);
    // If the ws package has replaced the global WebSocket, an error without a listener would crash the process.
    webSocket.onerror = () => this.end('lost', 'failed');
    webSocket.onclose = ({ code, reason }) =>
      this.end(code === 1012 && reason === 'draining' ? 'drained' : 'lost', `was closed with code ${code}`);
  }

  /** True if the socket is closed, or may have been dropped without notice. */
  get isDead(): boolean {
    return this.state === 'closed' || elapsedSince(Math.min(this.silentSince, this.usedAt)) > MAX_IDLE_MS;
  }

  /** Sends a publish over the socket if that can take it now, and otherwise with `overHttp`. */
  publish(params: string, overHttp: () => Exchange): Exchange {
    const { link } = this;
    if (link.webSocket.readyState !== link.webSocket.OPEN) return overHttp();
    if (this.unanswered.size > 0 && elapsedSince(this.silentSince) > STALL_MS) {
      // The answer to a ping shows that only the earlier calls are slow.
      if (!this.hasPinged) link.send('ping');
      this.hasPinged = true;
      return overHttp();
    }
    const isFull = this.unansweredCharacters + params.length > MAX_UNANSWERED_CHARACTERS;
    return isFull || elapsedSince(this.refusedAt) < REFUSAL_PAUSE_MS ? overHttp() : this.send(params, overHttp);
  }

  private send(params: string, overHttp: () => Exchange): Exchange {
    const id = ++this.lastId;
    const message = `{"jsonrpc":"2.0","method":"publish","params":${params},"id":${id}}`;
    this.usedAt = Date.now();
    if (this.unanswered.size === 0) this.silentSince = this.usedAt;
    this.unanswered.set(id, message.length);
    this.unansweredCharacters += message.length;
    let resent: Exchange | undefined;
    const response = new Promise<HttpResponse>((resolve, reject) => {
      const request = async (): Promise<HttpResponse> => {
        resent = overHttp();
        return resent.response;
      };
      this.calls.set(id, { resolve, reject, resend: () => resolve(request()) });
    });
    this.link.send(message);
    const abort = (): void => {
      resent?.abort();
      this.calls.get(id)?.reject(new Error('the call was aborted'));
      this.calls.delete(id);
    };
    return { response, stage: () => resent?.stage() ?? 'waiting', abort };
  }

  private receive(text: string): void {
    this.silentSince = Date.now();
    this.hasPinged = false;
    if (text === 'pong') return;
    const response = parseRpcResponse(text);
    if (response === null || !this.unanswered.has(response.id)) return this.end('lost', 'sent an unexpected message');
    const { id, result } = response;
    const error = response.error?.data;
    const call = this.calls.get(id);
    this.unansweredCharacters -= this.unanswered.get(id)!;
    this.unanswered.delete(id);
    this.calls.delete(id);
    if (result) return call?.resolve({ status: 200, retryAfter: null, text, json: result });
    // The JSON-RPC fields count toward the size, so the same call may fit into an HTTP request.
    if (error?.code === 'too_large') return call?.resend();
    if (!isConnectionRefusal(response)) return call?.resolve(errorResponse(error));
    this.refusedAt = Date.now();
    if (error?.code === 'not_ready') call?.resolve(DRAINING);
    else call?.resend();
  }

  private checkTimeouts(): void {
    const limitMs = this.state === 'open' && this.link.blocksExit ? SHORT_IDLE_MS : MAX_IDLE_MS;
    if (this.calls.size === 0 && elapsedSince(this.usedAt) > limitMs) this.end('idle', 'was idle');
  }

  /** `description` must not quote the runtime or the peer, whose text could contain the request's headers. */
  private end(ending: Ending, description: string): void {
    const { state, link } = this;
    if (state === 'closed') return;
    this.state = 'closed';
    clearInterval(this.timer);
    link.webSocket.close(1000);
    setTimeout(link.destroy, CHECK_MS).unref?.();
    this.onEnd(state === 'opening' ? 'failed' : ending);
    for (const call of this.calls.values()) {
      // A draining node closes the socket only after it has answered every call that it has started.
      if (ending === 'drained') call.resolve(DRAINING);
      else call.reject(new Error(`the WebSocket ${description}`));
    }
    this.calls.clear();
  }
}

function parseRpcResponse(text: string): RpcResponse | null {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

/** Returns true if the node has not executed a call, for a reason that may not apply to an HTTP request. */
function isConnectionRefusal({ error }: RpcResponse): boolean {
  // A socket's login ends even if only the hash of the password has changed.
  if (error?.data?.code === 'not_authorised') return true;
  return error?.code === CONNECTION_REFUSAL;
}
