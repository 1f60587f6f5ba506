/** Sends calls over HTTP, and retries them on the next node. */
import { toBase64, utf8 } from './encoding.js';
import { type ErrorDetails, LumeshError } from './error.js';
import { checkDuration, checkNoOthers } from './options.js';
import { backoffSeconds, sleep } from './time.js';

export interface LumeshOptions {
  /** The API address of a node, or of several. The client uses one until it fails. Default: `http://127.0.0.1:6789`. */
  readonly url?: string | readonly string[] | undefined;
  /** The name of an API user in `access.users`. */
  readonly user?: string | undefined;
  readonly password?: string | undefined;
  /** The time limit for a call, including its retries. Default: 30. */
  readonly timeoutSeconds?: number | undefined;
  /** The time after which a node counts as failed if it has not responded. Default: 10. */
  readonly attemptTimeoutSeconds?: number | undefined;
  /** Replaces the global `fetch`, for example to use a proxy or a client certificate. */
  readonly fetch?: ((url: string, init: RequestInit) => Promise<Response>) | undefined;
}

/** The options of a call that are not sent to the node. */
export interface CallOptions {
  /** Cancels the call, which then rejects with the signal's reason. The node may still execute it. */
  readonly signal?: AbortSignal | undefined;
  /** Overrides the client's `timeoutSeconds`. */
  readonly timeoutSeconds?: number | undefined;
}

export interface RetryOptions extends CallOptions {
  /** True if executing the call twice has the same effect as executing it once. */
  readonly isRepeatable: boolean;
  /** How long the node may hold the call on purpose. It is added to both time limits. */
  readonly waitSeconds?: number | undefined;
  /** Default: as many as fit in the time limit. */
  readonly maxAttempts?: number | undefined;
  /** Lowers the client's `attemptTimeoutSeconds`. */
  readonly attemptTimeoutSeconds?: number | undefined;
}

/** Sends one request to the current node. */
export type Send = (method: string, params: object) => Promise<unknown>;

/** An attempt with less time than this would only replace the last error with a timeout. */
const MIN_ATTEMPT_SECONDS = 0.25;
/** Statuses with which a proxy reports that it has no working node. */
const PROXY_FAILURES = [408, 429, 502, 503, 504];
/** How Node.js, Bun and Deno report that no connection was established. */
const NOT_CONNECTED = /ECONNREFUSED|ENOTFOUND|EAI_AGAIN|UND_ERR_CONNECT_TIMEOUT|ConnectionRefused|\(Connect\)/;

export class Transport {
  private readonly urls: readonly string[];
  private readonly timeoutSeconds: number;
  private readonly attemptTimeoutSeconds: number;
  private readonly post: (url: string, body: string, signal: AbortSignal) => Promise<Response>;
  /** The index of the URL that the next attempt uses. */
  private current = 0;

  constructor(options: LumeshOptions) {
    const { url, user, password, timeoutSeconds, attemptTimeoutSeconds, fetch: customFetch, ...others } = options;
    checkNoOthers('Lumesh', others);
    this.urls = [url ?? 'http://127.0.0.1:6789'].flat().map(parseUrl);
    if (this.urls.length === 0) throw new TypeError('url is an empty list; give the address of at least one node');
    if ((user === undefined) !== (password === undefined))
      throw new TypeError('give both user and password, or neither');
    // The credentials stay in a closure, so that logging the client does not print them.
    const headers: Record<string, string> = { 'content-type': 'application/json' };
    if (user !== undefined) headers.authorization = `Basic ${toBase64(utf8(`${user}:${password}`))}`;
    this.post = (address, body, signal) =>
      (customFetch ?? fetch)(address, { method: 'POST', headers, body, redirect: 'manual', signal });
    this.timeoutSeconds = checkDuration('timeoutSeconds', timeoutSeconds ?? 30);
    this.attemptTimeoutSeconds = checkDuration('attemptTimeoutSeconds', attemptTimeoutSeconds ?? 10);
  }

  /** Runs `attempt` until it succeeds, fails permanently, or has no time left. Rejects with its last error. */
  async retry<T>(options: RetryOptions, attempt: (send: Send) => Promise<T>): Promise<T> {
    const { signal, isRepeatable, waitSeconds = 0 } = options;
    const timeoutSeconds = checkDuration('timeoutSeconds', options.timeoutSeconds ?? this.timeoutSeconds);
    const attemptSeconds = Math.min(options.attemptTimeoutSeconds ?? Infinity, this.attemptTimeoutSeconds);
    const deadline = performance.now() + (timeoutSeconds + waitSeconds) * 1000;
    const secondsLeft = (): number => (deadline - performance.now()) / 1000;
    for (let failures = 1; ; failures++) {
      signal?.throwIfAborted();
      const node = this.current;
      const seconds = Math.min(attemptSeconds + waitSeconds, secondsLeft());
      try {
        return await attempt((method, params) => this.send(`${this.urls[node]}/v2/${method}`, params, seconds, signal));
      } catch (error) {
        if (!(error instanceof LumeshError && error.retry)) throw error;
        // Concurrent calls that fail on the same node move on by one node, not by one each.
        if (this.current === node) this.current = (node + 1) % this.urls.length;
        const delaySeconds = Math.max(backoffSeconds(failures), error.retryAfterSeconds ?? 0);
        const isOver = failures === options.maxAttempts || delaySeconds + MIN_ATTEMPT_SECONDS > secondsLeft();
        if (isOver || !(isRepeatable || wasNeverSent(error))) throw error;
        await sleep(delaySeconds, signal);
      }
    }
  }

  private async send(url: string, params: object, seconds: number, signal?: AbortSignal): Promise<unknown> {
    const body = JSON.stringify(params);
    const request = new AbortController();
    const abort = (): void => request.abort();
    const timer = setTimeout(abort, seconds * 1000);
    signal?.addEventListener('abort', abort);
    let response: Response;
    let text: string;
    try {
      response = await this.post(url, body, request.signal);
      text = await response.text();
    } catch (cause) {
      signal?.throwIfAborted();
      const [code, message] = request.signal.aborted
        ? ['timeout', `${url} did not respond within ${seconds.toFixed(1)} seconds`]
        : ['unreachable', `the request to ${url} failed: ${describe(cause)}`];
      throw new LumeshError({ code, message, retry: true }, { cause });
    } finally {
      clearTimeout(timer);
      signal?.removeEventListener('abort', abort);
    }
    return parseResponse(url, response.status, text);
  }
}

function parseUrl(text: string): string {
  const url = URL.canParse(text) ? new URL(text) : null;
  if (url?.username || url?.password) throw new TypeError('url must not contain credentials; use user and password');
  if (url === null || !/^https?:$/.test(url.protocol) || url.search !== '' || url.hash !== '')
    throw new TypeError(`url must be an address such as http://127.0.0.1:6789, but is "${text}"`);
  return url.href.replace(/\/+$/, '');
}

function parseResponse(url: string, status: number, text: string): unknown {
  let body: { error?: ErrorDetails } | null = null;
  try {
    body = JSON.parse(text);
  } catch {
    // The response is reported as invalid below.
  }
  if (status === 200 && typeof body === 'object' && body !== null) return body;
  if (typeof body?.error?.code === 'string') throw new LumeshError(body.error);
  if (PROXY_FAILURES.includes(status))
    throw new LumeshError({ code: 'unreachable', message: `${url} responded with status ${status}`, retry: true });
  const message = `${url} sent an unexpected response with status ${status}; check that url is the API port of lumesh 0.6 or later`;
  throw new LumeshError({ code: 'invalid_response', message, retry: false });
}

/** Describes a network error. `fetch` puts the reason in its `cause`. */
function describe(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const code = 'code' in error && typeof error.code === 'string' ? error.code : '';
  const own = error.message.includes(code) ? error.message : `${error.message} (${code})`;
  return error.cause === undefined ? own : `${own}: ${describe(error.cause)}`;
}

function wasNeverSent({ code, cause }: LumeshError): boolean {
  return code === 'unreachable' && NOT_CONNECTED.test(describe(cause));
}
