/**
 * Holds the rows that the relay has read. It does no I/O, and order.ts decides which of them may be sent.
 *
 * The order relies on one invariant: a row is in the queue only if every earlier row that it must wait for is in the queue or has
 * finished. A row that must be retried leaves the queue together with the rows that wait for it. They are read again later, so they
 * use no memory in the meantime, and an operator can correct or delete them.
 */
import { LinkedMap } from '../core/util/linked-map.js';
import { backoffMs } from './backoff.js';
import type { Call, Outcome, Row } from './format.js';
import { LimitedGroups } from './limited-groups.js';
import { nextBatches, StoppedChannels } from './order.js';

/** No more rows are read while the queue has this many rows, bytes or different channels. */
const MAX_ROWS = 3000;
const MAX_BYTES = 16 * 1024 * 1024;
const MAX_CHANNELS = 50_000;
/** The fraction of those rows and bytes that one channel may use, so that its backlog leaves room for the other channels. */
const CHANNEL_SHARE = 1 / 8;
/**
 * The fraction for the only channel in the queue, whose rate is limited by the number of reads and commits. It does not apply to a
 * channel that sends one row at a time, because a revocation waits for the rows in the queue.
 */
const SOLE_CHANNEL_SHARE = 1 / 3;
/** Maximum number of channels that a read skips, and of rows that wait for a retry. */
const MAX_SKIPPED = 20_000;
/** A retry that is overdue by this time is forgotten, because its row has probably been deleted. */
const FORGET_MS = 60_000;

export interface Entry {
  readonly row: Row;
  readonly call: Call;
  /** Number of earlier attempts that have failed. */
  readonly failures: number;
  readonly channels: readonly Channel[];
  isSent: boolean;
}

export interface Channel {
  readonly name: string;
  /** The number of its entries. */
  rows: number;
  /** The fraction of the queue's capacity that these entries use. */
  share: number;
  /** Copied from the channel's last outcome. It is reset when the channel has no entries, because history rules can change. */
  allowsOrderedBatch: boolean;
  /**
   * True if the table probably has more rows for this channel, because the queue stopped accepting them at `maxShareOf`. It is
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
  /** The channels whose names begin with one of these are excluded too. */
  readonly prefixes: readonly string[];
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
  private readonly limitedGroups = new LimitedGroups();
  /**
   * The channel that gets `SOLE_CHANNEL_SHARE` while it is alone in the queue. It is set if the last outcome allowed an
   * ordered batch, and is kept while the queue has no rows of that channel.
   */
  private batchedChannel: string | undefined;
  /** Number of rows that have ever been added. */
  added = 0;
  /** True if a channel with a backlog is about to run out of rows. Reading now overlaps with its last batches. */
  isRefillDue = false;

  get isEmpty(): boolean {
    return this.entries.size === 0 && this.unsaved.size === 0;
  }

  /** True if the outcomes should be saved now, because no other rows remain or because they leave too little room for new rows. */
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
    const excluded: Exclusions = {
      ids,
      channels: new Set(),
      prefixes: this.limitedGroups.prefixes(now),
      barrier: null,
    };
    for (const [id, retry] of this.retries) {
      if (now < retry.dueAt || this.entries.has(id)) exclude(excluded, id, retry);
      else if (now > retry.dueAt + FORGET_MS) this.retries.delete(id);
    }
    for (const channel of this.channels.values()) if (!this.needsRefill(channel)) excluded.channels.add(channel.name);
    return excluded;
  }

  /**
   * Adds the result of one read, which is in ID order, and extends `excluded` for the next read. Returns false if another read with
   * these exclusions would add nothing.
   */
  add(rows: readonly Row[], parse: (row: Row) => Call, excluded: Exclusions): boolean {
    const isBlocked = (channel: string): boolean =>
      excluded.channels.has(channel) ||
      excluded.prefixes.some((prefix) => channel.startsWith(prefix)) ||
      (this.channels.get(channel)?.share ?? 0) > this.maxShareOf(channel);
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

  nextBatches(): Entry[][] {
    return nextBatches(this.entries.values());
  }

  /**
   * Records the outcomes of one request. Returns true if later rows must wait until these outcomes are saved.
   *
   * After a crash, all rows with unsaved outcomes are sent again. A row that the cluster does not deduplicate would
   * then take effect after its successors.
   */
  finish(batch: readonly Entry[], outcomes: readonly Outcome[]): boolean {
    const stopped = new StoppedChannels();
    let mustBeSaved = false;
    for (const [i, entry] of batch.entries()) {
      const { row, call, failures, channels } = entry;
      const outcome = outcomes[i];
      const isConfirmed = outcome.kind === 'confirmed';
      if (!isConfirmed) {
        // A row that follows a failed one of its channel counts as unsent, so it uses up no attempt.
        entry.isSent = !stopped.affects(call);
        stopped.stop(call);
        if (!entry.isSent) continue;
      }
      const allowsOrderedBatch = isConfirmed && outcome.allowsOrderedBatch === true;
      for (const channel of channels) channel.allowsOrderedBatch = allowsOrderedBatch;
      this.batchedChannel = allowsOrderedBatch ? call.channels[0] : undefined;
      this.unsaved.set(row.id, { row, call, failures, outcome });
      if (isConfirmed && outcome.isDeduplicated) this.remove(row.id);
      else mustBeSaved = true;
    }
    return mustBeSaved;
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
        const { limit } = outcome;
        const failed = limit === undefined ? failures + 1 : failures;
        const dueAt = now + (limit?.pauseMs ?? backoffMs(failed));
        for (const prefix of limit?.prefixes ?? []) this.limitedGroups.add(prefix, dueAt);
        this.retries.set(row.id, { channels, isBarrier, failures: failed, dueAt });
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

  private maxShareOf(name: string): number {
    return this.channels.size === 1 && name === this.batchedChannel ? SOLE_CHANNEL_SHARE : CHANNEL_SHARE;
  }

  /** Returns true if the channel uses at most half of its share of the queue. Reads skip it until then. */
  private needsRefill({ name, share }: Channel): boolean {
    return share <= this.maxShareOf(name) / 2;
  }

  /** Keeps a successor that has been sent already, which is possible for barriers that do not wait for each other. */
  private removeWithSuccessors(ids: ReadonlySet<string>): void {
    const removed: Exclusions = { ids: [], channels: new Set(), prefixes: [], barrier: null };
    for (const [id, { call, isSent }] of this.entries) {
      const isSuccessor = removed.barrier !== null || call.channels.some((channel) => removed.channels.has(channel));
      if (ids.has(id) || (isSuccessor && !isSent)) exclude(removed, id, call);
    }
    for (const id of removed.ids) this.remove(id);
  }

  private append(row: Row, call: Call, failures: number): void {
    const channels = call.channels.map((name) => this.channelNamed(name));
    this.added++;
    this.entries.set(row.id, { row, call, failures, channels, isSent: false });
    for (const channel of channels) {
      channel.rows++;
      channel.share += shareOf(row);
      channel.hasBacklog ||= channel.share > this.maxShareOf(channel.name);
    }
  }

  private channelNamed(name: string): Channel {
    let channel = this.channels.get(name);
    if (channel === undefined) {
      channel = { name, rows: 0, share: 0, allowsOrderedBatch: false, hasBacklog: false };
      this.channels.set(name, channel);
    }
    return channel;
  }

  private remove(id: string): void {
    const entry = this.entries.get(id);
    if (entry === undefined) return;
    this.entries.delete(id);
    for (const channel of entry.channels) {
      channel.rows--;
      channel.share -= shareOf(entry.row);
      if (channel.rows === 0) this.channels.delete(channel.name);
      if (channel.hasBacklog && channel.allowsOrderedBatch && this.needsRefill(channel)) {
        channel.hasBacklog = false;
        this.isRefillDue = true;
      }
    }
  }
}

/** Excludes a row and all rows that must wait for it. */
function exclude(excluded: Exclusions, id: string, { channels, isBarrier }: Call | Retry): void {
  excluded.ids.push(id);
  for (const channel of channels) excluded.channels.add(channel);
  if (isBarrier && (excluded.barrier === null || BigInt(id) < excluded.barrier)) excluded.barrier = BigInt(id);
}
