/** Decides whether this node has room for more durable messages, on its disk and within `historyBytes`. */

import type { CoreContext } from '../../context.js';
import type { Store } from './store.js';

/** A node hands its channels to the others when its disk has been nearly full for this long. */
const RETIRE_MS = 60_000;
/** It takes channels again after this long with free space. The delay limits how often the data moves. */
const RETURN_MS = 600_000;
/** A node that has reached `historyBytes` accepts publishes again below this share of it. */
const RESUME_SHARE = 0.95;

export class Capacity {
  isRetired = false;
  private isMemoryFull = false;
  private isDiskFull = false;
  private diskChangedAt = 0;

  constructor(
    private readonly context: CoreContext,
    private readonly store: Pick<Store, 'isNearlyFull'>,
  ) {}

  get isFull(): boolean {
    return this.isMemoryFull || this.isDiskFull;
  }

  /** Takes the memory that durable streams use. Returns true if `isFull` has changed. */
  measure(bytes: number): boolean {
    const { clock, log, tuning } = this.context;
    const wasFull = this.isFull;
    const isMemoryFull = bytes >= tuning.historyBytes * (this.isMemoryFull ? RESUME_SHARE : 1);
    if (isMemoryFull && !this.isMemoryFull)
      log.warn(
        'durable history has reached historyBytes, so durable publishes are refused; raise the limit or shorten the retention',
        { event: 'storage_full', bytes },
      );
    this.isMemoryFull = isMemoryFull;
    if (this.store.isNearlyFull !== this.isDiskFull) {
      this.isDiskFull = !this.isDiskFull;
      this.diskChangedAt = clock.now();
    }
    return this.isFull !== wasFull;
  }

  /** Returns true if `isRetired` has changed. */
  checkRetirement(): boolean {
    const lastedMs = this.context.clock.now() - this.diskChangedAt;
    if (this.isRetired === this.isDiskFull || lastedMs < (this.isDiskFull ? RETIRE_MS : RETURN_MS)) return false;
    this.isRetired = this.isDiskFull;
    if (this.isRetired)
      this.context.log.warn(
        'the disk is still nearly full; durable channels move to other nodes if at least two have room',
        { event: 'storage_full' },
      );
    return true;
  }
}
