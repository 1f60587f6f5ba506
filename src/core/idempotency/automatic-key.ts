/**
 * An idempotency key is either an application's own or automatic. An automatic key is generated for one write, and only the
 * retries of that write repeat it. It therefore also records that a map has suppressed the write, and it never evicts an
 * application's key. Programs of all releases send these prefixes, so they must never change.
 */

/** Marks the random key of one call by a backend. */
export const RETRY_KEY_PREFIX = 'lumesh-retry:';
/** Marks the key of one row of an outbox table. */
export const OUTBOX_KEY_PREFIX = 'lumesh-outbox:';

/** A retry key is needed only until its call ends, so nodes may spend fewer requests and less memory on it. */
export const isRetryKey = (key: string): boolean => key.startsWith(RETRY_KEY_PREFIX);

export const isAutomaticKey = (key: string): boolean => isRetryKey(key) || key.startsWith(OUTBOX_KEY_PREFIX);

/** Returns a key of the same length that stays unused after a suppression, for a caller that then changes its condition. */
export const asApplicationKey = (key: string): string => (isAutomaticKey(key) ? key.replace(':', '/') : key);
