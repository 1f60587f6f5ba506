/** Decides whether this node's disk is too full or too slow to hold replicas. */

import type { CoreContext } from '../../../context.js';
import { openRosters } from '../model/roster.js';
import type { Store } from '../model/store.js';
import type { DiskIdentity } from './disk-identity.js';
import type { SyncObserver } from './journal.js';

/** A node hands its channels to the others when its disk has been nearly full for this long. */
const RETIRE_MS = 60_000;
/** It takes channels again after this long with free space. The delay limits how often the data moves. */
const RETURN_MS = 600_000;
/** A sync is timed in this many steps per `slowSyncMs`, so that a pause of the process does not count. */
const STEPS = 8;
/** A disk is also slow if this many consecutive syncs take half of `slowSyncMs`, because a publish may need two. */
const SLOW_STREAK = 3;
/** The wait for a slow disk doubles each time that it becomes slow again, up to this factor. */
const MAX_BACKOFF = 16;

export class DiskHealth implements SyncObserver {
  isFull = false;
  isSlow = false;
  /** True while the disk has been nearly full since the node started without replicas. */
  private startedFull = false;
  private fullChangedAt: number;
  /** The steps for which the current sync has been pending, or null if there is none. */
  private pendingSteps: number | null = null;
  private isTiming = false;
  private streak = 0;
  private lastSlowAt = Number.NEGATIVE_INFINITY;
  private backoff = 1;
  private syncStartedAt = 0;
  private slowestSyncMs: number | null = null;

  constructor(
    private readonly context: CoreContext,
    private readonly store: Pick<Store, 'isNearlyFull'>,
    private readonly identity: DiskIdentity,
    /** Called when `isFull` has changed, and when `isRetired` or `isSlow` has. */
    private readonly changed: (what: 'full' | 'retired' | 'slow') => void,
  ) {
    this.fullChangedAt = context.clock.now();
  }

  get isRetired(): boolean {
    return this.identity.record.isRetired || this.startedFull;
  }

  /** A nearly full disk that holds no replicas must not receive any, so it does not wait for `RETIRE_MS`. */
  start(): void {
    const { diskId, rosters } = this.identity.record;
    const isMember = openRosters(rosters).some(({ members }) => members.some((disk) => disk.diskId === diskId));
    this.isFull = this.store.isNearlyFull;
    this.startedFull = this.isFull && !isMember;
  }

  measure(): void {
    if (this.store.isNearlyFull === this.isFull) return;
    this.isFull = !this.isFull;
    this.fullChangedAt = this.context.clock.now();
    const { isRetired } = this;
    this.startedFull = false;
    if (this.isFull && this.isFirstCopy() && !isRetired) return this.setRetired(true);
    this.changed(isRetired === this.isRetired ? 'full' : 'retired');
  }

  /** Returns true while the disk receives its share. If that does not fit, waiting would only refuse publishes. */
  private isFirstCopy(): boolean {
    const { diskId, rosters } = this.identity.record;
    return rosters?.settled?.members.every((disk) => disk.diskId !== diskId) ?? false;
  }

  /** Runs about once per second. */
  tick(): void {
    this.measure();
    this.checkRetirement();
    if (!this.isSlow || this.pendingSteps !== null) return;
    const { clock, log, tuning } = this.context;
    // A node that is left out of the roster writes nothing, so it tests its disk with the node record.
    if (clock.now() - this.lastSlowAt < this.backoff * tuning.slowDiskWaitMs) return this.identity.save();
    this.isSlow = false;
    log.info('this node is no longer slow, so it stores durable channels again');
    this.changed('slow');
  }

  private checkRetirement(): void {
    const lastedMs = this.context.clock.now() - this.fullChangedAt;
    if (this.isRetired === this.isFull || lastedMs < (this.isFull ? RETIRE_MS : RETURN_MS)) return;
    this.setRetired(this.isFull);
  }

  private setRetired(isRetired: boolean): void {
    this.identity.save({ isRetired });
    if (isRetired)
      this.context.log.warn(
        'the disk is too full for its durable channels, so they move to other nodes if at least two have room; free some space or enlarge the disk',
        { event: 'storage_full' },
      );
    this.changed('retired');
  }

  syncStarted(): void {
    this.pendingSteps = 0;
    this.syncStartedAt = this.context.clock.now();
    if (!this.isTiming) this.timeStep();
  }

  syncEnded(): void {
    const isLong = this.pendingSteps! >= STEPS / 2;
    this.pendingSteps = null;
    this.slowestSyncMs = Math.max(this.slowestSyncMs ?? 0, this.context.clock.now() - this.syncStartedAt);
    this.streak = isLong ? this.streak + 1 : 0;
    if (this.streak >= SLOW_STREAK || (isLong && this.isSlow)) this.markSlow();
  }

  /** Returns the duration of the slowest sync that has ended since the last call, or null if none has. */
  takeSlowestSync(): number | null {
    const { slowestSyncMs } = this;
    this.slowestSyncMs = null;
    return slowestSyncMs;
  }

  private timeStep(): void {
    this.isTiming = true;
    this.context.clock.after(this.context.tuning.slowSyncMs / STEPS, () => {
      this.isTiming = false;
      if (this.pendingSteps === null) return;
      if (++this.pendingSteps >= STEPS) this.markSlow();
      else this.timeStep();
    });
  }

  /** Asks the coordinator to leave this node out, or extends that time. */
  markSlow(cause = 'the disk syncs too slowly for durable publishes'): void {
    const { clock, log, tuning } = this.context;
    const isRelapse = clock.now() - this.lastSlowAt < 2 * MAX_BACKOFF * tuning.slowDiskWaitMs;
    this.lastSlowAt = clock.now();
    if (this.isSlow) return;
    this.isSlow = true;
    this.backoff = isRelapse ? Math.min(MAX_BACKOFF, 2 * this.backoff) : 1;
    log.warn(`${cause}; the other nodes continue without it if they can`, {
      event: 'storage_slow',
    });
    this.changed('slow');
  }
}
