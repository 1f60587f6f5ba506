/**
 * Parses LevelDB's write-ahead logs and its manifest. Both are sequences of records, which are divided into fragments that do
 * not cross the boundaries of 32 KiB blocks. A fragment has a masked CRC-32C, a length, a type and its bytes.
 */
import { invariant } from '../../errors.js';
import { maskedCrc32c } from './crc32c.js';
import { readBytes, readerOf, readNumber, type Version } from './table-format.js';

/** The keys end with the tag that `untaggedKey` and `sequenceOf` decode. */
export interface ManifestTable {
  readonly name: string;
  readonly level: number;
  readonly first: Buffer;
  readonly last: Buffer;
}

const BLOCK_BYTES = 32_768;
const HEADER_BYTES = 7;
const FRAGMENT = { whole: 1, first: 2, middle: 3, last: 4 } as const;
const FIELD = { comparator: 1, compactPointer: 5, table: 7 } as const;
/** A batch begins with the sequence number of its first operation, and the number of its operations. */
const BATCH_HEADER_BYTES = 12;

/** Yields the intact records. Like LevelDB, it skips the rest of a block after a damaged fragment. */
function* recordsOf(file: Buffer): Iterable<Buffer> {
  let fragments: Buffer[] | null = null;
  for (let start = 0; start < file.length; start += BLOCK_BYTES) {
    const block = file.subarray(start, start + BLOCK_BYTES);
    for (let at = 0, end = 0; at + HEADER_BYTES <= block.length; at = end) {
      const type = block[at + HEADER_BYTES - 1];
      end = at + HEADER_BYTES + block.readUInt16LE(at + 4);
      if (end > block.length || maskedCrc32c(block, at + HEADER_BYTES - 1, end) !== block.readUInt32LE(at)) {
        fragments = null;
        break;
      }
      if (type === FRAGMENT.whole || type === FRAGMENT.first) fragments = [];
      fragments?.push(block.subarray(at + HEADER_BYTES, end));
      if (fragments === null || type === FRAGMENT.first || type === FRAGMENT.middle) continue;
      yield Buffer.concat(fragments);
      fragments = null;
    }
  }
}

/** Yields the versions that the intact batches of a write-ahead log have written, from the oldest to the newest. */
export function* versionsInLog(log: Buffer): Iterable<Version> {
  for (const batch of recordsOf(log)) {
    const reader = readerOf(batch.subarray(BATCH_HEADER_BYTES));
    for (let sequence = batch.readBigUInt64LE(0); reader.pos < reader.len; sequence++) {
      const isDeletion = reader.uint32() === 0;
      yield { key: readBytes(reader), sequence, value: isDeletion ? null : readBytes(reader) };
    }
  }
}

/** Returns the tables with which a manifest begins. They are those that LevelDB found when it opened the database. */
export function initialTablesOf(manifest: Buffer): ManifestTable[] {
  const [record] = recordsOf(manifest);
  invariant(record !== undefined, 'a manifest that LevelDB has just written has a record');
  const reader = readerOf(record);
  const tables: ManifestTable[] = [];
  while (reader.pos < reader.len) {
    const field = reader.uint32();
    if (field === FIELD.table) {
      const [level, number] = [readNumber(reader), readNumber(reader), readNumber(reader)];
      const name = `${String(number).padStart(6, '0')}.ldb`;
      tables.push({ name, level, first: readBytes(reader), last: readBytes(reader) });
    } else {
      invariant(field === FIELD.comparator || field === FIELD.compactPointer, 'a manifest begins with a full state');
      if (field === FIELD.compactPointer) readNumber(reader);
      readBytes(reader);
    }
  }
  return tables;
}
