/**
 * Posts events to one webhook, in order and one signed request at a time. Failed requests are retried with exponential
 * backoff. Events that are undelivered at shutdown are sent again, with the same IDs, by the channel's next leader
 * (core/presence/notifier.ts).
 */
import { createHmac, randomUUID } from 'node:crypto';
import type { WebhookConfig } from '../config/presence-schema.js';
import type { Log, Meter } from '../core/ports.js';
import { stringifyBigIntJson } from '../core/util/bigint-json.js';
import { connectionErrorText, HttpConnections, takeBasicCredentials } from '../net/http-connections.js';

interface PendingEvents {
  readonly events: readonly object[];
  readonly done: () => void;
}

/** The body and the signature of a webhook's requests. */
export interface WebhookFormat {
  body(events: readonly object[]): string;
  /** Returns the headers of one attempt. `id` is the same in all attempts to send a body. */
  headers(secret: string, id: string, body: string): Record<string, string>;
}

interface DeliveryFailure {
  readonly problem: string;
  readonly status?: number;
}

/** Maximum number of events that are combined into one request. */
const MAX_BATCH_EVENTS = 500;
const INITIAL_BACKOFF_MS = 250;
const MAX_BACKOFF_MS = 30_000;
const MAX_RETRY_AFTER_MS = 3_600_000;
const GONE = 410;

export class Webhook {
  private readonly pending: PendingEvents[] = [];
  private posting = false;
  private readonly stopped = new AbortController();
  /**
   * Aborts the request in flight. Each request has its own controller, because `AbortSignal.any` leaks memory in a
   * long-lived signal.
   */
  private inFlight = new AbortController();
  private readonly connections = new HttpConnections(1);
  /** The earliest time for the next request, from the endpoint's last `Retry-After`. It also applies to later batches. */
  private notBefore = 0;
  /** The endpoint responded with 410, so it receives no more requests. */
  private disabled = false;

  constructor(
    private readonly config: Omit<WebhookConfig, 'secretFile'>,
    nodeId: string,
    private readonly log: Log,
    private readonly meter: Meter,
    private readonly format: WebhookFormat = {
      body: (events) => stringifyBigIntJson({ node: nodeId, events }),
      headers: signatureHeaders,
    },
  ) {}

  /**
   * Queues events and calls `done` when they are delivered or dropped. The presence notifier limits the queue to one
   * batch per channel.
   */
  send(events: readonly object[], done: () => void): void {
    this.pending.push({ events, done });
    if (!this.posting) void this.post();
  }

  stop(): void {
    this.stopped.abort();
    this.inFlight.abort();
    this.connections.close();
  }

  private async post(): Promise<void> {
    this.posting = true;
    while (this.pending.length > 0 && !this.stopped.signal.aborted) {
      const batch: PendingEvents[] = [];
      let count = 0;
      while (this.pending.length > 0 && (count === 0 || count + this.pending[0].events.length <= MAX_BATCH_EVENTS)) {
        const next = this.pending.shift()!;
        batch.push(next);
        count += next.events.length;
      }
      const body = this.format.body(batch.flatMap(({ events }) => events));
      if (await this.deliver(body)) for (const { done } of batch) done();
    }
    this.posting = false;
  }

  /**
   * Posts a body with retries. Returns false if this node is shutting down, in which case the next leader sends the
   * events.
   */
  private async deliver(body: string): Promise<boolean> {
    const deadline = performance.now() + this.config.giveUpSeconds * 1000;
    if (this.disabled || this.notBefore > deadline) {
      this.meter.count('webhook_requests_total', 1, 'given_up');
      return true;
    }
    const id = `msg_${randomUUID()}`;
    let nextAt = this.notBefore;
    for (let backoffMs = INITIAL_BACKOFF_MS; ; backoffMs = Math.min(2 * backoffMs, MAX_BACKOFF_MS)) {
      if (nextAt > performance.now()) await this.pause(nextAt - performance.now());
      if (this.stopped.signal.aborted) return false;
      const failure = await this.request(id, body);
      if (this.stopped.signal.aborted) return false;
      if (failure === null) {
        this.meter.count('webhook_requests_total', 1, 'delivered');
        return true;
      }
      this.disabled = failure.status === GONE;
      nextAt = Math.max(performance.now() + backoffMs * (0.5 + Math.random() / 2), this.notBefore);
      const isFinal = this.disabled || nextAt > deadline;
      this.report(failure, isFinal);
      if (isFinal) return true;
    }
  }

  private report({ problem }: DeliveryFailure, isFinal: boolean): void {
    this.meter.count('webhook_requests_total', 1, isFinal ? 'given_up' : 'failed');
    const outcome = this.disabled
      ? 'the endpoint is gone and receives no more events until this node restarts'
      : isFinal
        ? 'dropping its events (maxRetrySeconds)'
        : 'retrying';
    // Only the origin is logged, because the credentials, path and query may be secret.
    const url = new URL(this.config.url).origin;
    this.log.warn(`webhook request failed; ${outcome}`, { event: 'webhook_failed', url, problem });
  }

  /** Sends one request. Returns the failure, or null for a 2xx response. */
  private async request(id: string, body: string): Promise<DeliveryFailure | null> {
    const { secret, timeoutSeconds } = this.config;
    const url = new URL(this.config.url);
    const authorization = takeBasicCredentials(url);
    const headers = {
      'content-type': 'application/json',
      'user-agent': 'lumesh',
      ...(authorization === null ? {} : { authorization }),
      ...this.format.headers(secret, id, body),
    };
    this.inFlight = new AbortController();
    const { signal } = this.inFlight;
    const timeout = setTimeout(() => this.inFlight.abort(), timeoutSeconds * 1000);
    try {
      const response = await this.connections.send({ method: 'POST', url, headers, body: Buffer.from(body), signal });
      // Only the status matters. The connection is reused if the whole body has already arrived.
      response.on('error', () => undefined).resume();
      setImmediate(() => response.complete || response.destroy());
      const status = response.statusCode ?? 0;
      if (status >= 200 && status < 300) return null;
      const delayMs = retryAfterMs(response.headers['retry-after'], Date.now());
      if (delayMs === 0) return { status, problem: `status ${status}` };
      this.notBefore = performance.now() + delayMs;
      return { status, problem: `status ${status}; no requests for ${Math.ceil(delayMs / 1000)} s (Retry-After)` };
    } catch (error) {
      return { problem: signal.aborted ? `timed out after ${timeoutSeconds} s` : connectionErrorText(error as Error) };
    } finally {
      clearTimeout(timeout);
    }
  }

  private pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        clearTimeout(timer);
        this.stopped.signal.removeEventListener('abort', end);
        resolve();
      };
      const timer = setTimeout(end, ms);
      this.stopped.signal.addEventListener('abort', end);
    });
  }
}

/** Parses `Retry-After`, which holds seconds or an HTTP date. Returns 0 if the header is missing or invalid. */
function retryAfterMs(header: string | undefined, now: number): number {
  if (header === undefined) return 0;
  const ms = /^\d+$/.test(header) ? Number(header) * 1000 : Date.parse(header) - now;
  return ms > 0 ? Math.min(ms, MAX_RETRY_AFTER_MS) : 0;
}

/**
 * Returns the Standard Webhooks headers and lumesh's own signature headers. Both signatures cover the timestamp, so a
 * receiver can reject replayed requests.
 */
function signatureHeaders(secret: string, id: string, body: string): Record<string, string> {
  const time = String(Math.floor(Date.now() / 1000));
  const unsigned = { 'webhook-id': id, 'webhook-timestamp': time };
  if (secret === '') return unsigned;
  // Standard Webhooks writes a key as "whsec_" followed by base64. Any other secret is the key itself.
  const encoded = /^whsec_([A-Za-z0-9+/]{2,}={0,2})$/.exec(secret)?.[1];
  const key = encoded === undefined ? secret : Buffer.from(encoded, 'base64');
  return {
    ...unsigned,
    'webhook-signature': `v1,${createHmac('sha256', key).update(`${id}.${time}.${body}`).digest('base64')}`,
    'x-lumesh-time': time,
    'x-lumesh-signature': createHmac('sha256', secret).update(`${time}.${body}`).digest('hex'),
  };
}
