/** Reads LevelDB's log format, which write-ahead logs and manifests share. A record is split at each 32 KiB boundary. */
import { maskedCrc32c } from './crc32c.js';
import { Cursor } from './cursor.js';
import { PUT, type StoredVersion } from './version.js';

export interface LogFile {
  readonly records: readonly Buffer[];
  /** `tail` if only the end is unreadable, as after a crash, and `middle` if a readable record follows the damage. */
  readonly damage: 'none' | 'tail' | 'middle';
}

const BLOCK_BYTES = 32_768;
/** A fragment begins with a checksum, a length and a type. */
const HEADER_BYTES = 7;
const [FULL, FIRST, MIDDLE, LAST] = [1, 2, 3, 4];
/** A batch begins with the sequence number of its first write and the number of writes. */
const BATCH_HEADER_BYTES = 12;

/** Returns the nearest position, at or before this one, from which a log can be read. */
export const startOfBlock = (position: number): number => position - (position % BLOCK_BYTES);

export function readLogFile(file: Buffer): LogFile {
  const reader = new LogFileReader();
  return { records: [...reader.read(file), ...reader.finish()], damage: reader.damage };
}

/** Reads a log from consecutive parts of any size. Its fields are final after `finish`. */
export class LogFileReader {
  damage: LogFile['damage'] = 'none';
  /** True if LevelDB would report the damage. It ignores a last record that is cut off or replaced by zeros. */
  isCorrupt = false;
  /** The bytes that do not fill a block yet. */
  private rest: Buffer = Buffer.alloc(0);
  /** The fragments of the record that has begun, or null. */
  private fragments: Buffer[] | null = null;

  /** Yields the records that end in a complete block. They can share memory with `part`. */
  *read(part: Buffer): Iterable<Buffer> {
    const bytes = this.rest.length === 0 ? part : Buffer.concat([this.rest, part]);
    const end = startOfBlock(bytes.length);
    this.rest = bytes.subarray(end);
    for (let at = 0; at < end; at += BLOCK_BYTES) yield* this.readBlock(bytes.subarray(at, at + BLOCK_BYTES));
  }

  /** Yields the remaining records. */
  *finish(): Iterable<Buffer> {
    yield* this.readBlock(this.rest);
    if (this.fragments !== null) this.noteDamage(false);
  }

  /**
   * Yields the records that end in the block. After a damaged fragment, it continues where that fragment's length
   * points, because the length may be intact.
   */
  private *readBlock(block: Buffer): Iterable<Buffer> {
    const isLastBlock = block.length < BLOCK_BYTES;
    let followsZeros = false;
    let end = 0;
    for (let at = 0; at + HEADER_BYTES <= block.length; at = end) {
      const [length, type] = [block.readUInt16LE(at + 4), block[at + 6]];
      end = at + HEADER_BYTES + length;
      if (end > block.length || maskedCrc32c(block, at + 6, end) !== block.readUInt32LE(at)) {
        followsZeros ||= length === 0 && type === 0 && this.fragments === null;
        this.noteDamage(!followsZeros && !(isLastBlock && end > block.length));
        continue;
      }
      const begins = type === FULL || type === FIRST;
      if (begins !== (this.fragments === null)) this.noteDamage(!followsZeros);
      if (begins) this.fragments = [];
      this.fragments?.push(block.subarray(at + HEADER_BYTES, end));
      if (this.fragments === null || (type !== FULL && type !== LAST)) continue;
      yield this.fragments.length === 1 ? this.fragments[0] : Buffer.concat(this.fragments);
      this.fragments = null;
      if (this.damage === 'tail') this.damage = 'middle';
    }
    if (isLastBlock && end < block.length) this.noteDamage(false);
  }

  private noteDamage(isCorrupt: boolean): void {
    if (this.damage === 'none') this.damage = 'tail';
    this.isCorrupt ||= isCorrupt;
    this.fragments = null;
  }
}

/** Returns a log that consists of one record. */
export function logFileOf(record: Buffer): Buffer {
  const room = BLOCK_BYTES - HEADER_BYTES;
  const fragments: Buffer[] = [];
  for (let at = 0; at < record.length; at += room) {
    const fragment = Buffer.concat([Buffer.alloc(HEADER_BYTES), record.subarray(at, at + room)]);
    const isLast = at + room >= record.length;
    fragment.writeUInt16LE(fragment.length - HEADER_BYTES, 4);
    if (at === 0) fragment[6] = isLast ? FULL : FIRST;
    else fragment[6] = isLast ? LAST : MIDDLE;
    fragment.writeUInt32LE(maskedCrc32c(fragment, 6, fragment.length));
    fragments.push(fragment);
  }
  return Buffer.concat(fragments);
}

/** Returns the writes in one record of a write-ahead log. */
export function versionsOfBatch(batch: Buffer): StoredVersion[] {
  const versions: StoredVersion[] = [];
  for (const cursor = new Cursor(batch, BATCH_HEADER_BYTES); cursor.hasMore;) {
    const [type, key] = [cursor.number(), cursor.take()];
    const value = type === PUT ? cursor.take() : null;
    versions.push({ key, sequence: batch.readUIntLE(0, 6) + versions.length, value });
  }
  return versions;
}
