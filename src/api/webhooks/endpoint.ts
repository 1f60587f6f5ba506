/** Sends single signed requests to a webhook's URL. It follows no redirects and does not retry. */
import { finished } from 'node:stream/promises';
import type { WebhookConfig } from '../../config/presence-schema.js';
import type { Clock } from '../../core/ports.js';
import { timeoutAfterIo } from '../../core/util/timeout.js';
import { connectionErrorText, HttpConnections, takeBasicCredentials } from '../../net/http-connections.js';
import type { WebhookFormat } from './format.js';

export type EndpointSettings = Pick<WebhookConfig, 'url' | 'secret' | 'headers' | 'timeoutSeconds'>;

export interface DeliveryFailure {
  readonly problem: string;
  readonly status?: number;
  readonly isTimeout?: boolean;
  readonly retryAfterMs?: number;
}

const MAX_RETRY_AFTER_MS = 3_600_000;

/** Only the origin is logged, because the credentials, path and query may be secret. */
export const originOf = ({ url }: EndpointSettings): string => new URL(url).origin;

export class WebhookEndpoint {
  private readonly connections: HttpConnections;
  /** Each request has its own controller, because `AbortSignal.any` leaks memory in a long-lived signal. */
  private readonly inFlight = new Set<AbortController>();

  constructor(
    private readonly clock: Clock,
    private readonly format: WebhookFormat,
    maxConnections: number,
  ) {
    this.connections = new HttpConnections(maxConnections);
  }

  /** Returns the failure, or null for a 2xx response that has ended within the timeout. */
  async post(settings: EndpointSettings, id: string, body: string): Promise<DeliveryFailure | null> {
    const { secret, timeoutSeconds } = settings;
    const url = new URL(settings.url);
    const authorization = takeBasicCredentials(url);
    const headers = {
      'content-type': 'application/json',
      'user-agent': 'lumesh',
      ...(authorization === null ? {} : { authorization }),
      ...Object.fromEntries(settings.headers.map(({ name, value }) => [name, value])),
      ...this.format.headers(secret, id, body),
    };
    const request = new AbortController();
    const { signal } = request;
    const cancelTimeout = timeoutAfterIo(this.clock, timeoutSeconds * 1000, () => request.abort());
    this.inFlight.add(request);
    try {
      const response = await this.connections.send({ method: 'POST', url, headers, body: Buffer.from(body), signal });
      // A handler can send its status before it does the work, and many servers cancel it if the connection closes.
      await finished(response.resume());
      const status = response.statusCode ?? 0;
      if (status >= 200 && status < 300) return null;
      const delayMs = retryAfterMs(response.headers['retry-after'], Date.now());
      if (delayMs === 0) return { status, problem: `status ${status}` };
      return {
        status,
        retryAfterMs: delayMs,
        problem: `status ${status}; no requests for ${Math.ceil(delayMs / 1000)} s (Retry-After)`,
      };
    } catch (error) {
      if (signal.aborted) return { problem: `timed out after ${timeoutSeconds} s`, isTimeout: true };
      return { problem: connectionErrorText(error as Error) };
    } finally {
      cancelTimeout();
      this.inFlight.delete(request);
    }
  }

  /** Aborts the requests in flight. */
  close(): void {
    for (const request of this.inFlight) request.abort();
    this.connections.close();
  }
}

/** Resolves after `ms`, or as soon as the signal aborts. */
export function pause(clock: Clock, ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) return resolve();
    const end = (): void => {
      cancel();
      signal.removeEventListener('abort', end);
      resolve();
    };
    const cancel = clock.after(ms, end);
    signal.addEventListener('abort', end);
  });
}

/** Parses `Retry-After`, which holds seconds or an HTTP date. Returns 0 if the header is missing or invalid. */
function retryAfterMs(header: string | undefined, now: number): number {
  if (header === undefined) return 0;
  const ms = /^\d+$/.test(header) ? Number(header) * 1000 : Date.parse(header) - now;
  return ms > 0 ? Math.min(ms, MAX_RETRY_AFTER_MS) : 0;
}
