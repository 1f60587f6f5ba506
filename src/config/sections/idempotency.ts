/** The settings for deduplicating publishes by idempotency key. */
import * as z from 'zod';
import { integer } from './fields.js';

export const idempotency = z.strictObject({
  windowSeconds: integer(
    'How long an idempotency key is remembered. During this time, another publish to the channel with the same key is not delivered.',
    { default: 300, min: 1, max: 86_400, unit: 's' },
  ),
  maxBytes: integer(
    'Memory that a node may use for idempotency keys, about 350 bytes each. Above the limit, the oldest keys are evicted early and a warning is logged. Retry keys can exceed it by 10%, and outbox keys by 100%. 0 means 1/12 of the V8 heap, up to 64 MiB.',
    { default: 0, min: 0, max: 4_294_967_296, unit: 'bytes' },
  ),
});
