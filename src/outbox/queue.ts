/**
 * Holds the rows that the relay has read, and decides which of them may be sent. It does no I/O.
 *
 * The order relies on one invariant: a row is in the queue only if every earlier row that it must wait for is in the queue or has
 * finished. A row that must be retried leaves the queue together with the rows that wait for it. They are read again later, so they
 * use no memory in the meantime, and an operator can correct or delete them.
 */
import { LinkedMap } from '../core/util/linked-map.js';
import { backoffMs } from './backoff.js';
import type { Call, Outcome, Row } from './format.js';

/** No more rows are read while the queue has this many rows, bytes or different channels. */
const MAX_ROWS = 3000;
const MAX_BYTES = 16 * 1024 * 1024;
const MAX_CHANNELS = 50_000;
/** The fraction of those rows and bytes that one channel may use, so that its backlog leaves room for the other channels. */
const CHANNEL_SHARE = 1 / 8;
/** Reads skip a channel that uses more than this fraction. */
const REFILL_SHARE = CHANNEL_SHARE / 2;
/** Maximum number of channels that a read skips, and of rows that wait for a retry. */
const MAX_SKIPPED = 20_000;
/** A retry that is overdue by this time is forgotten, because its row has probably been deleted. */
const FORGET_MS = 60_000;

export interface Entry {
  readonly row: Row;
  readonly call: Call;
  /** Number of earlier attempts that have failed. */
  readonly failures: number;
  /** Number of barriers that were added before this entry. */
  readonly barriers: number;
  isSent: boolean;
  /** Number of its channels that have an earlier entry. */
  blockedChannels: number;
}

interface Channel {
  readonly entries: Entry[];
  /** The fraction of the queue's capacity that these entries use. */
  share: number;
  /** Copied from the channel's last outcome. It is reset when the channel has no entries, because history rules can change. */
  allowsOrderedBatch: boolean;
  /**
   * True if the table probably has more rows for this channel, because the queue stopped accepting them at `CHANNEL_SHARE`. It is
   * reset when the channel sets `isRefillDue`, so that one backlog causes only one early read.
   */
  hasBacklog: boolean;
}

export interface Finished extends Pick<Entry, 'row' | 'call' | 'failures'> {
  readonly outcome: Outcome;
}

/** The rows that a read must leave in the table. */
export interface Exclusions {
  readonly ids: string[];
  readonly channels: Set<string>;
  /** The ID of a barrier that excludes all later rows. */
  barrier: bigint | null;
}

interface Retry extends Pick<Call, 'channels' | 'isBarrier'> {
  readonly failures: number;
  readonly dueAt: number;
}

const shareOf = ({ bytes }: Row): number => Math.max(1 / MAX_ROWS, bytes / MAX_BYTES);

export class RowQueue {
  /** By row ID, in the order in which the rows were read. */
  private readonly entries = new Map<string, Entry>();
  private readonly channels = new Map<string, Channel>();
  /** The outcomes that have not been written to the table, by row ID. */
  private readonly unsaved = new Map<string, Finished>();
  private readonly retries = new LinkedMap<string, Retry>(MAX_SKIPPED);
  private barriers = 0;
  /** Number of rows that have ever been added. */
  added = 0;
  /** True if a channel with a backlog is about to run out of rows. Reading now overlaps with its last batches. */
  isRefillDue = false;

  get isEmpty(): boolean {
    return this.entries.size === 0 && this.unsaved.size === 0;
  }

  /** True if the outcomes should be saved now, because no other rows remain or because they take the room of new rows. */
  get isSaveDue(): boolean {
    return this.entries.size === 0 || this.unsaved.size >= MAX_ROWS / 3;
  }

  get hasRoom(): boolean {
    let used = 0;
    for (const { row } of this.entries.values()) used += shareOf(row);
    for (const { row } of this.unsaved.values()) used += shareOf(row);
    return used < 1 && this.channels.size < MAX_CHANNELS;
  }

  /** Starts a series of reads. `saved` must not be called until the series has ended. */
  exclusions(now: number): Exclusions {
    this.isRefillDue = false;
    const ids = [...this.entries.keys(), ...this.unsaved.keys()];
    const excluded: Exclusions = { ids, channels: new Set(), barrier: null };
    for (const [id, retry] of this.retries) {
      if (now < retry.dueAt || this.entries.has(id)) exclude(excluded, id, retry);
      else if (now > retry.dueAt + FORGET_MS) this.retries.delete(id);
    }
    for (const [channel, { share }] of this.channels) if (share > REFILL_SHARE) excluded.channels.add(channel);
    return excluded;
  }

  /**
   * Adds the result of one read, which is in ID order, and extends `excluded` for the next read. Returns false if another read with
   * these exclusions would add nothing.
   */
  add(rows: readonly Row[], parse: (row: Row) => Call, excluded: Exclusions): boolean {
    const isBlocked = (channel: string): boolean =>
      excluded.channels.has(channel) || (this.channels.get(channel)?.share ?? 0) > CHANNEL_SHARE;
    for (const row of rows) {
      // One read of broadcasts can have many times this number of channels.
      if (this.channels.size >= MAX_CHANNELS) break;
      if (excluded.barrier !== null && BigInt(row.id) > excluded.barrier) return false;
      if (Math.max(excluded.channels.size, excluded.ids.length) > MAX_SKIPPED) return false;
      const call = parse(row);
      if (call.channels.some(isBlocked)) {
        exclude(excluded, row.id, call);
        continue;
      }
      const failures = this.retries.get(row.id)?.failures ?? 0;
      this.append(row, call, failures);
      // A retry often fails again, so the rows behind it stay in the table.
      if (failures > 0) exclude(excluded, row.id, call);
      else excluded.ids.push(row.id);
    }
    return rows.length > 0;
  }

  /** Returns the unsent rows that wait for no other row. No two of them share a channel. */
  ready(): Entry[] {
    const ready: Entry[] = [];
    let hasFirstAttempts = false;
    for (const entry of this.entries.values()) {
      const { isBarrier } = entry.call;
      // A barrier does not wait for retries, so a failing channel cannot postpone a revocation.
      const mustWait = (isBarrier && hasFirstAttempts) || entry.blockedChannels > 0;
      if (!entry.isSent && !mustWait) ready.push(entry);
      if (isBarrier) break;
      hasFirstAttempts ||= entry.failures === 0;
    }
    return ready;
  }

  /** Returns up to `limit` rows that may follow a ready row in an ordered batch, because they wait only for it and each other. */
  successors({ call, barriers }: Entry, limit: number): Entry[] {
    const channel = this.onlyChannel(call);
    if (!channel?.allowsOrderedBatch) return [];
    const next = channel.entries.slice(1, 1 + limit);
    const end = next.findIndex(
      (entry) =>
        entry.barriers !== barriers || entry.failures > 0 || entry.call.isBarrier || entry.call.channels.length > 1,
    );
    return end < 0 ? next : next.slice(0, end);
  }

  /**
   * Records an outcome, and returns true if later rows wait until it is saved. After a crash, all rows with unsaved outcomes are sent
   * again, and one that the cluster does not deduplicate would then take effect after its successors. The rows of a batch must
   * finish in order.
   */
  finish(entry: Entry, outcome: Outcome): boolean {
    // An earlier row of its ordered batch has failed, so this does not count as an attempt.
    if (entry.blockedChannels > 0) {
      entry.isSent = false;
      return false;
    }
    const { row, call, failures } = entry;
    const channel = this.onlyChannel(call);
    if (channel) channel.allowsOrderedBatch = outcome.kind === 'confirmed' && outcome.allowsOrderedBatch === true;
    this.unsaved.set(row.id, { row, call, failures, outcome });
    if (outcome.kind !== 'confirmed' || !outcome.isDeduplicated) return true;
    this.remove(row.id);
    if (channel?.hasBacklog && channel.allowsOrderedBatch && channel.share <= REFILL_SHARE) {
      channel.hasBacklog = false;
      this.isRefillDue = true;
    }
    return false;
  }

  finished(): Finished[] {
    return [...this.unsaved.values()];
  }

  /** Removes rows whose outcomes have been committed, and schedules the retries among them. */
  saved(finished: readonly Finished[], now: number): void {
    const retried = new Set<string>();
    for (const { row, call, failures, outcome } of finished) {
      this.unsaved.delete(row.id);
      if (outcome.kind === 'retry') {
        const { channels, isBarrier } = call;
        const retry = { channels, isBarrier, failures: failures + 1, dueAt: now + backoffMs(failures + 1) };
        this.retries.set(row.id, retry);
        retried.add(row.id);
      } else {
        this.remove(row.id);
        this.retries.delete(row.id);
      }
    }
    if (retried.size > 0) this.removeWithSuccessors(retried);
  }

  removeUnsent(): void {
    for (const [id, { isSent }] of this.entries) if (!isSent) this.remove(id);
  }

  /** Forgets all rows, because another relay may now send them. */
  clear(): void {
    this.entries.clear();
    this.channels.clear();
    this.unsaved.clear();
  }

  private onlyChannel({ channels }: Call): Channel | undefined {
    return channels.length === 1 ? this.channels.get(channels[0]) : undefined;
  }

  private removeWithSuccessors(ids: ReadonlySet<string>): void {
    const removed: Exclusions = { ids: [], channels: new Set(), barrier: null };
    for (const [id, { call }] of this.entries) {
      const isSuccessor = removed.barrier !== null || call.channels.some((channel) => removed.channels.has(channel));
      if (ids.has(id) || isSuccessor) exclude(removed, id, call);
    }
    for (const id of removed.ids) this.remove(id);
  }

  private append(row: Row, call: Call, failures: number): void {
    const entry: Entry = { row, call, failures, barriers: this.barriers, isSent: false, blockedChannels: 0 };
    this.added++;
    if (call.isBarrier) this.barriers++;
    this.entries.set(row.id, entry);
    for (const name of call.channels) {
      const channel = this.channels.get(name) ?? {
        entries: [],
        share: 0,
        allowsOrderedBatch: false,
        hasBacklog: false,
      };
      if (channel.entries.length === 0) this.channels.set(name, channel);
      else entry.blockedChannels++;
      channel.entries.push(entry);
      channel.share += shareOf(row);
      channel.hasBacklog ||= channel.share > CHANNEL_SHARE;
    }
  }

  private remove(id: string): void {
    const entry = this.entries.get(id);
    if (entry === undefined) return;
    this.entries.delete(id);
    for (const name of entry.call.channels) {
      const channel = this.channels.get(name)!;
      const index = channel.entries.indexOf(entry);
      channel.entries.splice(index, 1);
      channel.share -= shareOf(entry.row);
      if (channel.entries.length === 0) this.channels.delete(name);
      else if (index === 0) channel.entries[0].blockedChannels--;
    }
  }
}

/** Excludes a row and all rows that must wait for it. */
function exclude(excluded: Exclusions, id: string, { channels, isBarrier }: Call | Retry): void {
  excluded.ids.push(id);
  for (const channel of channels) excluded.channels.add(channel);
  if (isBarrier && (excluded.barrier === null || BigInt(id) < excluded.barrier)) excluded.barrier = BigInt(id);
}
