/** One channel on a simulated disk. Applying a change asserts that the head and the entries agree. */

import { heldBy } from '../../core/history/durable/disk/channel-replica.js';
import type {
  ChannelChange,
  EntryRecord,
  Head,
  OffsetRange,
  StoreBatch,
} from '../../core/history/durable/model/store.js';
import { tombstoneOf } from '../../core/message/erasure.js';
import { InvariantError } from '../../errors.js';

export interface SimLog {
  readonly head: Head;
  /** The retained entries, by offset. */
  readonly entries: ReadonlyMap<number, EntryRecord>;
  readonly attachments: ReadonlyMap<string, Uint8Array>;
}

export interface SavedEntry extends EntryRecord {
  readonly channel: string;
  readonly offset: number;
}

/** The approximate size of a stored entry without its payload. */
const ENTRY_BYTES = 16;

export function bytesOfLog(log: SimLog | undefined): number {
  let bytes = 0;
  for (const { data } of log?.entries.values() ?? []) bytes += ENTRY_BYTES + data.length;
  return bytes;
}

/** Returns consecutive entries from the start of the range, including the one that exceeds `maxBytes`. */
export function entriesIn({ entries }: SimLog, { from, to }: OffsetRange, maxBytes: number): EntryRecord[] {
  const page: EntryRecord[] = [];
  for (let offset = from, bytes = 0; offset <= to && bytes <= maxBytes && entries.has(offset); offset++) {
    page.push(entries.get(offset)!);
    bytes += page.at(-1)!.data.length;
  }
  return page;
}

/** Returns the log after the change, or null if it is deleted. Entries that are set aside are added to `saved`. */
export function applyChange(log: SimLog | undefined, change: ChannelChange, saved: SavedEntry[]): SimLog | null {
  const { stored, operations, head } = change;
  const { channel } = stored;
  const entries = new Map(log?.entries);
  const attachments = new Map(log?.attachments);
  for (const operation of operations) {
    if (operation.kind === 'truncate') {
      for (const offset of entries.keys()) if (offset > operation.after) entries.delete(offset);
    } else if (operation.kind === 'add') {
      for (const [i, entry] of operation.entries.entries()) {
        if (entries.has(operation.from + i))
          throw new InvariantError(`${channel}@${operation.from + i} was added twice`);
        entries.set(operation.from + i, entry);
      }
    } else if (operation.kind === 'erase') {
      for (const offset of operation.offsets)
        if (entries.has(offset)) entries.set(offset, tombstoneOf(entries.get(offset)!));
    } else if (operation.kind === 'setAside') {
      for (const [offset, entry] of log?.entries ?? [])
        if (offset >= operation.from && offset <= operation.to && entry.time > operation.since)
          saved.push({ ...entry, channel, offset });
    } else if (operation.value === null) attachments.delete(operation.name);
    else attachments.set(operation.name, operation.value);
  }
  if (head === null) return null;
  for (const offset of entries.keys()) if (offset < head.firstOffset) entries.delete(offset);
  assertHolds(channel, head, entries);
  return { head, entries, attachments };
}

function assertHolds(channel: string, head: Head, entries: ReadonlyMap<number, EntryRecord>): void {
  let count = 0;
  for (const { from, to } of heldBy(head))
    for (let offset = from; offset <= to; offset++, count++)
      if (!entries.has(offset))
        throw new InvariantError(`the head of ${channel} lists offset ${offset}, which is missing`);
  if (count !== entries.size) throw new InvariantError(`${channel} has entries that its head does not list`);
}

/** Copies a batch, as serialization does, so that the disk shares no mutable state with a process. */
export function copyOfBatch({ node, changes }: StoreBatch): StoreBatch {
  return {
    node: JSON.parse(JSON.stringify(node)),
    changes: changes.map(({ stored, isPurge, isDetach, operations, head }) => ({
      stored,
      isPurge,
      isDetach,
      head: head && { ...head, publishers: head.publishers.map((publisher) => ({ ...publisher })) },
      operations: operations.map((operation) =>
        operation.kind === 'add'
          ? {
              ...operation,
              entries: operation.entries.map((entry) => ({ ...entry, data: new Uint8Array(entry.data) })),
            }
          : operation,
      ),
    })),
  };
}

/** Returns the entries that a batch adds. */
export function addedEntries({ changes }: StoreBatch): SavedEntry[] {
  return changes.flatMap(({ stored: { channel }, operations }) =>
    operations.flatMap((operation) =>
      operation.kind === 'add'
        ? operation.entries.map((entry, i) => ({ ...entry, channel, offset: operation.from + i }))
        : [],
    ),
  );
}
