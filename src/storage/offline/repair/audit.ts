/** Compares all channels with the totals of the store. See docs/internals/repair.md "The totals as evidence". */
import { countOffsets, within } from '../../../core/history/durable/model/ranges.js';
import { retainedBytes, retainedEntries } from '../../records/head-record.js';
import { logSpan, rangeOf } from '../../records/keys.js';
import { Tally } from '../../records/totals.js';
import { type FoundChannel, findChannel } from './found-channel.js';
import type { Inventory } from './inventory.js';
import { addToTally } from './log-survey.js';

export interface Audit {
  /** True if the records that the heads account for are exactly those that the totals describe. */
  readonly isExact: boolean;
  /** The channel whose head has returned after its deletion, if the totals single it out. */
  readonly deletedChannel: string | null;
  readonly heads: number;
  readonly droppedRecords: number;
  /** True if the heads list as many entries as the totals count. */
  readonly countsAgree: boolean;
  /** The most entries that a log with an outdated head can hold although they were removed. It can be infinite. */
  readonly slack: number;
  /** True if removed entries have returned in a log with an outdated head, although no note or loss suggests that. */
  readonly hasReturnedEntries: boolean;
  /** The least number of removed entries that are listed by heads which look current. */
  readonly excess: number;
  /** The only channel whose entries have the number and the size of that excess, so that its purge was undone. */
  readonly purgedChannel: string | null;
  /** The number of entries that the totals count, and for which no log has an offset. */
  readonly deficit: number;
  /** True if the totals count more chunks than were found, although no file is damaged. */
  readonly lacksChunks: boolean;
  /** True if no log lacks those chunks, so the node has written over them in an unknown channel. */
  readonly hasOverwrittenChunks: boolean;
}

async function* allChannels(inventory: Inventory): AsyncIterable<FoundChannel> {
  for await (const head of inventory.catalog.records(rangeOf('head'))) yield findChannel(inventory, head);
}

export async function auditStore(inventory: Inventory): Promise<Audit> {
  const { totals, found } = inventory;
  const vouched = new Tally(inventory.vouched.records, inventory.vouched.checksum);
  let [heads, entries] = [0, 0];
  for await (const channel of allChannels(inventory)) {
    heads++;
    entries += retainedEntries(channel.record.head);
    addToTally(vouched, channel.vouched);
  }
  // A dropped log normally waits for a sweep, but it can also have returned after one.
  const withoutDropped = new Tally(vouched.records, vouched.checksum);
  addToTally(vouched, inventory.dropped);
  const exact = [found, vouched, withoutDropped].find(
    ({ records, checksum }) => records === totals?.records && checksum === totals.checksum,
  );
  const audit: Audit = {
    isExact: exact !== undefined,
    deletedChannel: null,
    heads,
    droppedRecords: inventory.outdatedTotals + found.records - (exact ?? vouched).records,
    countsAgree: entries === totals?.entries,
    slack: Number.POSITIVE_INFINITY,
    hasReturnedEntries: false,
    excess: 0,
    purgedChannel: null,
    deficit: 0,
    lacksChunks: false,
    hasOverwrittenChunks: false,
  };
  return audit.isExact || totals === null ? audit : explainDifference(inventory, audit, vouched);
}

async function explainDifference(inventory: Inventory, audit: Audit, vouched: Tally): Promise<Audit> {
  const totals = inventory.totals!;
  const isSurplus = (records: number, checksum: number): boolean =>
    vouched.records - records === totals.records && (vouched.checksum - checksum) >>> 0 === totals.checksum;
  const lacksChunks = inventory.losses.length === 0 && inventory.chunkBytes < totals.chunkBytes;
  let logsMatch = true;
  const anyLog = [logSpan(0).from, logSpan(totals.lastLogId).to] as const;
  let isBounded = audit.heads >= totals.channels || !inventory.hasLossIn(...anyLog);
  let [current, outdated, unsuspected, bytes] = [0, inventory.ownerlessEntries, 0, 0];
  for await (const channel of allChannels(inventory)) {
    const { name, record, survey } = channel;
    const isWholeSurplus = isSurplus(channel.vouched.records, channel.vouched.checksum);
    if (isWholeSurplus || isSurplus(1, channel.headChecksum))
      return {
        ...audit,
        isExact: true,
        deletedChannel: name,
        heads: audit.heads - 1,
        droppedRecords: audit.droppedRecords + (isWholeSurplus ? channel.vouched.records : 1),
      };
    // A log that differs from its head can explain missing chunks. A stray chunk cannot, as the totals count it too.
    logsMatch &&= survey.matchesHead;
    bytes += retainedBytes(record);
    if (!isOutdated(channel, audit)) current += retainedEntries(record.head);
    else if (!channel.isDropped) {
      const first = firstStoredOffset(channel);
      const entries = survey.lastOffset - first + 1 - countOffsets(within(record.head.holes, first, survey.lastOffset));
      outdated += entries;
      if (!mayHoldRemoved(channel)) unsuspected += entries;
      isBounded &&= !channel.mayLackChunk;
    }
  }
  const slack = current + outdated - totals.entries;
  const excess = Math.max(0, current - totals.entries);
  return {
    ...audit,
    slack: isBounded && slack >= 0 ? slack : Number.POSITIVE_INFINITY,
    hasReturnedEntries: current + unsuspected > totals.entries,
    excess,
    purgedChannel: excess > 0 && outdated === 0 ? await onlyChannelWith(inventory, excess, bytes - totals.bytes) : null,
    deficit: isBounded ? Math.max(0, -slack) : 0,
    lacksChunks,
    hasOverwrittenChunks: lacksChunks && logsMatch && audit.heads >= totals.channels,
  };
}

async function onlyChannelWith(inventory: Inventory, entries: number, bytes: number): Promise<string | null> {
  const names: string[] = [];
  for await (const { name, record } of allChannels(inventory))
    if (retainedEntries(record.head) === entries && retainedBytes(record) === bytes && names.length < 2)
      names.push(name);
  return names.length === 1 ? names[0] : null;
}

/** Returns true if a head that looks current may be from before a purge, which removed all entries that it lists. */
export function mayBePurged({ name, record, hasTrimNote }: FoundChannel, { purgedChannel, slack }: Audit): boolean {
  if (purgedChannel !== null) return name === purgedChannel;
  return hasTrimNote && Number.isFinite(slack) && retainedEntries(record.head) <= slack;
}

/** Returns true if the channel had a newer head, or may have had one that changes which messages it has. */
export function isOutdated(channel: FoundChannel, { isExact, countsAgree }: Audit): boolean {
  const { record, survey, hasTrimNote } = channel;
  const { firstOffset, lastOffset } = record.head;
  if (channel.isDropped) return true;
  if (isExact) return false;
  if (survey.lastOffset > lastOffset) return true;
  const isSwept = survey.missing[0]?.from === firstOffset && !channel.mayLackChunk;
  if (!countsAgree && (isSwept || (hasTrimNote && !record.isTrimmed))) return true;
  // An append or a removal would have changed the chunks or left a note.
  const isConfirmedByLog =
    firstOffset <= lastOffset && survey.matchesHead && !channel.mayLackChunk && !mayHoldRemoved(channel);
  return channel.isUncovered && !isConfirmedByLog;
}

/** Returns false if every chunk of the log certainly holds only retained entries, whatever its newest head said. */
export const mayHoldRemoved = ({ hasTrimNote, mayLackNote, survey }: FoundChannel): boolean =>
  hasTrimNote || mayLackNote || survey.uncovered.length > 0;

/** Returns the start of a log with an outdated head. Unless chunks were lost, a gap is the result of a sweep. */
export function firstStoredOffset({ record: { head }, survey: { missing }, mayLackChunk }: FoundChannel): number {
  return mayLackChunk || missing.length === 0 ? head.firstOffset : missing.at(-1)!.to + 1;
}
