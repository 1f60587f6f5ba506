/** Opens LevelDB databases. This is the only file that imports the native module. */
import { mkdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { ClassicLevel } from 'classic-level';

export type Database = ClassicLevel<string, Buffer>;

/** The smallest number that LevelDB accepts. It needs few files, because the node reads them only at startup. */
const MAX_OPEN_FILES = 74;

export async function openDatabase(path: string, { createIfMissing = false } = {}): Promise<Database> {
  const database: Database = new ClassicLevel(path, {
    createIfMissing,
    valueEncoding: 'buffer',
    // table-checksums.ts reads only uncompressed tables.
    compression: false,
    maxOpenFiles: MAX_OPEN_FILES,
  });
  await database.open();
  return database;
}

/**
 * Opens a database that has just been closed, for long-term use. LevelDB's diagnostic file, LOG, would grow with every
 * compaction, and no option disables it. LevelDB does without it if it can neither rename nor open that path.
 */
export async function openWithoutDiagnostics(path: string): Promise<Database> {
  await rename(join(path, 'LOG'), join(path, 'LOG.old'));
  await mkdir(join(path, 'LOG'));
  return openDatabase(path);
}
