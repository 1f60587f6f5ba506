/** Polls for a condition that a scenario cannot continue without. */
import { setTimeout as sleep } from 'node:timers/promises';

const TIMEOUT_MS = 180_000;

/** Resolves with the first truthy result of `check`, and rejects after a timeout. */
export async function waitFor(what, check, intervalMs = 100, timeoutMs = TIMEOUT_MS) {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    const result = await check();
    if (result) return result;
    if (performance.now() > deadline) throw new Error(`timed out waiting for ${what}`);
    await sleep(intervalMs);
  }
}
