/** Opens LevelDB databases and reads their properties. */
import { mkdir, readFile, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { isSafeForFopen } from '../../runtime/platform.js';
import { Database } from './level.js';
import { fileName } from './leveldb/manifest.js';

export type { Database };

/**
 * The limit of LevelDB's table cache, plus 10. A lookup in any other table has to open it first. LevelDB maps up to 1,000
 * tables per process into memory, where they use neither descriptors nor anonymous memory.
 */
const MAX_OPEN_FILES = 970;
/** The size of the block cache, and the default size of each of the two tables that LevelDB builds in memory. */
const BUFFER_BYTES = 4_194_304;
/** LevelDB makes one system call to write each block of a table. It reads a mapped block without copying it. */
const BLOCK_BYTES = 32_768;

export interface Table {
  readonly name: string;
  readonly level: number;
  readonly bytes: number;
  /** The table's first key. It can be wrong if a key looks like the syntax of LevelDB's list (maintenance/first-keys.ts). */
  readonly firstKey: Buffer;
}

export async function openDatabase(
  path: string,
  { createIfMissing = false, writeBufferBytes = BUFFER_BYTES } = {},
): Promise<Database> {
  const database = new Database(path, {
    createIfMissing,
    keyEncoding: 'buffer',
    valueEncoding: 'buffer',
    // table-checksums.ts reads only uncompressed tables.
    compression: false,
    maxOpenFiles: MAX_OPEN_FILES,
    cacheSize: BUFFER_BYTES,
    writeBufferSize: writeBufferBytes,
    blockSize: BLOCK_BYTES,
  });
  await database.open();
  database.guardFlushes(writeBufferBytes);
  return database;
}

/**
 * Opens a database that has just been closed, for long-term use. LevelDB's diagnostic file, LOG, would grow with every
 * compaction, and no option disables it. LevelDB does without it if it can neither rename nor open that path.
 */
export async function openWithoutDiagnostics(path: string, writeBufferBytes?: number): Promise<Database> {
  if (isSafeForFopen(path)) {
    await rename(join(path, 'LOG'), join(path, 'LOG.old'));
    await mkdir(join(path, 'LOG'));
  }
  return openDatabase(path, { writeBufferBytes });
}

/** Returns LevelDB's diagnostic file, or an empty text if LevelDB cannot create it at this path. */
export async function readDiagnostics(path: string): Promise<string> {
  return isSafeForFopen(path) ? readFile(join(path, 'LOG'), 'utf8') : '';
}

/** Returns the levels that have tables, with their sizes rounded to a MiB. */
export function levelsOf(database: Database): { readonly level: number; readonly bytes: number }[] {
  const rows = database.getProperty('leveldb.stats').matchAll(/^ *(\d) +[1-9]\d* +(\d+) /gm);
  return [...rows].map(([, level, mebibytes]) => ({ level: Number(level), bytes: Number(mebibytes) * 2 ** 20 }));
}

/** Returns the size of all tables that LevelDB has written since it opened the database, rounded to a MiB per level. */
export function writtenTableBytes(database: Database): number {
  const rows = database.getProperty('leveldb.stats').matchAll(/^ *\d(?: +\d+){4} +(\d+)$/gm);
  return [...rows].reduce((sum, [, mebibytes]) => sum + Number(mebibytes) * 2 ** 20, 0);
}

/** Returns the tables that a database uses, by level and then by key. It blocks for about 7 ms per GB. */
export function tablesOf(database: Database): Table[] {
  const levels = database
    .getProperty('leveldb.sstables')
    .split(/^--- level \d ---$/m)
    .slice(1);
  return levels.flatMap((text, level) =>
    [...text.matchAll(/^ (\d+):(\d+)\['(.*)' @ \d+ : \d \.\. /gm)].map(([, number, bytes, key]) => ({
      name: fileName(Number(number), 'ldb'),
      level,
      bytes: Number(bytes),
      // LevelDB escapes only the bytes that are not printable ASCII.
      firstKey: Buffer.from(
        key.replace(/\\x([0189a-f][\da-f]|7f)/g, (_, hex) => String.fromCharCode(Number.parseInt(hex, 16))),
        'latin1',
      ),
    })),
  );
}
