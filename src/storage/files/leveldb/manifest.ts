/**
 * Reads a LevelDB manifest, which is a log of changes to the list of tables. It can have gigabytes after months of writes, so
 * it is read as a stream. See "The manifest" in docs/internals/storage-format.md.
 */
import { createReadStream } from 'node:fs';
import { StoreDamage } from '../errors.js';
import { Cursor } from './cursor.js';
import { LogFileReader, logFileOf } from './log-file.js';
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
  readonly tables: ReadonlyMap<number, ListedTable>;
  /** The write-ahead logs with lower numbers have been converted to tables. */
  readonly logNumber: number;
  /** The state of the last change. A crash can leave it `torn`, which LevelDB ignores. LevelDB refuses a `corrupt` one. */
  readonly end: 'whole' | 'torn' | 'corrupt';
  /** One change with the same effect as all readable ones together. */
  readonly summary: Buffer;
}

const TAGS = {
  comparator: 1,
  logNumber: 2,
  nextFile: 3,
  lastSequence: 4,
  compactPointer: 5,
  deletedFile: 6,
  newFile: 7,
  previousLogNumber: 9,
} as const;

export const fileName = (number: number, extension: string): string =>
  `${String(number).padStart(6, '0')}.${extension}`;

/** Resolves with null if the file is empty, or if a change other than the last one is unreadable. */
export async function readManifest(source: string | AsyncIterable<Buffer>): Promise<Manifest | null> {
  const [reader, state] = [new LogFileReader(), new ManifestState()];
  for await (const part of typeof source === 'string' ? createReadStream(source) : source)
    for (const change of reader.read(part)) state.apply(change);
  for (const change of reader.finish()) state.apply(change);
  const summary = state.summary();
  if (summary.length === 0 || reader.damage === 'middle' || state.isMalformed) return null;
  const end = reader.damage === 'none' ? 'whole' : reader.isCorrupt ? 'corrupt' : 'torn';
  return { tables: tablesOfChange(summary), logNumber: state.logNumber, end, summary };
}

/**
 * Returns the file that LevelDB opens in place of the manifest at `path`, and the tables that it lists. LevelDB would need
 * about 300 bytes of memory for each table that the original has ever listed. Throws StoreDamage if the original is damaged.
 */
export function shortenManifest(
  path: string,
  manifest: Manifest | null,
): { readonly file: Buffer; readonly tables: Manifest['tables'] } {
  if (manifest === null || manifest.end === 'corrupt') throw new StoreDamage(`${path} has a bad checksum`);
  return { file: logFileOf(manifest.summary), tables: manifest.tables };
}

/** Returns the tables that one change adds, in its order. */
export function tablesOfChange(change: Buffer): Map<number, ListedTable> {
  const state = new ManifestState();
  state.apply(change);
  const tables = new Map<number, ListedTable>();
  for (const [number, field] of state.tables) {
    const cursor = new Cursor(Buffer.from(field, 'latin1'));
    const [, level, , bytes] = [cursor.number(), cursor.number(), cursor.number(), cursor.number()];
    const [firstKey, lastKey] = [cursor.take(), cursor.take()];
    const keys = { smallest: userKeyOf(firstKey), largest: userKeyOf(lastKey), firstSequence: sequenceOf(firstKey) };
    tables.set(number, { name: fileName(number, 'ldb'), level, bytes, ...keys });
  }
  return tables;
}

/** Holds the encoded fields that are still in effect. They are strings, because a Buffer would keep its whole block in memory. */
class ManifestState {
  /** The live tables, by file number. A change that moves a table to another level deletes it first. */
  readonly tables = new Map<number, string>();
  logNumber = 0;
  isMalformed = false;
  /** The newest value of each field that is not a table, by tag. Compaction pointers are stored by level instead. */
  private readonly others = new Map<number | string, string>();

  apply(change: Buffer): void {
    const cursor = new Cursor(change);
    while (cursor.hasMore) this.applyField(change, cursor);
    this.isMalformed ||= cursor.hasFailed;
  }

  summary(): Buffer {
    return Buffer.from([...this.others.values(), ...this.tables.values()].join(''), 'latin1');
  }

  private applyField(change: Buffer, cursor: Cursor): void {
    // After its tag, every field has a number: a length, a level or the value itself.
    const [start, tag, first] = [cursor.at, cursor.number(), cursor.number()];
    const field = (): string => change.toString('latin1', start, cursor.at);
    switch (tag) {
      case TAGS.newFile: {
        const [number] = [cursor.number(), cursor.number(), cursor.take(), cursor.take()];
        if (!cursor.hasFailed) this.tables.set(number, field());
        break;
      }
      case TAGS.deletedFile:
        this.tables.delete(cursor.number());
        break;
      case TAGS.compactPointer:
        cursor.take();
        this.others.set(`level ${first}`, field());
        break;
      case TAGS.comparator:
        cursor.take(first);
        this.others.set(tag, field());
        break;
      case TAGS.logNumber:
        this.logNumber = first;
        this.others.set(tag, field());
        break;
      case TAGS.nextFile:
      case TAGS.lastSequence:
      case TAGS.previousLogNumber:
        this.others.set(tag, field());
        break;
      default:
        cursor.hasFailed = true;
    }
  }
}
