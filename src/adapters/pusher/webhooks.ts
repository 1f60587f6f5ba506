/** Sends an app's events to its webhooks in Pusher's format. */
import { Webhook, type WebhookFormat } from '../../api/webhook.js';
import type { PusherAppConfig, PusherWebhookConfig, PusherWebhookEvent } from '../../config/pusher-schema.js';
import { recordDrop } from '../../core/drop-reasons.js';
import type { NodeContext } from '../adapter.js';
import { sign } from './app.js';

export interface WebhookEvent {
  readonly name: PusherWebhookEvent;
  readonly channel: string;
  readonly [field: string]: string | undefined;
}

interface Endpoint {
  readonly config: PusherWebhookConfig;
  readonly webhook: Webhook;
  /** The number of undelivered events from `sendLocal`. */
  pending: number;
}

export class AppWebhooks {
  private readonly endpoints: readonly Endpoint[];

  constructor(
    private readonly node: Pick<NodeContext, 'mesh' | 'log' | 'meter' | 'onClose'>,
    private readonly app: PusherAppConfig,
  ) {
    const format: WebhookFormat = {
      body: (events) => JSON.stringify({ time_ms: Date.now(), events }),
      headers: (secret, _id, body) => ({ 'x-pusher-key': app.key, 'x-pusher-signature': sign(secret, body) }),
    };
    this.endpoints = app.webhooks.map((config) => {
      const settings = { ...config, secret: app.secret, giveUpSeconds: config.maxRetrySeconds };
      const webhook = new Webhook(settings, node.mesh.nodeId, node.log, node.meter, format);
      node.onClose(() => webhook.stop());
      return { config, webhook, pending: 0 };
    });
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
    for (const { config, webhook } of this.endpoints) {
      const wanted = events.filter(({ name }) => config.events.includes(name));
      if (wanted.length === 0) delivered();
      else webhook.send(wanted, delivered);
    }
    delivered();
  }

  /** Sends an event that only this node knows about. It is dropped if the endpoint's queue is full. */
  sendLocal(event: WebhookEvent): void {
    for (const endpoint of this.endpoints) {
      if (!endpoint.config.events.includes(event.name)) continue;
      if (endpoint.pending >= endpoint.config.maxPendingEvents) {
        recordDrop(this.node, 'webhook_queue_full', { app: this.app.id });
        continue;
      }
      endpoint.pending++;
      endpoint.webhook.send([event], () => endpoint.pending--);
    }
  }
}
