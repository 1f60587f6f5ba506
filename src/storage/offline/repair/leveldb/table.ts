/** Reads the versions in a LevelDB table that may be damaged. files/leveldb/blocks.ts describes the format. */
import {
  BLOCK_TRAILER_BYTES,
  type BlockHandle,
  type Entry,
  entriesAt,
  entriesOf,
  FOOTER_BYTES,
  isIntactBlock,
  readFooter,
  readHandle,
} from '../../../files/leveldb/blocks.js';
import { Cursor } from '../../../files/leveldb/cursor.js';
import { storedVersionOf } from '../../../files/leveldb/version.js';
import { checkedValueOf, type Version } from './version.js';

interface Block extends BlockHandle {
  readonly isIntact: boolean;
}

const RESTART_INTERVAL = 16;

/** Yields the readable versions in order. Returns true if versions may be missing after the last one. */
export function* versionsOfTable(table: Buffer, onDamage: () => void): Generator<Version, boolean> {
  let followsGap = false;
  const indexed = indexedBlocks(table);
  for (const block of indexed ?? scannedBlocks(table)) {
    if (!block.isIntact) onDamage();
    for (const entry of block.isIntact ? entriesOf(table, block) : salvagedEntries(table, block)) {
      const version: Version | null = entry && versionOf(entry, block.isIntact, followsGap);
      followsGap = version === null;
      if (version !== null) yield version;
    }
  }
  return followsGap || indexed === null;
}

/** In a damaged block, only a record's own checksum shows that it is intact. A deletion has none. */
function versionOf(entry: Entry, isIntact: boolean, followsGap: boolean): Version | null {
  const stored = storedVersionOf(...entry);
  const value = checkedValueOf(stored);
  if (!isIntact && typeof value === 'string') return null;
  return { key: stored.key, sequence: isIntact ? stored.sequence : null, value, followsGap };
}

const blockAt = (table: Buffer, handle: BlockHandle): Block => ({
  start: handle.start,
  end: Math.min(handle.end, table.length),
  isIntact: isIntactBlock(table, handle),
});

/** Returns null if the footer or the index is damaged. */
function indexedBlocks(table: Buffer): Block[] | null {
  if (table.length < FOOTER_BYTES) return null;
  const { filters, records } = readFooter(table);
  // A damaged footer could locate another intact block, but only the index of the records directly follows that of the filters.
  if (!isIntactBlock(table, records) || records.start !== filters.end + BLOCK_TRAILER_BYTES) return null;
  return Array.from(entriesOf(table, records), ([, handle]) => blockAt(table, readHandle(new Cursor(handle))));
}

/** Finds the blocks without the index. Everything from the first unrecognizable byte on counts as one damaged block. */
function* scannedBlocks(table: Buffer): Iterable<Block> {
  for (let start = 0; ;) {
    const cursor = new Cursor(table, start);
    const { length } = [...entriesAt(cursor)];
    const block = blockAt(table, { start, end: cursor.at + 4 * (Math.ceil(length / RESTART_INTERVAL) + 1) });
    if (length === 0 || !block.isIntact) return yield { start, end: table.length, isIntact: false };
    yield block;
    start = block.end + BLOCK_TRAILER_BYTES;
  }
}

/** Reads from each restart point, so that damage affects few entries. It yields null where entries may be missing. */
function* salvagedEntries(table: Buffer, block: Block): Iterable<Entry | null> {
  const bounds = restartBounds(table, block);
  for (let i = 0; i + 1 < bounds.length; i++) {
    const cursor = new Cursor(table, bounds[i], bounds[i + 1]);
    yield* entriesAt(cursor);
    if (cursor.at < bounds[i + 1]) yield null;
  }
}

/** Returns the restart points and the end of the entries, or the start and end of the block if those are implausible. */
function restartBounds(table: Buffer, { start, end }: Block): number[] {
  const count = end - start < 4 ? 0 : table.readUInt32LE(end - 4);
  const entriesEnd = end - 4 * (count + 1);
  if (count === 0 || entriesEnd <= start) return [start, end];
  const bounds = Array.from({ length: count }, (_, i) => start + table.readUInt32LE(entriesEnd + 4 * i));
  bounds.push(entriesEnd);
  return bounds.every((at, i) => (i === 0 ? at === start : at > bounds[i - 1])) ? bounds : [start, end];
}
