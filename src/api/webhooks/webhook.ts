/**
 * Posts events to one webhook, in order and one signed request at a time. Failed requests are retried with exponential
 * backoff. Events that are undelivered at shutdown are sent again, with the same IDs, by the channel's next leader
 * (core/presence/notifier.ts).
 */
import { randomUUID } from 'node:crypto';
import type { WebhookConfig } from '../../config/sections/presence.js';
import { Pattern } from '../../core/channels/pattern.js';
import { recordDrop } from '../../core/monitoring/drop-reasons.js';
import type { Clock, Log, Meter } from '../../core/ports.js';
import { stringifyBigIntJson } from '../../core/util/bigint-json.js';
import { Fifo } from '../../core/util/fifo.js';
import type { WebhookBacklog, WebhookBudget } from './budget.js';
import { type DeliveryFailure, type EndpointSettings, GONE, originOf, pause, WebhookEndpoint } from './endpoint.js';
import { standardFormat, type WebhookFormat } from './format.js';

export type WebhookSettings = EndpointSettings & Pick<WebhookConfig, 'channels' | 'maxBodyBytes' | 'maxRetrySeconds'>;

export interface WebhookDeps {
  readonly mesh: { readonly nodeId: string };
  readonly clock: Clock;
  readonly log: Log;
  readonly meter: Meter;
  readonly webhookBudget: WebhookBudget;
}

interface PendingEvent {
  readonly json: string;
  /** The estimated memory that the event retains. */
  readonly bytes: number;
  /** Set on the last event of each call to `send`. */
  readonly done: (() => void) | null;
}

/** Maximum number of events that are combined into one request. */
const MAX_BATCH_EVENTS = 500;
const INITIAL_BACKOFF_MS = 250;
const MAX_BACKOFF_MS = 30_000;
const TOO_LARGE = 413;
/** The memory that the sender retains until `done` is called, such as the notifier's record of a channel. */
const CALLBACK_BYTES = 2048;

export class Webhook implements WebhookBacklog {
  queuedBytes = 0;
  private readonly pending = new Fifo<PendingEvent>();
  private patterns: readonly Pattern[] = [];
  /** Lowers `maxBodyBytes` after a 413 response, until the backlog has been sent. */
  private acceptedBytes = Number.POSITIVE_INFINITY;
  private isRemoved = false;
  private posting = false;
  private readonly stopped = new AbortController();
  private readonly endpoint: WebhookEndpoint;
  /** The earliest time for the next request, from the endpoint's last `Retry-After`. It also applies to later batches. */
  private notBefore = 0;
  /** The endpoint responded with 410, so it receives no more requests. */
  private disabled = false;

  constructor(
    private config: WebhookSettings,
    private readonly deps: WebhookDeps,
    private readonly format: WebhookFormat = standardFormat(deps.mesh.nodeId),
  ) {
    this.endpoint = new WebhookEndpoint(deps.clock, format, 1);
    this.configure(config);
    deps.webhookBudget.backlogs.add(this);
  }

  /** Applies changed settings to later requests. */
  configure(config: WebhookSettings): void {
    this.config = config;
    this.patterns = config.channels.map((text) => new Pattern(text));
  }

  covers(channel: string): boolean {
    return this.patterns.some((pattern) => pattern.matches(channel));
  }

  /** Queues the events of the webhook's channels, and calls `done` when they are delivered or dropped. */
  send(events: readonly { readonly channel: string }[], done: () => void): void {
    if (this.stopped.signal.aborted && !this.isRemoved) return;
    const wanted = events.filter(({ channel }) => this.covers(channel));
    if (wanted.length === 0 || this.isRemoved) return done();
    for (const [i, event] of wanted.entries()) {
      const json = stringifyBigIntJson(event);
      const isLast = i === wanted.length - 1;
      // The sender keeps its own copy of the event, and a character can take two bytes.
      const bytes = 4 * json.length + (isLast ? CALLBACK_BYTES : 0);
      this.pending.push({ json, bytes, done: isLast ? done : null });
      this.charge(bytes);
    }
    if (!this.posting) void this.post();
    this.deps.webhookBudget.enforce();
  }

  dropOldest(): void {
    recordDrop(this.deps, 'webhook_memory_full', { address: originOf(this.config) });
    this.take().done?.();
  }

  /** Stops at shutdown. Undelivered events are not reported as done, so the next leader sends them. */
  stop(): void {
    this.stopped.abort();
    this.endpoint.close();
  }

  /** Stops a webhook that is no longer configured, and discards its events. */
  remove(): void {
    this.isRemoved = true;
    this.stop();
    while (this.pending.length > 0) this.take().done?.();
    this.deps.webhookBudget.backlogs.delete(this);
  }

  private charge(bytes: number): void {
    this.queuedBytes += bytes;
    this.deps.webhookBudget.bytes += bytes;
  }

  private take(): PendingEvent {
    const event = this.pending.shift()!;
    this.charge(-event.bytes);
    return event;
  }

  private takeBatch(): PendingEvent[] {
    const batch: PendingEvent[] = [];
    let room = Math.min(this.config.maxBodyBytes, this.acceptedBytes) - Buffer.byteLength(this.format.body('[]'));
    while (this.pending.length > 0 && batch.length < MAX_BATCH_EVENTS) {
      room -= Buffer.byteLength(this.pending.first()!.json) + ','.length;
      if (room < 0 && batch.length > 0) break;
      batch.push(this.take());
    }
    return batch;
  }

  private async post(): Promise<void> {
    this.posting = true;
    while (this.pending.length > 0 && !this.stopped.signal.aborted) {
      const batch = this.takeBatch();
      const body = this.format.body(`[${batch.map(({ json }) => json).join()}]`);
      const outcome = await this.deliver(body, batch.length > 1);
      if (outcome === 'finished' || this.isRemoved) for (const { done } of batch) done?.();
      else if (outcome === 'split') {
        this.acceptedBytes = Buffer.byteLength(body) / 2;
        for (const event of batch.reverse()) {
          this.pending.unshift(event);
          this.charge(event.bytes);
        }
      }
    }
    this.acceptedBytes = Number.POSITIVE_INFINITY;
    this.posting = false;
  }

  /** Posts a body with retries. `finished` means that it was delivered or dropped, and `split` that it is too large. */
  private async deliver(body: string, canSplit: boolean): Promise<'finished' | 'split' | 'stopped'> {
    const { meter, clock } = this.deps;
    const deadline = clock.now() + this.config.maxRetrySeconds * 1000;
    if (this.disabled || this.notBefore > deadline) {
      meter.count('webhook_requests_total', 1, 'given_up');
      return 'finished';
    }
    const id = `msg_${randomUUID()}`;
    let nextAt = this.notBefore;
    for (let backoffMs = INITIAL_BACKOFF_MS; ; backoffMs = Math.min(2 * backoffMs, MAX_BACKOFF_MS)) {
      if (nextAt > clock.now()) await pause(clock, nextAt - clock.now(), this.stopped.signal);
      if (this.stopped.signal.aborted) return 'stopped';
      const failure = await this.endpoint.post(this.config, id, body);
      if (this.stopped.signal.aborted) return 'stopped';
      if (failure === null) {
        meter.count('webhook_requests_total', 1, 'delivered');
        return 'finished';
      }
      if (failure.retryAfterMs !== undefined) this.notBefore = clock.now() + failure.retryAfterMs;
      if (failure.status === TOO_LARGE && canSplit) {
        this.report(failure, 'failed', 'sending its events in smaller requests (maxBodyBytes)');
        return 'split';
      }
      this.disabled = failure.status === GONE;
      nextAt = Math.max(clock.now() + backoffMs * (0.5 + Math.random() / 2), this.notBefore);
      const final = this.finalAction(failure, nextAt > deadline);
      this.report(failure, final === null ? 'failed' : 'given_up', final ?? 'retrying');
      if (final !== null) return 'finished';
    }
  }

  /** Returns what happens to a request that is not retried, or null if it is. */
  private finalAction({ status }: DeliveryFailure, isOverdue: boolean): string | null {
    if (status === GONE)
      return 'the endpoint responded with 410 Gone, so it receives no more events until this node restarts';
    // Retry-After marks a 413 as temporary (RFC 9110, section 15.5.14).
    if (status === TOO_LARGE && this.notBefore <= this.deps.clock.now())
      return 'dropping an event that is too large for the endpoint';
    return isOverdue ? 'dropping its events, because they have been retried for maxRetrySeconds' : null;
  }

  private report({ problem }: DeliveryFailure, outcome: 'failed' | 'given_up', action: string): void {
    this.deps.meter.count('webhook_requests_total', 1, outcome);
    this.deps.log.warn(`webhook request failed; ${action}`, {
      event: 'webhook_failed',
      url: originOf(this.config),
      problem,
    });
  }
}
