/** Sends an app's events to its webhooks in Pusher's format. */

import type { WebhookFormat } from '../../api/webhooks/format.js';
import { Webhook, type WebhookDeps } from '../../api/webhooks/webhook.js';
import type { PusherWebhookConfig, PusherWebhookEvent } from '../../config/sections/pusher.js';
import { recordDrop } from '../../core/monitoring/drop-reasons.js';
import { type App, sign } from './app.js';

export interface WebhookEvent {
  readonly name: PusherWebhookEvent;
  readonly channel: string;
  readonly [field: string]: string | undefined;
}

interface Endpoint {
  config: PusherWebhookConfig;
  readonly webhook: Webhook;
  /** The number of undelivered events from `sendLocal`. */
  pending: number;
}

export class AppWebhooks {
  private endpoints: readonly Endpoint[] = [];
  private readonly format: WebhookFormat = {
    body: (events) => `{"time_ms":${Date.now()},"events":${events}}`,
    // The PHP SDK looks these headers up in exactly this spelling.
    headers: ({ secret }, _id, body) => ({
      'X-Pusher-Key': this.app.config.key,
      'X-Pusher-Signature': sign(secret, body),
    }),
  };

  constructor(
    private readonly node: WebhookDeps,
    private readonly app: App,
  ) {}

  /** Replaces the endpoints. An endpoint whose URL is unchanged keeps its undelivered events. */
  configure(webhooks: readonly PusherWebhookConfig[]): void {
    const { secret } = this.app.config;
    const unused = new Set(this.endpoints);
    this.endpoints = webhooks.map((config) => {
      const settings = { ...config, secret };
      const same = [...unused].find((endpoint) => endpoint.config.url === config.url);
      if (same === undefined) return { config, webhook: new Webhook(settings, this.node, this.format), pending: 0 };
      unused.delete(same);
      same.webhook.configure(settings);
      return Object.assign(same, { config });
    });
    for (const { webhook } of unused) webhook.remove();
  }

  stop(): void {
    for (const { webhook } of this.endpoints) webhook.stop();
  }

  wants(...names: PusherWebhookEvent[]): boolean {
    return this.endpoints.some(({ config }) => names.some((name) => config.events.includes(name)));
  }

  /** Sends events that the mesh stores until `done` is called. The mesh passes one batch per channel at a time. */
  send(events: readonly WebhookEvent[], done: () => void): void {
    let remaining = this.endpoints.length + 1;
    const delivered = (): void => {
      if (--remaining === 0) done();
    };
    for (const { config, webhook } of this.endpoints)
      webhook.send(
        events.filter(({ name }) => config.events.includes(name)),
        delivered,
      );
    delivered();
  }

  /** Sends an event that only this node knows about. It is dropped if the endpoint's queue is full. */
  sendLocal(event: WebhookEvent): void {
    for (const endpoint of this.endpoints) {
      if (!endpoint.config.events.includes(event.name) || !endpoint.webhook.covers(event.channel)) continue;
      if (endpoint.pending >= endpoint.config.maxPendingEvents) {
        recordDrop(this.node, 'webhook_queue_full', { app: this.app.config.id });
        continue;
      }
      endpoint.pending++;
      endpoint.webhook.send([event], () => endpoint.pending--);
    }
  }
}
