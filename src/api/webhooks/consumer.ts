/** A worker that pulls the messages of a consumer and posts each one to a URL (`consumers.webhooks`). */
import { createHash } from 'node:crypto';
import type { ConsumerWebhookConfig } from '../../config/consumers-schema.js';
import type { Consumers } from '../../core/history/consumers/consumers.js';
import { shortenError } from '../../core/history/consumers/failures.js';
import { parseLeases } from '../../core/history/consumers/leases.js';
import type {
  ConsumerId,
  LeasedMessage,
  PositionRange,
  PullOutcome,
  Request,
} from '../../core/history/consumers/protocol.js';
import { formatPosition } from '../../core/history/log/position.js';
import { backendView } from '../../core/message/views.js';
import type { Clock, Log, Meter } from '../../core/ports.js';
import { encodePayload } from '../methods/payload.js';
import { originOf, pause, WebhookEndpoint } from './endpoint.js';
import { standardFormat, type WebhookFormat } from './format.js';
import { WebhookHealth } from './health.js';

export interface WebhookConsumerDeps {
  readonly mesh: { readonly nodeId: string; readonly consumers: Consumers };
  readonly clock: Clock;
  readonly log: Log;
  readonly meter: Meter;
}

const WAIT_MS = 20_000;
const PULL_RETRY_MS = 500;
/** A lease outlasts the request's timeout by this much, which leaves time for the acknowledgement. */
const LEASE_MARGIN_MS = 10_000;
/** No more messages are pulled while the payloads in flight exceed this size. */
const MAX_BYTES = 4_194_304;
/** At a stop, the requests get this long to finish, and their acknowledgements or releases then get as long again. */
const STOP_MS = 3000;
const WARN_EVERY_MS = 10_000;

export class WebhookConsumer {
  private readonly id: ConsumerId;
  private readonly format: WebhookFormat;
  private readonly endpoint: WebhookEndpoint;
  private readonly health: WebhookHealth;
  private readonly stopping = new AbortController();
  private readonly finished = new AbortController();
  private deliveries = 0;
  private bytes = 0;
  private onDelivered = (): void => {};
  private warnedAt = Number.NEGATIVE_INFINITY;

  constructor(
    readonly config: ConsumerWebhookConfig,
    private readonly deps: WebhookConsumerDeps,
  ) {
    this.id = { channel: config.channel, user: '', name: config.consumer };
    this.format = standardFormat(deps.mesh.nodeId);
    this.endpoint = new WebhookEndpoint(deps.clock, this.format, config.concurrency);
    this.health = new WebhookHealth(deps.clock);
    void this.run();
  }

  /** Stops pulling. A request that does not finish in time is aborted, and uses up no attempt. */
  async stop(): Promise<void> {
    this.stopping.abort();
    await pause(this.deps.clock, STOP_MS, this.finished.signal);
    this.endpoint.close();
    await pause(this.deps.clock, STOP_MS, this.finished.signal);
  }

  private async run(): Promise<void> {
    const { health } = this;
    const { clock } = this.deps;
    const { signal } = this.stopping;
    while (!signal.aborted || this.deliveries > 0) {
      const room = (health.isDown ? 1 : this.config.concurrency) - this.deliveries;
      if (room <= 0 || this.bytes > MAX_BYTES || signal.aborted)
        await new Promise<void>((resolve) => {
          this.onDelivered = resolve;
        });
      else if (clock.now() < health.notBefore) await pause(clock, health.notBefore - clock.now(), signal);
      else await this.pull(room);
    }
    this.finished.abort();
  }

  private async pull(max: number): Promise<void> {
    const { mesh, clock } = this.deps;
    const { timeoutSeconds, maxAttempts, deadLetterChannel } = this.config;
    const { signal } = this.stopping;
    const { notBefore } = this.health;
    const options = {
      max,
      waitMs: WAIT_MS,
      leaseMs: Math.ceil(timeoutSeconds * 1000) + LEASE_MARGIN_MS,
      maxAttempts,
      deadLetterChannel,
    };
    const isCancelled = (): boolean => signal.aborted || this.health.notBefore !== notBefore;
    const outcome = await new Promise<PullOutcome>((done) => mesh.consumers.pull(this.id, options, done, isCancelled));
    if (outcome.ok) {
      for (const message of outcome.messages) void this.deliver(message);
      return;
    }
    // The storage layer already reports why durable channels are unavailable.
    if (outcome.reason !== 'unavailable') this.warn('a webhook consumer cannot pull its messages', outcome.text);
    await pause(clock, PULL_RETRY_MS, signal);
  }

  private async deliver(message: LeasedMessage): Promise<void> {
    this.deliveries++;
    this.bytes += message.data.length;
    const request = await this.post(message);
    // If this request fails, the lease ends and the message is delivered again.
    await new Promise((done) => this.deps.mesh.consumers.request<'ack' | 'release'>(request, done));
    this.deliveries--;
    this.bytes -= message.data.length;
    this.onDelivered();
  }

  /** Returns the request that ends the message's lease. */
  private async post(message: LeasedMessage): Promise<Request<'ack' | 'release'>> {
    const { channel, consumer } = this.config;
    const { attempts } = message;
    const position = formatPosition(message.position);
    const id = `msg_${createHash('sha256').update(`${channel} ${consumer} ${position}`).digest('hex').slice(0, 32)}`;
    const event = {
      event: 'message',
      id,
      channel,
      consumer,
      position,
      attempts,
      ...encodePayload(message),
      ...backendView(message),
    };
    const failure = await this.endpoint.post(this.config, id, this.format.body(JSON.stringify([event])));
    const lease = { id: this.id, ranges: parseLeases([message.lease]) as PositionRange[] };
    this.deps.meter.count('webhook_requests_total', 1, failure === null ? 'delivered' : 'failed');
    if (failure === null) {
      this.health.succeeded(id);
      return { op: 'ack', ...lease };
    }
    if (this.stopping.signal.aborted) return { op: 'release', ...lease, ms: 0, isUnseen: true };
    const { countsAttempt, delayMs } = this.health.failed(id, attempts, failure);
    const effect = countsAttempt ? 'the message has used up an attempt' : 'the message waits and keeps its attempts';
    this.warn(`webhook request failed; ${effect}`, failure.problem);
    return { op: 'release', ...lease, ms: delayMs, isUnseen: !countsAttempt, error: shortenError(failure.problem) };
  }

  private warn(text: string, problem: string): void {
    const { clock, log } = this.deps;
    const { channel, consumer } = this.config;
    if (clock.now() - this.warnedAt < WARN_EVERY_MS) return;
    this.warnedAt = clock.now();
    log.warn(text, { event: 'webhook_failed', channel, consumer, url: originOf(this.config), problem });
  }
}
