/**
 * Decides which channel, channel group or user has caused a refusal, and remembers that briefly. The work of a cause is refused
 * after a shorter wait, and the log names it, so a request that only waited behind a flood must not count as one.
 */
import type { Clock } from '../core/ports.js';
import { LinkedMap } from '../core/util/linked-map.js';
import { BUSY_OPERATIONS } from './channel-window.js';
import type { Source } from './fair-queue.js';

/** A cause is remembered for this long after its last refusal. */
export const OVERLOAD_MS = 2000;
const MAX_CAUSES = 1024;
/** Finding the heavy groups visits the whole backlog, so the result is reused for this long. */
const RANKING_MS = 100;
/** A heavy group has at least this share of the heaviest group's operations. */
const HEAVY_SHARE = 1 / 4;

type Group = Source['group'];

// Group names contain no space, so the keys of different causes differ.
const userKey = ({ user }: Source): string => `user ${String(user)}`;
const groupKey = ({ user, group }: Source): string => `group ${group} ${String(user)}`;
const channelKey = (source: Source): string =>
  source.channel === undefined ? `bulk ${groupKey(source)}` : `channel ${source.channel}`;

/** Callers must set the `group` of each `Source`, because this class does not derive it from the channel. */
export class OverloadCauses {
  private readonly refusedAt = new LinkedMap<string, number>(MAX_CAUSES);
  private heavyGroups: ReadonlySet<Group> = new Set();
  private rankedAt = Number.NEGATIVE_INFINITY;

  /** `backlog` yields the unfinished and waiting operations, and may yield a group several times. */
  constructor(
    private readonly clock: Pick<Clock, 'now'>,
    private readonly backlog: () => Iterable<readonly [Group, operations: number]>,
  ) {}

  /** Returns true if the channel, the group or the user has recently caused a refusal. */
  has(source: Source): boolean {
    const since = this.clock.now() - OVERLOAD_MS;
    const isRecent = (key: string): boolean => (this.refusedAt.get(key) ?? since) > since;
    return isRecent(channelKey(source)) || isRecent(groupKey(source)) || isRecent(userKey(source));
  }

  /** Records a refusal, and returns its cause. */
  record(source: Source, isChannelBusy: boolean): Source {
    const now = this.clock.now();
    if (now - this.rankedAt >= RANKING_MS) {
      this.heavyGroups = heavyGroupsOf(this.backlog());
      this.rankedAt = now;
    }
    const isHeavy = this.heavyGroups.has(source.group);
    const [heaviest] = this.heavyGroups;
    if (!isHeavy && this.heavyGroups.size > 0) return { group: heaviest };
    const key = isChannelBusy ? channelKey(source) : isHeavy ? groupKey(source) : userKey(source);
    this.refusedAt.set(key, now);
    return {
      user: source.user,
      group: isHeavy ? source.group : undefined,
      channel: isChannelBusy ? source.channel : undefined,
    };
  }
}

/** Returns the groups with large backlogs, heaviest first, or none if most of the backlog belongs to the other groups. */
function heavyGroupsOf(backlog: Iterable<readonly [Group, number]>): Set<Group> {
  const sums = new Map<Group, number>();
  let total = 0;
  let highest = 0;
  for (const [group, operations] of backlog) {
    const sum = (sums.get(group) ?? 0) + operations;
    sums.set(group, sum);
    total += operations;
    highest = Math.max(highest, sum);
  }
  const minimum = Math.max(BUSY_OPERATIONS, highest * HEAVY_SHARE);
  const heavy = [...sums].filter(([, sum]) => sum >= minimum).sort(([, a], [, b]) => b - a);
  const heavyTotal = heavy.reduce((all, [, sum]) => all + sum, 0);
  return new Set(heavyTotal >= total / 2 ? heavy.map(([group]) => group) : []);
}
