/** Opens LevelDB databases. This is the only file that imports the native module. */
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
