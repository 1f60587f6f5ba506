/** Reads a LevelDB manifest, which is a log of changes to the list of tables. */
import { Cursor } from './cursor.js';
import { readLogFile } from './log-file.js';
import { sequenceOf, userKeyOf } from './version.js';

export interface ListedTable {
  readonly name: string;
  readonly level: number;
  readonly bytes: number;
  readonly smallest: Buffer;
  readonly largest: Buffer;
  /** The sequence number of the table's first entry. */
  readonly firstSequence: number;
}

export interface Manifest {
  /** By file number. */
  readonly tables: Map<number, ListedTable>;
  /** The write-ahead logs with lower numbers have been converted to tables. */
  logNumber: number;
  /** False if the last change is unreadable. A crash can cause that too. */
  readonly isWhole: boolean;
}

const TAGS = { comparator: 1, logNumber: 2, compactPointer: 5, deletedFile: 6, newFile: 7 } as const;

export const fileName = (number: number, extension: string): string =>
  `${String(number).padStart(6, '0')}.${extension}`;

/**
 * Applies up to `maxRecords` records. The first one lists the tables that LevelDB found when it opened the database, by level
 * and then by key. Returns null if the file is empty, or if a change other than the last one is unreadable.
 */
export function readManifest(file: Buffer, maxRecords?: number): Manifest | null {
  const { records, damage } = readLogFile(file);
  if (records.length === 0 || damage === 'middle') return null;
  const manifest: Manifest = { tables: new Map(), logNumber: 0, isWhole: damage === 'none' };
  for (const record of records.slice(0, maxRecords))
    for (const cursor = new Cursor(record); cursor.hasMore; ) applyField(manifest, cursor);
  return manifest;
}

/** Returns the names of the tables that the last complete change adds. `tail` must begin at the start of a block. */
export function tablesOfLastChange(tail: Buffer): string[] {
  const manifest: Manifest = { tables: new Map(), logNumber: 0, isWhole: true };
  const record = readLogFile(tail).records.at(-1) ?? Buffer.alloc(0);
  for (const cursor = new Cursor(record); cursor.hasMore; ) applyField(manifest, cursor);
  return [...manifest.tables.values()].map(({ name }) => name);
}

function applyField(manifest: Manifest, cursor: Cursor): void {
  const tag = cursor.number();
  // Every field begins with a number: a length, a level or the value itself.
  const first = cursor.number();
  if (tag === TAGS.comparator) cursor.take(first);
  else if (tag === TAGS.logNumber) manifest.logNumber = first;
  else if (tag === TAGS.compactPointer) cursor.take();
  else if (tag === TAGS.deletedFile) manifest.tables.delete(cursor.number());
  else if (tag === TAGS.newFile) {
    const [number, bytes] = [cursor.number(), cursor.number()];
    const [firstKey, lastKey] = [cursor.take(), cursor.take()];
    const keys = { smallest: userKeyOf(firstKey), largest: userKeyOf(lastKey), firstSequence: sequenceOf(firstKey) };
    manifest.tables.set(number, { name: fileName(number, 'ldb'), level: first, bytes, ...keys });
  }
}
