/**
 * Heals the records whose versions an earlier release has split between two tables. A compaction that took only the first table
 * would make the older version current. A new copy of the current version prevents that, because every compaction that moves it
 * takes the older versions along. See docs/internals/storage-format.md "Snapshots".
 *
 * LevelDB can compact as soon as it opens a database, so the current versions are read from the files before that.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Database } from '../files/database.js';
import { readLogFile, versionsOfBatch } from '../files/leveldb/log-file.js';
import type { ListedTable } from '../files/leveldb/manifest.js';
import { findInTable } from '../files/leveldb/table-lookup.js';
import type { StoredVersion } from '../files/leveldb/version.js';

const LEVELS = 7;

const textOf = (key: Buffer): string => key.toString('latin1');

/**
 * Returns the current versions that have to be written again. `tables` is sorted by level and then by key, and `logs` names the
 * write-ahead logs in the `database` folder.
 *
 * The second half of a split begins with the older version. The newer one is in the table before it, or in a deeper level if
 * LevelDB has already compacted that table. The tables of level 0 are always compacted together.
 */
export async function findSplitVersions(
  database: string,
  tables: readonly ListedTable[],
  logs: readonly string[],
): Promise<StoredVersion[]> {
  const levels = Array.from({ length: LEVELS }, (_, level) => tables.filter((table) => table.level === level));
  const atRisk = new Map<string, StoredVersion>();
  for (const table of tables.filter(({ level }) => level > 0)) {
    const key = table.smallest;
    const others = levels.slice(table.level).flatMap((level) => tablesWith(key, level));
    const newest = await findNewest(
      database,
      key,
      others.filter((other) => other !== table),
    );
    if (newest === null || newest.sequence < table.firstSequence) continue;
    // A newer version above the split already protects its record.
    const above = [...levels[0], ...levels.slice(1, table.level).flatMap((level) => tablesWith(key, level))];
    if (((await findNewest(database, key, above))?.sequence ?? 0) < newest.sequence) atRisk.set(textOf(key), newest);
  }
  // A newer version in a log also protects its record. A log can be obsolete, so the sequence numbers must be compared.
  for (const name of atRisk.size > 0 ? logs : [])
    for (const { key, sequence } of readLogFile(await readFile(join(database, name))).records.flatMap(versionsOfBatch))
      if (sequence > (atRisk.get(textOf(key))?.sequence ?? sequence)) atRisk.delete(textOf(key));
  return [...atRisk.values()];
}

/** The write changes neither the records nor the totals. */
export function rewriteVersions(database: Database, versions: readonly StoredVersion[]): Promise<void> {
  const batch = database.batch();
  for (const { key, value } of versions)
    if (value === null) batch.del(key);
    else batch.put(key, value);
  return database.writeBatch(batch, true);
}

/** Returns the tables of a sorted level whose range includes the key. Only a split gives more than one. */
function tablesWith(key: Buffer, level: readonly ListedTable[]): ListedTable[] {
  let start = 0;
  for (let limit = level.length; start < limit;) {
    const middle = (start + limit) >>> 1;
    if (level[middle].largest.compare(key) < 0) start = middle + 1;
    else limit = middle;
  }
  let end = start;
  while (end < level.length && level[end].smallest.compare(key) <= 0) end++;
  return level.slice(start, end);
}

async function findNewest(
  database: string,
  key: Buffer,
  tables: readonly ListedTable[],
): Promise<StoredVersion | null> {
  const versions = await Promise.all(tables.map(({ name }) => findInTable(join(database, name), key)));
  return versions.reduce((newest, one) => ((one?.sequence ?? 0) > (newest?.sequence ?? 0) ? one : newest), null);
}
