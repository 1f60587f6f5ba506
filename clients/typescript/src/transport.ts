/** Sends calls to a node, and retries them on the next one. */
import { parseAddress } from './address.js';
import { Congestion } from './congestion.js';
import { utf8 } from './encoding.js';
import { LumeshError } from './error.js';
import type { HttpResponse, Post, Stage } from './exchange.js';
import { ExpiringSlots } from './expiring-slots.js';
import { Failover } from './failover.js';
import { IS_WORKERD, isNextSignal } from './fetch-http.js';
import { GroupTurns } from './group-turns.js';
import { createPost, type Fetch } from './http.js';
import { checkCount, checkDuration, checkNoOthers } from './options.js';
import { parseResponse } from './response.js';
import { type Release, type SlotPool, Slots } from './slots.js';
import { createSocketPost } from './socket/publisher.js';
import { backoffSeconds, sleep } from './time.js';

export interface LumeshOptions {
  /**
   * The API address of a node, or of several. The client uses one until it fails. With `ws://` or `wss://`, publishes share
   * one WebSocket. Default: `http://127.0.0.1:6789`.
   */
  readonly url?: string | readonly string[] | undefined;
  /** The name of an API user in `access.users`. */
  readonly user?: string | undefined;
  readonly password?: string | undefined;
  /** The time limit for a call, including its retries. Default: 30. */
  readonly timeoutSeconds?: number | undefined;
  /** The time after which a node counts as failed if it has not responded. Default: 10. */
  readonly attemptTimeoutSeconds?: number | undefined;
  /** The maximum number of concurrent requests. Further calls wait. Default: 256, or 10,000 in Cloudflare Workers. */
  readonly maxInFlight?: number | undefined;
  /** Sends the requests, for example with a proxy or a client certificate. Default: `node:http` or the global `fetch`. */
  readonly fetch?: Fetch | undefined;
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
  /** The number of consecutive failures before this call, if the caller does its own retries. */
  readonly earlierFailures?: number | undefined;
  /** Whether the call counts toward `maxInFlight`. Default: true, unless the node may hold the call. */
  readonly needsSlot?: boolean | undefined;
  /** Lowers the client's `attemptTimeoutSeconds`. */
  readonly attemptTimeoutSeconds?: number | undefined;
}

/** Sends one request to the current node. */
export type Send = (method: string, body: string) => Promise<unknown>;

interface AttemptLimits {
  readonly seconds: number;
  readonly connectSeconds: number | undefined;
  readonly signal: AbortSignal | undefined;
  readonly isRetry: boolean;
}

/** A call's permission to retry (group-turns.ts). The call holds it from its first `group_limited` until it ends. */
interface Turn {
  release: Release | null;
}

interface Endpoint {
  readonly url: string;
  readonly post: Post;
}

const MAX_IN_FLIGHT = 10_000;
/** An attempt with less time than this would only replace the last error with a timeout. */
const MIN_ATTEMPT_SECONDS = 0.25;
/** A call stops waiting for a slot this long before its deadline, so that nodes get no requests that will time out. */
const RESPONSE_RESERVE_SECONDS = 2;
/** How Node.js, Bun and Deno report that no connection was established. */
const NOT_CONNECTED =
  /connect E[A-Z]+|ECONNREFUSED|ENOTFOUND|EAI_AGAIN|UND_ERR_CONNECT_TIMEOUT|ConnectionRefused|\(Connect\)/;
/**
 * How Deno reports that an HTTP/2 server has not processed a request, which followed its GOAWAY frame or got
 * REFUSED_STREAM (RFC 9113, section 8.7). Deno cannot resend it, because the body is a Blob (http.ts).
 */
const NOT_PROCESSED = /connection error received: not a result of an error|stream error received: refused stream/;

export class Transport {
  private readonly endpoints: readonly Endpoint[];
  private readonly timeoutSeconds: number;
  private readonly attemptTimeoutSeconds: number;
  private readonly slots: SlotPool;
  private readonly congestion: Congestion;
  /** Null in Cloudflare Workers, where an abandoned call would never give its turn back. */
  private readonly groupTurns: GroupTurns | null;
  /** The index of the URL that the next attempt uses. */
  private current = 0;

  constructor(options: LumeshOptions) {
    const { url, user, password, timeoutSeconds, attemptTimeoutSeconds, maxInFlight, fetch, ...others } = options;
    checkNoOthers('Lumesh', others);
    const addresses = [url ?? 'http://127.0.0.1:6789'].flat().map(parseAddress);
    if (addresses.length === 0) throw new TypeError('url is an empty list; give the address of at least one node');
    if ((user === undefined) !== (password === undefined))
      throw new TypeError('give both user and password, or neither');
    const headers: Record<string, string> = { 'content-type': 'application/json' };
    if (user !== undefined) headers.authorization = `Basic ${utf8(`${user}:${password}`).toBase64()}`;
    this.endpoints = addresses.map((address) => ({
      url: address.url,
      post: (address.usesSocket ? createSocketPost : createPost)(address.url, headers, fetch),
    }));
    this.timeoutSeconds = checkDuration('timeoutSeconds', timeoutSeconds ?? 30);
    this.attemptTimeoutSeconds = checkDuration('attemptTimeoutSeconds', attemptTimeoutSeconds ?? 10);
    // Cloudflare limits connections itself, and abandoned calls would fill a low limit until their slots expire.
    const count = checkCount('maxInFlight', maxInFlight ?? (IS_WORKERD ? MAX_IN_FLIGHT : 256), MAX_IN_FLIGHT);
    this.congestion = new Congestion(count);
    this.slots = IS_WORKERD ? new ExpiringSlots(count, this.attemptTimeoutSeconds) : new Slots(this.congestion);
    this.groupTurns = IS_WORKERD ? null : new GroupTurns(count);
  }

  get addressCount(): number {
    return this.endpoints.length;
  }

  /** Runs `attempt` until it succeeds, fails permanently, or has no time left. Rejects with its last error. */
  async retry<T>(options: RetryOptions, attempt: (send: Send) => Promise<T>): Promise<T> {
    const turn: Turn = { release: null };
    try {
      return await this.runAttempts(options, attempt, turn);
    } finally {
      turn.release?.();
    }
  }

  private async runAttempts<T>(options: RetryOptions, attempt: (send: Send) => Promise<T>, turn: Turn): Promise<T> {
    const { signal, isRepeatable, waitSeconds = 0, needsSlot = waitSeconds === 0 } = options;
    const timeoutSeconds = checkDuration('timeoutSeconds', options.timeoutSeconds ?? this.timeoutSeconds);
    const attemptSeconds = Math.min(options.attemptTimeoutSeconds ?? Infinity, this.attemptTimeoutSeconds);
    const deadline = performance.now() + (timeoutSeconds + waitSeconds) * 1000;
    const secondsLeft = (): number => (deadline - performance.now()) / 1000;
    const failover = new Failover(this.endpoints.length, options.earlierFailures);
    let lastError: LumeshError | undefined;
    for (let failures = 1; ; failures++) {
      signal?.throwIfAborted();
      const release = needsSlot
        ? (this.slots.tryAcquire() ?? (await this.waitForSlot(secondsLeft, timeoutSeconds, signal, lastError)))
        : null;
      const node = this.current;
      const seconds = Math.max(Math.min(attemptSeconds + waitSeconds, secondsLeft()), 0);
      const limits = { seconds, signal, connectSeconds: failover.connectSeconds(secondsLeft()), isRetry: failures > 1 };
      const sentAt = performance.now() / 1000;
      try {
        const result = await attempt((method, body) => send(this.endpoints[node]!, `/v2/${method}`, body, limits));
        if (needsSlot) this.congestion.record(sentAt, performance.now() / 1000);
        return result;
      } catch (error) {
        if (needsSlot && error instanceof LumeshError) this.congestion.record(sentAt, performance.now() / 1000, error);
        // A refusal says nothing about the earlier attempts.
        if (error instanceof LumeshError && lastError && lastError.executed !== false) error.executed = undefined;
        if (!(error instanceof LumeshError && (error.retry || error.code === 'invalid_response'))) throw error;
        lastError = error;
        failover.recordFailure(error);
        // Switch to the next node, unless a concurrent call has already done so. Stay after `group_limited`, because
        // that error does not mean that the node is unhealthy.
        if (this.current === node && error.group === undefined) this.current = (node + 1) % this.endpoints.length;
      } finally {
        release?.();
      }
      const delaySeconds = this.retryDelay(lastError, failures, secondsLeft() - MIN_ATTEMPT_SECONDS);
      const isOver = failures === options.maxAttempts || delaySeconds + MIN_ATTEMPT_SECONDS > secondsLeft();
      // After an invalid response, only another address can help.
      const canHelp = lastError.retry || failures < this.endpoints.length;
      if (isOver || !canHelp || !(isRepeatable || lastError.executed === false)) throw lastError;
      const retryAt = performance.now() + delaySeconds * 1000;
      if (lastError.group !== undefined && this.groupTurns !== null && turn.release === null) {
        turn.release = await this.groupTurns.take(lastError.group, secondsLeft() - MIN_ATTEMPT_SECONDS, signal);
        signal?.throwIfAborted();
        if (turn.release === null) throw lastError;
      }
      await sleep(Math.max(retryAt - performance.now(), 0) / 1000, signal);
    }
  }

  /** Returns the seconds to wait after a number of failures. They are random, so that backends do not retry in step. */
  retryDelay({ code, group, retryAfterSeconds = 0 }: LumeshError, failures: number, maxSeconds = Infinity): number {
    // The Retry-After of a proxy says nothing about the addresses that have not been tried. It is often a fixed value, so
    // it is no reason to give up either.
    if (code === 'unreachable' && (failures < this.endpoints.length || retryAfterSeconds > maxSeconds))
      return backoffSeconds(failures);
    const jitter = (Math.random() / 2) * Math.max(Math.min(retryAfterSeconds, maxSeconds - retryAfterSeconds), 0);
    // Do not increase the delay after `group_limited`, or the group would stay below its allowed rate.
    return Math.max(backoffSeconds(group === undefined ? failures : 1), retryAfterSeconds + jitter);
  }

  private async waitForSlot(
    secondsLeft: () => number,
    timeoutSeconds: number,
    signal?: AbortSignal,
    lastError?: LumeshError,
  ): Promise<Release> {
    const seconds = Math.max(secondsLeft() - RESPONSE_RESERVE_SECONDS, secondsLeft() / 2, 0);
    const release = await this.slots.wait(seconds, lastError !== undefined, signal);
    const neededSeconds = this.congestion.neededSeconds(timeoutSeconds, performance.now() / 1000);
    if (release !== null && secondsLeft() >= neededSeconds) return release;
    release?.();
    signal?.throwIfAborted();
    const message =
      'the call timed out while too many requests were in flight; use batch, or raise maxInFlight if the nodes are not overloaded';
    throw lastError ?? new LumeshError({ code: 'timeout', message, retry: true, executed: false });
  }
}

async function send(
  endpoint: Endpoint,
  path: string,
  body: string,
  { seconds, signal, connectSeconds, isRetry }: AttemptLimits,
): Promise<unknown> {
  signal?.throwIfAborted();
  const url = endpoint.url + path;
  const exchange = endpoint.post(path, body, { hasConnectLimit: connectSeconds !== undefined, isRetry });
  const limits: Record<Stage, number> = { connecting: Math.min(connectSeconds ?? seconds, seconds), waiting: seconds };
  let timedOutIn: Stage | undefined;
  let timer: ReturnType<typeof setTimeout> | undefined;
  const checkAt = (limit: number, elapsed = 0): void => {
    const check = (): void => {
      const stage = exchange.stage();
      if (limits[stage] > limit) return checkAt(limits[stage], limit);
      timedOutIn = stage;
      exchange.abort();
    };
    timer = setTimeout(check, Math.ceil((limit - elapsed) * 1000));
  };
  checkAt(limits.connecting);
  signal?.addEventListener('abort', exchange.abort);
  let response: HttpResponse;
  try {
    response = await exchange.response;
  } catch (cause) {
    signal?.throwIfAborted();
    if (isNextSignal(cause)) throw cause;
    const expected = timedOutIn === 'connecting' ? 'accept a connection' : 'respond';
    const [code, message] = timedOutIn
      ? ['timeout', `${url} did not ${expected} within ${limits[timedOutIn].toFixed(1)} seconds`]
      : ['unreachable', `the request to ${url} failed: ${describe(cause)}`];
    const error = new LumeshError({ code, message, retry: true }, { cause });
    if (timedOutIn === 'connecting' || wasNotProcessed(error)) error.executed = false;
    throw error;
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener('abort', exchange.abort);
  }
  return parseResponse(url, response);
}

/** Describes a network error. `fetch` puts the reason in its `cause`. */
function describe(error: unknown): string {
  const { message = String(error), code, cause } = Object(error) as Partial<Error> & { code?: unknown };
  const own = typeof code !== 'string' || message.includes(code) ? message : `${message} (${code})`;
  return cause === undefined ? own : `${own}: ${describe(cause)}`;
}

function wasNotProcessed({ code, cause }: LumeshError): boolean {
  return code === 'unreachable' && [NOT_CONNECTED, NOT_PROCESSED].some((pattern) => pattern.test(describe(cause)));
}
