/** Delays and backoff. */

const FIRST_BACKOFF_SECONDS = 0.05;
const MAX_BACKOFF_SECONDS = 2;

/** Resolves after the delay, or as soon as `signal` is aborted. */
export function sleep(seconds: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted) return resolve();
    const finish = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener('abort', finish);
      resolve();
    };
    const timer = setTimeout(finish, seconds * 1000);
    signal?.addEventListener('abort', finish);
  });
}

/** Returns the delay after the given number of failures. It is random, so that backends do not retry in step. */
export function backoffSeconds(failures: number): number {
  return Math.min(FIRST_BACKOFF_SECONDS * 2 ** (failures - 1), MAX_BACKOFF_SECONDS) * (0.5 + Math.random() / 2);
}
