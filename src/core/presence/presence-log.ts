/**
 * Writes one channel's presence log on its leader. The log alone determines the member list. It starts with the
 * first change or with a snapshot, and periodic snapshots allow older entries to be trimmed.
 */

import { epochIndexAt, MAX_EPOCHS } from '../history/log/position.js';
import type { InternalLogs, LedChannelLog } from '../history/memory/internal-logs.js';
import { FOREVER } from '../history/memory/log-store.js';
import {
  type PresenceChangeEntry,
  type PresenceMember,
  readEntry,
  writeChange,
  writeCorrection,
  writeSnapshot,
} from './entry-codec.js';
import { MemberSet } from './member-set.js';

/** A snapshot is written after this many entries plus two per member. */
const SNAPSHOT_INTERVAL = 16;
/** The minimum number of entries retained for subscribers that recover from a position. */
const MIN_ENTRIES = 16;
/** The TTL of the entries once the channel has no members. */
const EMPTY_TTL_MS = 300_000;
/** The approximate maximum size of one snapshot entry. */
const ENTRY_BYTES = 262_144;
/**
 * A snapshot is rewritten after this many leadership transfers. The margin below `MAX_EPOCHS` allows for further
 * transfers while it is being written.
 */
const OLD_EPOCHS = MAX_EPOCHS / 2;
/** The maximum number of entries retained for hooks that are lagging. Older notifications are dropped. */
const MAX_UNNOTIFIED = 10_000;

/** Returns the TTL of a log with this many members. The log is the only record of them, so it is kept while it has any. */
export const ttlFor = (clients: number): number => (clients > 0 ? FOREVER : EMPTY_TTL_MS);

export class PresenceLog {
  memberSet = new MemberSet();
  /** The first offset needed to rebuild the member list. It advances only to committed snapshots. */
  private floor: number;
  /** The last offset of the latest snapshot. */
  private snapshotEnd: number;
  /** The offsets of a snapshot that is not yet committed. */
  private pendingSnapshot: { readonly from: number; readonly to: number } | null = null;

  constructor(
    readonly channel: string,
    readonly led: LedChannelLog,
    private readonly logs: Pick<InternalLogs, 'write'>,
  ) {
    const { channelLog } = led;
    this.floor = channelLog.firstOffset;
    this.snapshotEnd = channelLog.firstOffset - 1;
    this.rebuild();
  }

  /** Rebuilds the member list from the log. Incomplete snapshots are ignored. */
  private rebuild(): void {
    const { channelLog } = this.led;
    let snapshot: MemberSet | null = null;
    let from = 0;
    for (const { offset, data } of channelLog.log.from(channelLog.firstOffset)) {
      const entry = readEntry(data);
      if (entry === null) continue;
      if ('event' in entry) {
        snapshot = null;
        if (entry.event === 'leave') this.memberSet.remove(entry.client);
        else this.memberSet.put({ client: entry.client, user: entry.user, info: entry.info });
        continue;
      }
      if (snapshot === null) {
        snapshot = new MemberSet();
        from = offset;
      }
      for (const member of entry.members) snapshot.put(member);
      if (entry.more) continue;
      this.memberSet = snapshot;
      this.floor = from;
      this.snapshotEnd = offset;
      snapshot = null;
    }
  }

  /**
   * Applies and appends a change. Returns false if the replicas are too far behind, in which case this object must be
   * discarded.
   */
  write(event: PresenceChangeEntry['event'], member: PresenceMember): boolean {
    const { memberSet } = this;
    if (event === 'leave') memberSet.remove(member.client);
    else memberSet.put(member);
    const { clients, users } = memberSet;
    return this.append(writeChange({ event, ...member, clients, users })) && this.snapshotIfDue();
  }

  /** Writes an event for hooks without changing the member list. Returns false if the replicas are too far behind. */
  correct(event: PresenceChangeEntry['event'], { client, user, info }: PresenceMember): boolean {
    const { clients, users } = this.memberSet;
    return this.append(writeCorrection({ event, client, user, info, clients, users })) && this.snapshotIfDue();
  }

  /**
   * Calls `done(true)` when all replicas have the entries written so far, or `done(false)` if this node stops leading
   * first.
   */
  whenReplicated(done: (replicated: boolean) => void): void {
    const last = this.led.leaderState.uncommitted.last();
    if (last === undefined) done(true);
    else last.join(({ outcome }) => done(outcome !== 'refused'), false);
  }

  private snapshotIfDue(): boolean {
    return (
      this.led.channelLog.lastOffset - this.snapshotEnd < SNAPSHOT_INTERVAL + 2 * this.memberSet.clients ||
      this.appendSnapshot()
    );
  }

  private append(data: Uint8Array): boolean {
    const { channelLog } = this.led;
    const next = channelLog.lastOffset + 1;
    const notifyFrom = channelLog.notifyOffset === 0 ? next : Math.max(channelLog.notifyOffset, next - MAX_UNNOTIFIED);
    // The notifier also reads the entry before `notifyFrom`.
    const size = Math.max(MIN_ENTRIES, next + 1 - Math.min(this.floor, Math.max(1, notifyFrom - 1)));
    return this.logs.write(this.led, data, { size, ttlMs: ttlFor(this.memberSet.clients) });
  }

  /** Writes a snapshot of all members. */
  private appendSnapshot(): boolean {
    const { memberSet, led } = this;
    const { clients, users } = memberSet;
    const chunks = splitMembers(memberSet.all());
    const from = led.channelLog.lastOffset + 1;
    this.snapshotEnd = from - 1 + chunks.length;
    this.pendingSnapshot = { from, to: this.snapshotEnd };
    return chunks.every((members, i) =>
      this.append(writeSnapshot({ members, more: i + 1 < chunks.length, clients, users })),
    );
  }

  /**
   * Writes a new snapshot if the current one is in an old epoch. Its entries would be lost once that epoch is removed
   * from the epoch history.
   */
  refreshSnapshot(): void {
    const { epochHistory } = this.led.channelLog;
    if (this.memberSet.clients > 0 && epochIndexAt(epochHistory, this.floor) < epochHistory.length - OLD_EPOCHS)
      this.appendSnapshot();
  }

  /** Called when an entry is committed. */
  committed(offset: number): void {
    if (this.pendingSnapshot?.to !== offset) return;
    this.floor = this.pendingSnapshot.from;
    this.pendingSnapshot = null;
  }
}

function splitMembers(members: Iterable<PresenceMember>): PresenceMember[][] {
  const chunks: PresenceMember[][] = [[]];
  let bytes = 0;
  for (const member of members) {
    if (bytes > ENTRY_BYTES) {
      chunks.push([]);
      bytes = 0;
    }
    chunks.at(-1)!.push(member);
    bytes += 40 + member.user.length + member.info.length;
  }
  return chunks;
}
