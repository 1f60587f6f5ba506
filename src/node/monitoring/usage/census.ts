/**
 * Sums the subscriptions and the stored bytes of each channel group by visiting all channels periodically. Keeping these sums
 * current would slow every subscribe and write, and a reload of the groups would need the same visit.
 */
import { isPatternName, patternOf } from '../../../core/channels/pattern.js';
import type { Mesh } from '../../../core/mesh/mesh.js';
import type { Cancel, Clock } from '../../../core/ports.js';
import { forEachBatched } from '../../../runtime/for-each-batched.js';
import { retainedText } from '../../../runtime/retained.js';
import { type ChannelUsage, PERIOD_MS } from './channel-usage.js';
import type { Level } from './group-series.js';

/** The pause after a visit is at least this many times its duration. */
const PAUSE_FACTOR = 50;
const STORE_PAGE = 250;
export const MAX_SUMS = 20_000;

/** The sums of one visit. With over MAX_SUMS groups, the smaller ones are merged into `others`. */
export class GroupSums {
  byName = new Map<string, number>();
  ungrouped = 0;
  others = 0;

  add(group: string | null, amount: number): void {
    if (group === null) {
      this.ungrouped += amount;
      return;
    }
    if (amount === 0) return;
    const sum = this.byName.get(group);
    if (sum === undefined && this.byName.size >= MAX_SUMS) this.mergeSmallerHalf();
    this.byName.set(sum === undefined ? retainedText(group) : group, (sum ?? 0) + amount);
  }

  private mergeSmallerHalf(): void {
    const sorted = [...this.byName].sort(([, a], [, b]) => b - a);
    for (const [, sum] of sorted.splice(MAX_SUMS / 2)) this.others += sum;
    this.byName = new Map(sorted);
  }
}

type Source = Pick<Mesh, 'subscriptions' | 'storage'>;
/** Calls `add` for each channel of this node, and then `done`. */
type Visit = (mesh: Source, add: (channel: string, amount: number) => void, done: () => void) => void;

const VISITS: Readonly<Record<Level, Visit>> = {
  subscriptions(mesh, add, done) {
    const visit = ([name, subscribers]: readonly [string, number]): void =>
      add(isPatternName(name) ? patternOf(name)!.prefix : name, subscribers);
    forEachBatched(mesh.subscriptions.subscriberCounts(), visit, done);
  },
  storedBytes(mesh, add, done) {
    const readAfter = (name: string): void =>
      mesh.storage.listChannels(name, STORE_PAGE, (page) => {
        for (const { channel, bytes } of page) add(channel, bytes);
        if (page.length < STORE_PAGE) done();
        else readAfter(page.at(-1)!.channel);
      });
    readAfter('');
  },
};

/** Reports one level to `usage` while groups are configured, until the returned function is called. */
export function startCensus(level: Level, mesh: Source, usage: ChannelUsage, clock: Clock): Cancel {
  let isStopped = false;
  let cancel = clock.after(PERIOD_MS, count);
  function count(): void {
    const startedAt = clock.now();
    const { patterns } = usage;
    const sums = new GroupSums();
    const done = (): void => {
      if (isStopped) return;
      // Discard the sums if a reload has changed the patterns during the visit, because they then mix old and new
      // groups.
      if (usage.patterns === patterns) usage.setLevel(level, sums);
      cancel = clock.after(Math.max(PERIOD_MS, (clock.now() - startedAt) * PAUSE_FACTOR), count);
    };
    if (usage.isEnabled) VISITS[level](mesh, (channel, amount) => sums.add(usage.groupOf(channel), amount), done);
    else done();
  }
  return () => {
    isStopped = true;
    cancel();
  };
}
