/** The public interface of lumesh-client. */

export { type BatchItem, type BroadcastOptions, Lumesh, type PublishOptions } from './client.js';
export { LumeshError } from './error.js';
export type * from './generated/api.js';
export type { MapGetOptions, MapSetOptions, Maps, MapWriteOptions } from './maps.js';
export { signSubscriptionToken, signToken, type TokenOptions } from './tokens.js';
export type { CallOptions, LumeshOptions } from './transport.js';
export {
  type OccupancyEvent,
  type PresenceEvent,
  verifyWebhook,
  type Webhook,
  type WebhookRequest,
} from './webhooks.js';
export type { Job, JobHandler, WorkOptions } from './worker.js';
