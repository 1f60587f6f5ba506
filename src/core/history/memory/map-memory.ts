/** Counts the memory of the maps that this node holds, as leader or replica. Maps are limited instead of evicted. */
import type { Tuning } from '../../mesh-options.js';
import { MAX_COMPRESSED } from '../log/entry-log.js';
import { UNLIMITED_RULE } from '../log/policy.js';
import type { Stream } from '../log/stream.js';

/** The approximate heap memory of a map apart from its entries and its index. */
const MAP_HEAP_BYTES = 500;

export class MapMemory {
  bytes = 0;
  /** The size of each map that has entries. */
  private readonly sizes = new Map<string, number>();

  constructor(private readonly limits: Pick<Tuning, 'historyBytes' | 'subscriptionBytes'>) {}

  /** The fraction of the memory limit in use. The limit is 50% of `historyBytes` or 25% of `subscriptionBytes`. */
  get share(): number {
    const { historyBytes, subscriptionBytes } = this.limits;
    return Math.max((2 * this.bytes) / historyBytes, (4 * MAP_HEAP_BYTES * this.sizes.size) / subscriptionBytes);
  }

  has(name: string): boolean {
    return this.sizes.has(name);
  }
  names(): string[] {
    return [...this.sizes.keys()];
  }

  /**
   * Must be called after the entries of a stream have changed. In memory, only maps have the unlimited TTL. Measuring a log
   * visits all its blocks, so pass its `growth` in bytes if that is known.
   */
  update({ name, ttlMs, log }: Stream, growth?: number): void {
    if (ttlMs !== UNLIMITED_RULE.ttlMs || log.length === 0) return this.forget(name);
    const before = this.sizes.get(name) ?? 0;
    // A smaller log may have been compressed or expanded since it was measured.
    const isCurrent = growth !== undefined && before > MAP_HEAP_BYTES + MAX_COMPRESSED;
    const size = isCurrent ? before + growth : MAP_HEAP_BYTES + log.size;
    this.bytes += size - before;
    this.sizes.set(name, size);
  }

  forget(name: string): void {
    if (this.sizes.size === 0) return;
    this.bytes -= this.sizes.get(name) ?? 0;
    this.sizes.delete(name);
  }
}
