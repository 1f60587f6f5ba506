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
const [FULL, FIRST, LAST] = [1, 2, 4];
/** A batch begins with the sequence number of its first write and the number of writes. */
const BATCH_HEADER_BYTES = 12;

/** Returns the nearest position, at or before this one, from which a log can be read. */
export const startOfBlock = (position: number): number => position - (position % BLOCK_BYTES);

export function readLogFile(file: Buffer): LogFile {
  const records: Buffer[] = [];
  let damage: LogFile['damage'] = 'none';
  let parts: Buffer[] | null = null;
  for (const fragment of fragmentsOf(file)) {
    const begins = fragment?.type === FULL || fragment?.type === FIRST;
    if (damage === 'none' && (fragment === null || begins !== (parts === null))) damage = 'tail';
    if (fragment === null || begins) parts = begins ? [] : null;
    if (fragment === null || parts === null) continue;
    parts.push(fragment.data);
    if (fragment.type !== FULL && fragment.type !== LAST) continue;
    records.push(parts.length === 1 ? parts[0] : Buffer.concat(parts));
    parts = null;
    if (damage === 'tail') damage = 'middle';
  }
  return { records, damage: damage === 'none' && parts !== null ? 'tail' : damage };
}

/** Yields null for a damaged fragment. Its length may be intact, so the next one is first sought directly after it. */
function* fragmentsOf(file: Buffer): Iterable<{ type: number; data: Buffer } | null> {
  for (let block = 0; block < file.length; block += BLOCK_BYTES) {
    const blockEnd = Math.min(block + BLOCK_BYTES, file.length);
    let at = block;
    while (at + HEADER_BYTES <= blockEnd) {
      const end = at + HEADER_BYTES + file.readUInt16LE(at + 4);
      const isIntact = end <= blockEnd && maskedCrc32c(file, at + 6, end) === file.readUInt32LE(at);
      yield isIntact ? { type: file[at + 6], data: file.subarray(at + HEADER_BYTES, end) } : null;
      at = end;
    }
    if (at < blockEnd && blockEnd - block < BLOCK_BYTES) yield null;
  }
}

/** Returns the writes in one record of a write-ahead log. */
export function versionsOfBatch(batch: Buffer): StoredVersion[] {
  const versions: StoredVersion[] = [];
  for (const cursor = new Cursor(batch, BATCH_HEADER_BYTES); cursor.hasMore; ) {
    const [type, key] = [cursor.number(), cursor.take()];
    const value = type === PUT ? cursor.take() : null;
    versions.push({ key, sequence: batch.readUIntLE(0, 6) + versions.length, value });
  }
  return versions;
}
