/** The body and the signatures of webhook requests. An adapter can provide its own format. */
import { createHmac } from 'node:crypto';

export interface Secrets {
  readonly secret: string;
  readonly previousSecret?: string;
}

export interface WebhookFormat {
  /** `events` is a JSON array. */
  body(events: string): string;
  /** Returns the headers of one attempt. `id` is the same in all attempts to send a body. */
  headers(secrets: Secrets, id: string, body: string): Record<string, string>;
}

export function standardFormat(nodeId: string): WebhookFormat {
  return { body: (events) => `{"node":${JSON.stringify(nodeId)},"events":${events}}`, headers: signatureHeaders };
}

/**
 * Returns the Standard Webhooks headers and lumesh's own signature headers. Both signatures cover the timestamp, so a
 * receiver can reject replayed requests.
 */
function signatureHeaders({ secret, previousSecret }: Secrets, id: string, body: string): Record<string, string> {
  const time = String(Math.floor(Date.now() / 1000));
  const unsigned = { 'webhook-id': id, 'webhook-timestamp': time };
  if (secret === '') return unsigned;
  const secrets = previousSecret ? [secret, previousSecret] : [secret];
  return {
    ...unsigned,
    'webhook-signature': secrets.map((one) => standardSignature(one, `${id}.${time}.${body}`)).join(' '),
    'x-lumesh-time': time,
    'x-lumesh-signature': createHmac('sha256', secret).update(`${time}.${body}`).digest('hex'),
  };
}

function standardSignature(secret: string, content: string): string {
  // Standard Webhooks writes a key as "whsec_" followed by base64. Any other secret is the key itself.
  const encoded = /^whsec_([A-Za-z0-9+/]{2,}={0,2})$/.exec(secret)?.[1];
  const key = encoded === undefined ? secret : Buffer.from(encoded, 'base64');
  return `v1,${createHmac('sha256', key).update(content).digest('base64')}`;
}
