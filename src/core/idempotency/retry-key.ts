/**
 * A retry key is an idempotency key that a backend generates at random for one call. It protects only the retries of that
 * call, so nodes may spend less on it than on an application's own key. Releases before 0.12.0 treat it as an ordinary key.
 */

/** Backends send this prefix, so it must never change. */
export const RETRY_KEY_PREFIX = 'lumesh-retry:';

export const isRetryKey = (key: string): boolean => key.startsWith(RETRY_KEY_PREFIX);
