/**
 * Applies the `groupLimit` setting: a token bucket for each channel group, with a burst of one second.
 *
 * A group that empties its bucket is refused for `PAUSE_MS`. The rest of its batch therefore fails together, and its
 * next batches can be refused as a whole, without a result for each message.
 */
import type { Config } from '../../config/schema.js';
import { type GroupLimits, overloaded, type PublishRefusal } from '../../core/message/publish-refusal.js';
import { recordDrop } from '../../core/monitoring/drop-reasons.js';
import type { Clock, Log, Meter } from '../../core/ports.js';
import { share } from '../../core/util/shared-value.js';
import { TokenBucket } from '../../core/util/token-bucket.js';
import { retainedText } from '../../runtime/retained.js';
import type { ChannelUsage } from '../monitoring/usage/channel-usage.js';

/** How long a group is refused. The pause is shorter than the burst, so a caller that retries late still gets its whole rate. */
export const PAUSE_MS = 500;
/** The time to retry is rounded up to a multiple of this, so that the items of a batch can share one refusal. */
const RETRY_STEP_MS = 50;
/** A bucket that was unused for this long is full, and can be forgotten. */
const GENERATION_MS = 1000;
export const MAX_GENERATION_GROUPS = 50_000;

export interface GroupLimitDeps {
  readonly clock: Pick<Clock, 'now'>;
  readonly log: Log;
  readonly meter: Pick<Meter, 'count'>;
  readonly usage: Pick<ChannelUsage, 'groupOf' | 'limited' | 'patterns'>;
}

interface Bucket {
  readonly group: string;
  readonly perSecond: number;
  readonly tokens: TokenBucket;
  pausedUntil: number;
  lastRefusal: PublishRefusal | null;
}

export class GroupLimit implements GroupLimits {
  private perSecond = 0;
  private overrides = new Map<string, number>();
  /**
   * The buckets by group. After `GENERATION_MS`, or when it is full, `current` replaces `previous`, which discards the
   * buckets that were unused meanwhile.
   */
  private current = new Map<string, Bucket>();
  private previous = new Map<string, Bucket>();
  private generationAt = 0;

  constructor(private readonly deps: GroupLimitDeps) {}

  /** Replaces the limits, and refills all buckets. */
  configure({ perSecond, overrides }: Config['groupLimit']): void {
    this.perSecond = perSecond;
    this.overrides = new Map(overrides.flatMap((one) => one.groups.map((group) => [group, one.perSecond] as const)));
    this.current.clear();
    this.previous.clear();
  }

  take(channel: string): PublishRefusal | null {
    const bucket = this.bucketOf(channel);
    if (bucket === null) return null;
    const now = this.deps.clock.now();
    if (now < bucket.pausedUntil) return this.refuse(bucket, now, 1);
    const waitSeconds = bucket.tokens.take(now);
    if (waitSeconds === 0) return null;
    bucket.pausedUntil = now + Math.max(PAUSE_MS, waitSeconds * 1000);
    // Create a new refusal object for each pause, because the timeline records only the first writes that share one
    // (metered-mesh.ts).
    bucket.lastRefusal = null;
    recordDrop(this.deps, 'group_limit', { group: bucket.group, perSecond: bucket.perSecond }, 0);
    return this.refuse(bucket, now, 1);
  }

  refuseAll(channels: readonly string[]): PublishRefusal | null {
    const bucket = channels.length === 0 ? null : this.bucketOf(channels[0]);
    if (bucket === null) return null;
    const now = this.deps.clock.now();
    const isRefused =
      now < bucket.pausedUntil && channels.every((channel) => this.deps.usage.groupOf(channel) === bucket.group);
    return isRefused ? this.refuse(bucket, now, channels.length) : null;
  }

  private refuse(bucket: Bucket, now: number, operations: number): PublishRefusal {
    const { group, perSecond, pausedUntil, lastRefusal } = bucket;
    this.deps.meter.count('drops_total', operations, 'group_limit');
    this.deps.usage.limited(group, operations);
    const steps = Math.max(1, Math.ceil(Math.round(pausedUntil - now) / RETRY_STEP_MS));
    const retryAfterSeconds = (steps * RETRY_STEP_MS) / 1000;
    if (lastRefusal?.limited?.retryAfterSeconds === retryAfterSeconds) return lastRefusal;
    const { reason, text } = overloaded(
      `the channel group ${group} has exceeded its limit of ${perSecond} operations per second on this node (groupLimit); retry later`,
    );
    const prefixes = this.deps.usage.patterns.prefixesOf(group);
    bucket.lastRefusal = { reason, text, limited: { group, prefixes, retryAfterSeconds } };
    share(bucket.lastRefusal);
    return bucket.lastRefusal;
  }

  /** Returns null if the channel has no limit. */
  private bucketOf(channel: string): Bucket | null {
    if (this.perSecond === 0 && this.overrides.size === 0) return null;
    const group = this.deps.usage.groupOf(channel);
    if (group === null) return null;
    const known = this.current.get(group);
    if (known !== undefined) return known;
    const perSecond = this.overrides.get(group) ?? this.perSecond;
    if (perSecond === 0) return null;
    const now = this.deps.clock.now();
    const bucket = this.previous.get(group) ?? {
      group: retainedText(group),
      perSecond,
      tokens: new TokenBucket(perSecond, perSecond, now),
      pausedUntil: 0,
      lastRefusal: null,
    };
    if (now - this.generationAt >= GENERATION_MS || this.current.size >= MAX_GENERATION_GROUPS) {
      this.previous = this.current;
      this.current = new Map();
      this.generationAt = now;
    }
    this.current.set(bucket.group, bucket);
    return bucket;
  }
}
