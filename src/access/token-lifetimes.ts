/**
 * The latest expiry of the tokens that this node has seen for each user, session and token ID. Its size is limited, so a
 * result can be too late, but never too early.
 */
import { crc32 } from 'node:zlib';
import type { Target } from './revocation-target.js';

const SLOTS = 65_536;
const MAX_LONG_LIVED = 65_536;
const SWEEP_INTERVAL_MS = 60_000;
const FIELDS = ['user', 'sid', 'jti'] as const;

const hashOf = (field: keyof Target, id: string): number => crc32(`${field} ${id}`) >>> 1;

export class TokenLifetimes {
  /** IDs share these slots, which is harmless for tokens that expire before a revocation would. */
  private slots: Float64Array | null = null;
  /** The tokens that would extend a revocation have separate entries, so that they do not extend those of others. */
  private readonly longLived = new Map<number, number>();
  private nextSweep = 0;

  constructor(
    private readonly ttlMs: () => number,
    private readonly now: () => number,
  ) {}

  /** `expiresAt` is in Unix milliseconds, and Infinity for a token without an expiry. */
  record(token: Target, expiresAt: number): void {
    const isLongLived = expiresAt > this.now() + this.ttlMs();
    for (const field of FIELDS) {
      const id = token[field];
      if (!id) continue;
      const hash = hashOf(field, id);
      if (isLongLived && (this.longLived.has(hash) || this.hasRoom())) {
        this.longLived.set(hash, Math.max(this.longLived.get(hash) ?? 0, expiresAt));
      } else {
        this.slots ??= new Float64Array(SLOTS);
        this.slots[hash % SLOTS] = Math.max(this.slots[hash % SLOTS], expiresAt);
      }
    }
  }

  /** Returns the latest expiry for the target's user or, if it names none, for its session or token. Returns 0 if there is none. */
  latestOf(target: Target): number {
    const field = FIELDS.find((name) => target[name]) ?? 'user';
    const hash = hashOf(field, target[field]!);
    return Math.max(this.longLived.get(hash) ?? 0, this.slots?.[hash % SLOTS] ?? 0);
  }

  private hasRoom(): boolean {
    const now = this.now();
    if (this.longLived.size >= MAX_LONG_LIVED && now >= this.nextSweep) {
      this.nextSweep = now + SWEEP_INTERVAL_MS;
      for (const [hash, expiresAt] of this.longLived) if (expiresAt <= now) this.longLived.delete(hash);
    }
    return this.longLived.size < MAX_LONG_LIVED;
  }
}
