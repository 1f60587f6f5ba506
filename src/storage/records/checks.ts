/** The checks of a database in format 2 that no node is using. Each throws StoreDamage if it fails. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Database, tablesOf } from '../files/database.js';
import { StoreDamage } from '../files/errors.js';
import { unlessMissing } from '../files/files.js';
import { checkTable } from '../files/table-checksums.js';
import { isKind, rangeOf } from './keys.js';
import { fetchRecords, readPage, Scan, type StoredRecord } from './records.js';
import { decodeTotals, Tally, type Totals } from './totals.js';

/** Returns the totals, after checking that no batch up to `marker` was lost. It reads no other records. */
export async function checkBatches(database: Database, marker: number): Promise<Totals> {
  const found = (await readPage(database, rangeOf('totals'))).map(([, value]) => decodeTotals(value));
  if (found.length === 0) throw new StoreDamage('the record that counts the contents of the database is missing');
  const [totals] = found;
  if (found.length > 1) throw new StoreDamage(`the database has lost a write (batch ${totals.batch + 1})`);
  if (totals.batch < marker)
    throw new StoreDamage(
      `the newest writes are missing: the database ends with batch ${totals.batch}, but batch ${marker} was synced`,
    );
  return totals;
}

/** The state of `checkRecords` after a page. It is valid only while the database ends with the same batch. */
export interface RecordPosition extends Pick<Totals, 'batch' | 'records' | 'checksum'> {
  /** In hexadecimal. */
  readonly lastKey: string;
}

/** Returns the totals, after checking every record against them. It continues at `position` if that is still valid. */
export async function checkRecords(
  database: Database,
  marker: number,
  onPage?: (page: readonly StoredRecord[], percent: number, position: RecordPosition) => unknown,
  position?: RecordPosition,
): Promise<Totals> {
  const totals = await checkBatches(database, marker);
  const start = position?.batch === totals.batch ? position : undefined;
  const tally = new Tally(start?.records, start?.checksum);
  for await (const page of new Scan(database, start ? { gt: Buffer.from(start.lastKey, 'hex') } : {})) {
    tally.countPage(page);
    const { records, checksum } = tally;
    const percent = records >= totals.records ? 100 : Math.floor((100 * records) / totals.records);
    await onPage?.(page, percent, { batch: totals.batch, records, checksum, lastKey: page.at(-1)![0].toString('hex') });
  }
  tally.compare(totals);
  return totals;
}

/**
 * Checks that lookups return the metadata in a scan's page. A scan merges all levels by age, but a lookup takes the version in
 * the highest level, which is an older one if a compaction has separated the versions of a record.
 */
export async function checkLookups(database: Database, page: readonly StoredRecord[]): Promise<void> {
  // The records of logs are rarely rewritten, and looking them up would nearly double the time of a verification.
  const metadata = page.filter(([key]) => !isKind(key, 'log'));
  const values = await fetchRecords(
    database,
    metadata.map(([key]) => key),
  );
  const [key] = metadata.find(([, value], i) => !values[i]?.equals(value)) ?? [];
  if (key !== undefined) throw new StoreDamage(`an older version hides record ${key.toString('hex', 0, 64)}`);
}

/** Checks the tables of a database that this process has just written. A compaction may replace some meanwhile. */
export async function checkTables(database: Database, onTable?: (percent: number) => void): Promise<void> {
  const tables = tablesOf(database);
  for (const [i, { name }] of tables.entries()) {
    const bytes = await unlessMissing(readFile(join(database.location, name)));
    if (bytes !== null) checkTable(name, bytes);
    onTable?.(Math.floor((100 * (i + 1)) / tables.length));
  }
}
