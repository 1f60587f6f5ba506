/**
 * Limits the number of requests in flight in Cloudflare Workers. When an incoming request ends there, its timers and promises
 * never complete, so a call can vanish while it holds a slot or waits for one. Slots therefore expire, and calls poll for
 * them instead of joining a queue.
 */
import type { Release, SlotPool } from './slots.js';
import { sleep } from './time.js';

const POLL_SECONDS = 0.02;

export class ExpiringSlots implements SlotPool {
  /** The oldest slot is first. */
  private readonly held = new Set<{ readonly expiresAt: number }>();

  constructor(
    private readonly count: number,
    private readonly lifetimeSeconds: number,
  ) {}

  tryAcquire(): Release | null {
    const now = Date.now();
    for (const slot of this.held) {
      if (slot.expiresAt > now) break;
      this.held.delete(slot);
    }
    if (this.held.size >= this.count) return null;
    const slot = { expiresAt: now + this.lifetimeSeconds * 1000 };
    this.held.add(slot);
    return () => void this.held.delete(slot);
  }

  async wait(seconds: number, _isRetry: boolean, signal: AbortSignal | undefined): Promise<Release | null> {
    const deadline = Date.now() + seconds * 1000;
    while (Date.now() < deadline && !signal?.aborted) {
      const release = this.tryAcquire();
      if (release !== null) return release;
      await sleep(POLL_SECONDS, signal);
    }
    return null;
  }
}
