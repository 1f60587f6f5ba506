/** Helpers for tests of LevelDB's table files. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Database, tablesOf } from '../../src/storage/files/database.js';

/** Returns true if a table that the database uses has this text. An iterator can keep other tables on the disk. */
export const tablesHoldText = (database: Database, text: string): boolean =>
  tablesOf(database).some(({ name }) => readFileSync(join(database.location, name)).includes(text));
