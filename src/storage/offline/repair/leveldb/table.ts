/**
 * Reads the versions in a LevelDB table that may be damaged. A block consists of entries, the offsets of the entries whose
 * keys share no prefix with their predecessors (the restart points), the number of those offsets, and a checksum.
 */
import { Cursor, checked, maskedCrc, PUT, TRAILER_BYTES, userKeyOf, type Version } from './version.js';

interface Block {
  readonly start: number;
  readonly end: number;
  readonly isIntact: boolean;
}

type Entry = readonly [internalKey: Buffer, value: Buffer];

const FOOTER_BYTES = 48;
/** A block is followed by its compression type and its checksum. */
const BLOCK_TRAILER_BYTES = 5;
const RESTART_INTERVAL = 16;
const NO_KEY = Buffer.alloc(0);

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
function versionOf([internalKey, stored]: Entry, isIntact: boolean, followsGap: boolean): Version | null {
  const key = userKeyOf(internalKey);
  const value = internalKey[key.length] === PUT ? checked(key, stored) : 'deleted';
  if (!isIntact) return typeof value === 'string' ? null : { key, sequence: null, value, followsGap };
  const sequence = internalKey.readUIntLE(key.length + 1, 6);
  return { key, sequence, value, followsGap };
}

function blockAt(table: Buffer, start: number, end: number): Block {
  const fits = end + BLOCK_TRAILER_BYTES <= table.length;
  const isIntact = fits && maskedCrc(table, start, end + 1) === table.readUInt32LE(end + 1);
  return { start, end: Math.min(end, table.length), isIntact };
}

function blockOfHandle(table: Buffer, handle: Cursor): Block {
  const start = handle.number();
  return blockAt(table, start, start + handle.number());
}

/** Returns null if the footer or the index is damaged. */
function indexedBlocks(table: Buffer): Block[] | null {
  if (table.length < FOOTER_BYTES) return null;
  const footer = new Cursor(table, table.length - FOOTER_BYTES);
  const metaIndex = blockOfHandle(table, footer);
  const index = blockOfHandle(table, footer);
  // A damaged footer could locate another intact block, but only the index directly follows the meta index.
  if (!index.isIntact || index.start !== metaIndex.end + BLOCK_TRAILER_BYTES) return null;
  return Array.from(entriesOf(table, index), ([, handle]) => blockOfHandle(table, new Cursor(handle)));
}

/** Finds the blocks without the index. Everything from the first unrecognizable byte on counts as one damaged block. */
function* scannedBlocks(table: Buffer): Iterable<Block> {
  for (let start = 0; ; ) {
    const cursor = new Cursor(table, start);
    const { length } = [...entriesAt(cursor)];
    const block = blockAt(table, start, cursor.at + 4 * (Math.ceil(length / RESTART_INTERVAL) + 1));
    if (length === 0 || !block.isIntact) return yield { start, end: table.length, isIntact: false };
    yield block;
    start = block.end + BLOCK_TRAILER_BYTES;
  }
}

function entriesOf(table: Buffer, { start, end }: Block): Iterable<Entry> {
  return entriesAt(new Cursor(table, start, end - 4 * (table.readUInt32LE(end - 4) + 1)));
}

/** Yields entries until one is malformed, as the first restart point is. The cursor then precedes that entry. */
function* entriesAt(cursor: Cursor): Iterable<Entry> {
  for (let key: Buffer = NO_KEY; cursor.hasMore; ) {
    const { at } = cursor;
    const [shared, unshared, valueBytes] = [cursor.number(), cursor.number(), cursor.number()];
    const [suffix, value] = [cursor.take(unshared), cursor.take(valueBytes)];
    if (cursor.hasFailed || unshared === 0 || shared > key.length || shared + unshared <= TRAILER_BYTES) {
      cursor.at = at;
      return;
    }
    key = shared === 0 ? suffix : Buffer.concat([key.subarray(0, shared), suffix]);
    yield [key, value];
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
