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
import { StoreDamage } from '../files/errors.js';
import { type ManifestTable, versionsInLog } from '../files/log-format.js';
import { sequenceOf, untaggedKey, type Version } from '../files/table-format.js';
import { findInTable } from '../files/table-lookup.js';

/** The newest version of the key is at risk if it is at this level or a deeper one. */
interface Split {
  readonly key: Buffer;
  readonly level: number;
}

const textOf = (key: Buffer): string => key.toString('latin1');

/** Returns the current versions that have to be written again. `logs` names the write-ahead logs in the `database` folder. */
export async function findSplitVersions(
  database: string,
  tables: readonly ManifestTable[],
  logs: readonly string[],
): Promise<Version[]> {
  const splits = splitsOf(tables);
  const logged = new Map<string, bigint>();
  for (const name of splits.size > 0 ? logs : [])
    for (const { key, sequence } of versionsInLog(await readFile(join(database, name))))
      if (splits.has(textOf(key)) && sequence > (logged.get(textOf(key)) ?? 0n)) logged.set(textOf(key), sequence);
  const atRisk: Version[] = [];
  for (const [text, split] of splits) {
    const { version, level } = await findNewest(database, tables, split.key);
    // A newer version in a log or above the split already protects its record.
    if (level >= split.level && version.sequence >= (logged.get(text) ?? 0n)) atRisk.push(version);
  }
  return atRisk;
}

/** The write changes neither the records nor the totals. */
export function rewriteVersions(database: Database, versions: readonly Version[]): Promise<void> {
  const batch = database.batch();
  for (const { key, value } of versions)
    if (value === null) batch.del(key);
    else batch.put(key, value);
  return database.writeBatch(batch, true);
}

/**
 * Finds the tables that begin with an older version of the key with which another table ends. That table is at the same level,
 * unless LevelDB has already moved it down. The tables of level 0 are always compacted together.
 */
function splitsOf(tables: readonly ManifestTable[]): Map<string, Split> {
  const byLastKey = new Map<string, ManifestTable[]>();
  for (const table of tables) {
    const text = textOf(untaggedKey(table.last));
    byLastKey.set(text, [...(byLastKey.get(text) ?? []), table]);
  }
  const splits = new Map<string, Split>();
  for (const { level, first } of tables) {
    const key = untaggedKey(first);
    const isNewer = (other: ManifestTable): boolean =>
      other.level >= level && sequenceOf(other.last) > sequenceOf(first);
    // The manifest lists the tables by level, so this keeps the highest split of a key.
    if (level > 0 && !splits.has(textOf(key)) && byLastKey.get(textOf(key))?.some(isNewer))
      splits.set(textOf(key), { key, level });
  }
  return splits;
}

async function findNewest(
  database: string,
  tables: readonly ManifestTable[],
  key: Buffer,
): Promise<{ version: Version; level: number }> {
  let newest: { version: Version; level: number } | null = null;
  for (const { name, level, first, last } of tables) {
    if (untaggedKey(first).compare(key) > 0 || untaggedKey(last).compare(key) < 0) continue;
    const version = await findInTable(join(database, name), key);
    if (version !== null && (newest === null || version.sequence > newest.version.sequence))
      newest = { version, level };
  }
  if (newest === null) throw new StoreDamage(`record ${key.toString('hex', 0, 64)} is missing from its table`);
  return newest;
}
