/** Helpers for tests of LevelDB's table files. */
import { appendFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import protobuf from 'protobufjs';
import { type Database, openDatabase, tablesOf } from '../../src/storage/files/database.js';
import { maskedCrc32c } from '../../src/storage/files/leveldb/crc32c.js';
import { Cursor } from '../../src/storage/files/leveldb/cursor.js';
import { readLogFile } from '../../src/storage/files/leveldb/log-file.js';
import { FIRST_KEY, LAST_KEY } from '../../src/storage/records/keys.js';

/** Returns true if a table that the database uses has this text. An iterator can keep other tables on the disk. */
export const tablesHoldText = (database: Database, text: string): boolean =>
  tablesOf(database).some(({ name }) => readFileSync(join(database.location, name)).includes(text));

/** Converts an object of records to a batch. A null value deletes its record. */
export const operationsOf = (records: Record<string, string | Buffer | null>) =>
  Object.entries(records).map(([name, value]) => {
    const key = Buffer.from(name, 'latin1');
    return value === null ? { type: 'del', key } : { type: 'put', key, value: Buffer.from(value) };
  });

/**
 * Adds tables to a closed database, from the oldest to the newest, and puts each at its level by editing the manifest. That
 * gives any layout on any build of LevelDB. Existing tables move to the deepest level. LevelDB would compact more than three
 * tables at level 0, so only a few tables may overlap.
 */
export async function addTables(path: string, tables: readonly (readonly [level: number, records: object])[]) {
  const database = await openDatabase(path, { createIfMissing: true });
  await database.compact(FIRST_KEY, LAST_KEY);
  const numbers = () => tablesOf(database).map(({ name }) => Number.parseInt(name, 10));
  const levels = new Map(numbers().map((number) => [number, 6]));
  for (const [level, records] of tables) {
    await database.batch(operationsOf(records));
    await database.compact(FIRST_KEY, FIRST_KEY);
    levels.set(Math.max(...numbers()), level);
  }
  await database.close();
  await (await openDatabase(path)).close();
  const manifest = join(path, readFileSync(join(path, 'CURRENT'), 'latin1').trim());
  const edit = protobuf.Writer.create();
  for (const cursor = new Cursor(readLogFile(readFileSync(manifest)).records[0]); cursor.hasMore;) {
    // The first record has the name of the comparator (tag 1), compaction pointers (5) and tables (7).
    const tag = cursor.number();
    const level = tag === 1 ? 0 : cursor.number();
    if (tag !== 7) cursor.take();
    else {
      const [number, bytes, first, last] = [cursor.number(), cursor.number(), cursor.take(), cursor.take()];
      edit.uint32(6).uint32(level).uint32(number);
      edit.uint32(7).uint32(levels.get(number)).uint32(number).uint32(bytes).bytes(first).bytes(last);
    }
  }
  const record = Buffer.concat([Buffer.of(0, 0, 0, 0, 0, 0, 1), edit.finish()]);
  record.writeUInt16LE(record.length - 7, 4);
  record.writeUInt32LE(maskedCrc32c(record, 6, record.length));
  appendFileSync(manifest, record);
}
