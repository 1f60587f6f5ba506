/** Verifies the Standard Webhooks signature of presence, occupancy and consumer webhooks. */
import { isBytes, utf8 } from './encoding.js';
import { LumeshError } from './error.js';
import type { PulledMessage } from './generated/api.js';
import { checkDuration, checkNoOthers } from './options.js';
import { type Payload, withPayload } from './payload.js';

export interface PresenceEvent {
  readonly event: 'join' | 'update' | 'leave';
  readonly channel: string;
  /** Identifies the event within its channel, also if it is sent again. */
  readonly id: string;
  readonly client: string;
  readonly user: string;
  readonly info: unknown;
  readonly clients: number;
  readonly users: number;
}

export interface OccupancyEvent {
  readonly event: 'occupied' | 'vacated';
  readonly channel: string;
  readonly id: string;
}

/** A job of a webhook consumer. */
export interface JobEvent extends Readonly<Omit<PulledMessage, 'lease'>>, Payload {
  readonly event: 'message';
  readonly channel: string;
  /** Stays the same across attempts. */
  readonly id: string;
  readonly consumer: string;
}

type WebhookEvent = PresenceEvent | OccupancyEvent | JobEvent;

export interface Webhook<Event extends WebhookEvent = WebhookEvent> {
  readonly node: string;
  readonly events: readonly Event[];
}

export interface WebhookRequest {
  /** The webhook's `secret`. */
  readonly secret: string;
  /** The request body exactly as it was received. */
  readonly body: string | Uint8Array;
  readonly headers: Headers | Readonly<Record<string, string | readonly string[] | undefined>>;
  /** The maximum difference between the request's timestamp and this machine's clock. Default: 300. */
  readonly toleranceSeconds?: number | undefined;
}

const SIGNATURE = /^v1,([A-Za-z0-9+/]{43}=)$/;

function refuse(reason: string): never {
  throw new LumeshError({ code: 'invalid_signature', message: `the webhook was refused: ${reason}`, retry: false });
}

function headerOf(headers: WebhookRequest['headers'], name: string): string {
  const entries: Iterable<[string, unknown]> =
    Symbol.iterator in headers ? (headers as never) : Object.entries(headers);
  const value = [...entries].find(([key]) => key.toLowerCase() === name)?.[1];
  return typeof value === 'string' ? value : refuse(`it has no ${name} header; set the webhook's secret in lumesh`);
}

function parseWebhook(text: string): Webhook {
  const webhook: Webhook = JSON.parse(text);
  for (const event of webhook.events) if (event.event === 'message') withPayload(event);
  return webhook;
}

/**
 * Returns the events of a webhook request, or rejects with the code `invalid_signature`. `Event` names the kinds of events
 * that are configured for this endpoint, and is not checked at run time.
 */
export async function verifyWebhook<Event extends WebhookEvent = WebhookEvent>(
  request: WebhookRequest,
): Promise<Webhook<Event>> {
  const { secret, body, headers, toleranceSeconds = 300, ...others } = request;
  checkNoOthers('verifyWebhook', others);
  checkDuration('toleranceSeconds', toleranceSeconds);
  if (!secret) throw new TypeError("secret is empty; pass the webhook's secret");
  if (typeof body !== 'string' && !isBytes(body))
    throw new TypeError('body must be the text or bytes of the request, not parsed JSON');
  const text = typeof body === 'string' ? body : new TextDecoder().decode(body);
  const signatures = headerOf(headers, 'webhook-signature').split(' ');
  const timestamp = headerOf(headers, 'webhook-timestamp');
  if (!(Math.abs(Date.now() / 1000 - Number(timestamp)) <= toleranceSeconds))
    refuse(`its timestamp differs from this machine's clock by more than ${toleranceSeconds} seconds`);

  const encoded = /^whsec_([A-Za-z0-9+/]{2,}={0,2})$/.exec(secret)?.[1];
  const keyBytes = encoded === undefined ? utf8(secret) : Uint8Array.fromBase64(encoded);
  const key = await crypto.subtle.importKey('raw', keyBytes, { name: 'HMAC', hash: 'SHA-256' }, false, ['verify']);
  const signed = utf8(`${headerOf(headers, 'webhook-id')}.${timestamp}.${text}`);
  for (const signature of signatures) {
    const base64 = SIGNATURE.exec(signature)?.[1];
    if (base64 && (await crypto.subtle.verify('HMAC', key, Uint8Array.fromBase64(base64), signed)))
      return parseWebhook(text) as Webhook<Event>;
  }
  return refuse('its signature does not match; check the secret, and pass the body unchanged');
}
