/**
 * Limits the number of keys in one call to the thread pool. Without the LevelDB patch, a write may have to wait for such a
 * call (files/flush-guard.ts), so a call must be short even if each of its records comes from a slow disk.
 */
import type { Database } from '../files/database.js';
import { type FoundRecords, fetchRecords } from '../records/records.js';

const MIN_KEYS = 16;
const MAX_KEYS = 256;
const TARGET_MS = 200;
/** After a pause of this length, the speed of the last call says nothing about the next one. */
const IDLE_MS = 1000;

export class LookupLimit {
  private maxKeys = MIN_KEYS;
  private lastEndedAt = 0;

  constructor(
    private readonly database: Database,
    private readonly now = (): number => performance.now(),
  ) {}

  /** The number of keys for the next call. */
  get keys(): number {
    if (this.database.guard === null) return Number.POSITIVE_INFINITY;
    return this.now() - this.lastEndedAt > IDLE_MS ? MIN_KEYS : this.maxKeys;
  }

  /** Makes a call, and adapts the limit to its speed. The limit at most doubles. */
  async fetch(keys: Buffer[]): Promise<FoundRecords> {
    const [limit, startedAt] = [this.keys, this.now()];
    const values = await fetchRecords(this.database, keys);
    this.lastEndedAt = this.now();
    const ms = this.lastEndedAt - startedAt;
    const next = ms > TARGET_MS ? Math.floor((keys.length * TARGET_MS) / ms) : Math.max(limit, 2 * keys.length);
    this.maxKeys = Math.max(MIN_KEYS, Math.min(next, 2 * limit, MAX_KEYS));
    return values;
  }
}
