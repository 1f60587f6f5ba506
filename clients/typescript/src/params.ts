/** Builds the parameters of publishes and of writes to maps. */
import { isBytes, typeName } from './encoding.js';

export interface KeyOption {
  /** Identifies the call, so that a retry does not take effect twice. Default: a random key. `null` sends no key. */
  readonly idempotencyKey?: string | null | undefined;
}

/** The prefix tells the nodes that the key protects only the retries of one call. Histories store the key, so it is short. */
function newRetryKey(): string {
  return `lumesh-retry:${btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(15))))}`;
}

/** Adds an idempotency key. */
export function withKey<Params extends KeyOption>({ idempotencyKey, ...others }: Params) {
  return { ...others, idempotencyKey: idempotencyKey === null ? undefined : (idempotencyKey ?? newRetryKey()) };
}

/** Encodes binary data and adds an idempotency key. */
export function toParams<Message extends KeyOption & { data: unknown }>(message: Message) {
  const { data, idempotencyKey, ...others } = message;
  const bytes = typeName(data) === 'ArrayBuffer' ? new Uint8Array(data as ArrayBuffer) : data;
  return {
    ...others,
    ...(isBytes(bytes) ? { base64: bytes.toBase64() } : { data }),
    ...withKey({ idempotencyKey }),
  };
}
