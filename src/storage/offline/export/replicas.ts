/** Lists the replicas of channels across several stores, and decides which replica of each channel is the current one. */
import { mergeLogs, realDiskId } from '../../../core/history/durable/model/roster.js';
import type { Head } from '../../../core/history/durable/model/store.js';
import { Survivors } from '../../../core/history/durable/model/survivors.js';
import { compareNames } from '../../../core/util/compare-names.js';
import { completeHead } from '../../records/epochs.js';
import { decodeHead, type HeadRecord, retainedEntries } from '../../records/head-record.js';
import { channelOf, headKey, LAST_KEY } from '../../records/keys.js';
import { Scan, type StoredRecord } from '../../records/records.js';
import type { SourceStore } from './source-stores.js';

export interface Replica extends HeadRecord {
  readonly store: SourceStore;
}

export interface StoredReplicas {
  readonly channel: string;
  /** The current replica comes first. */
  readonly replicas: readonly Replica[];
}

/** Yields each selected channel that begins with the prefix once, in the order of the names. */
export async function* replicasIn(
  stores: readonly SourceStore[],
  prefix: string,
  isSelected: (channel: string) => boolean,
): AsyncIterable<StoredReplicas> {
  const cursors = stores.map((store) => new HeadCursor(store, prefix));
  await Promise.all(cursors.map((cursor) => cursor.advance()));
  for (;;) {
    const [channel] = cursors.flatMap((cursor) => cursor.channel ?? []).sort(compareNames);
    if (channel === undefined) return;
    const holders = cursors.filter((cursor) => cursor.channel === channel);
    if (isSelected(channel)) {
      const ranked = holders.map((cursor) => cursor.rankedReplica()).sort((a, b) => compare(b, a));
      // A node that was away can still have a channel that its successors have deleted.
      const isDeleted = cursors.some((cursor) => cursor.settledTermOf(channel) > ranked[0].term);
      if (!isDeleted) yield { channel, replicas: ranked.map(({ replica }) => replica) };
    }
    for (const cursor of holders) await cursor.advance();
  }
}

interface RankedReplica {
  readonly replica: Replica;
  /** Rule D4: a replica under the settled roster counts as written in its term. */
  readonly term: number;
}

const lastEpochOf = ({ epochHistory }: Head): string => epochHistory.at(-1)!.epoch;

/** Orders replicas as a takeover does (takeover-plan.ts), and then by the number of entries that they hold. */
function compare(a: RankedReplica, b: RankedReplica): number {
  const [first, second] = [a.replica.head, b.replica.head];
  return (
    a.term - b.term ||
    first.term - second.term ||
    compareNames(lastEpochOf(first), lastEpochOf(second)) ||
    first.lastOffset - second.lastOffset ||
    first.revision - second.revision ||
    first.firstOffset - second.firstOffset ||
    retainedEntries(first) - retainedEntries(second)
  );
}

/** Steps through the heads of one store. Closing the database also closes its scan. */
class HeadCursor {
  /** Null after the last channel. */
  channel: string | null = null;
  /** The unread rest of the last page in reverse order, ending with the current head. */
  private records: StoredRecord[] = [];
  private readonly scan: Scan;
  private readonly survivors: Survivors | null;

  constructor(
    private readonly store: SourceStore,
    prefix: string,
  ) {
    const { database, node } = store;
    this.scan = new Scan(database, { gte: headKey(prefix), lt: Buffer.concat([headKey(prefix), LAST_KEY]) });
    this.survivors = node?.rosters && !node.isRestored ? new Survivors(node.rosters, [node]) : null;
  }

  async advance(): Promise<void> {
    this.records.pop();
    if (this.records.length === 0) this.records = (await this.scan.next()).reverse();
    const record = this.records.at(-1);
    this.channel = record === undefined ? null : channelOf(record[0]);
    if (record === undefined) await this.scan.close();
  }

  /** Returns the term in which the store is known to have had all of the channel, or 0. */
  settledTermOf(channel: string): number {
    return this.survivors?.settledTermOf(channel, this.store.node!.diskId) ?? 0;
  }

  rankedReplica(): RankedReplica {
    const { store } = this;
    const [key, value] = this.records.at(-1)!;
    const [channel, record] = [channelOf(key), decodeHead(value)];
    const head = completeHead(store.database, channel, record);
    return { replica: { ...record, head, store }, term: Math.max(head.term, this.settledTermOf(channel)) };
  }
}

/** Returns true unless the cluster had placed some channels only on nodes whose stores are absent. */
export function holdAllChannels(stores: readonly SourceStore[]): boolean {
  const nodes = stores.flatMap(({ node }) => (node?.rosters ? [node] : []));
  const log = nodes.length === 0 ? null : mergeLogs(nodes.map(({ rosters }) => rosters!));
  if (!log?.settled) return true;
  // A node that has shut down is listed as away in its own last roster.
  const members = log.settled.members.map((member) => ({ ...member, diskId: realDiskId(member) }));
  return new Survivors({ ...log, settled: { ...log.settled, members }, unsettled: [] }, nodes).isComplete;
}
