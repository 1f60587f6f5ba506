/** Makes LevelDB use its smallest tables, so that a few megabytes fill several levels, and inspects those tables. */
import { ClassicLevel } from 'classic-level';
import type { Test } from 'tap';
import type { Database } from '../../../src/storage/files/database.js';

/** LevelDB raises a smaller `maxFileSize` to 1 MiB. */
const TABLE_BYTES = 1_048_576;
const TABLE = /^ (\d+):\d+\['(.*?)' @ \d+ : \d \.\. '(.*)' @ \d+ : \d\]$/gm;

/** Affects every database until the test ends. Returns the database that was opened last at each path. */
export function useSmallTables(t: Test): ReadonlyMap<string, Database> {
  const databases = new Map<string, Database>();
  const { _open } = ClassicLevel.prototype;
  t.capture(ClassicLevel.prototype, '_open', function (this: Database, options: object) {
    databases.set(this.location, this);
    return _open.call(this, { ...options, maxFileSize: TABLE_BYTES });
  });
  return databases;
}

/** Compacts a range in the way that the store does. Releases up to 0.15.0, on which the test must fail, have no `compact`. */
export const compact = (database: Database, from: Buffer, to: Buffer): Promise<void> =>
  (database.compact ?? database.compactRange).call(database, from, to);

/**
 * Describes each pair of neighboring tables that hold versions of the same key. If a compaction takes only the first one,
 * an older version becomes current. Level 0 is omitted, because its tables may overlap.
 */
export function sharedBoundaries(database: Database): string[] {
  const levels = database.getProperty('leveldb.sstables').split(/^--- level \d ---$/m);
  return levels.slice(2).flatMap((text) => {
    const tables = [...text.matchAll(TABLE)].map(([, number, firstKey, lastKey]) => ({ number, firstKey, lastKey }));
    return tables.flatMap(({ number, firstKey }, i) =>
      tables[i - 1]?.lastKey === firstKey ? [`tables ${tables[i - 1].number} and ${number} share ${firstKey}`] : [],
    );
  });
}
