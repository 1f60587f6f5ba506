/**
 * The latest expiry of the tokens that this node has seen for each user. Users share the slots of a fixed table, so its size is
 * constant and a result can be too late, but never too early.
 */
import { crc32 } from 'node:zlib';

const SLOTS = 65_536;

export class TokenLifetimes {
  private slots: Float64Array | null = null;
  private latest = 0;

  /** `expiresAt` is in Unix milliseconds, and Infinity for a token without an expiry. */
  record(user: string, expiresAt: number): void {
    this.slots ??= new Float64Array(SLOTS);
    const slot = crc32(user) % SLOTS;
    this.slots[slot] = Math.max(this.slots[slot], expiresAt);
    this.latest = Math.max(this.latest, expiresAt);
  }

  /** Returns 0 if no token was seen. Without a user, it returns the latest expiry of all tokens. */
  latestOf(user: string): number {
    return user === '' ? this.latest : (this.slots?.[crc32(user) % SLOTS] ?? 0);
  }
}
