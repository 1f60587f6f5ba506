/** Converts a store of format 1 that is larger than the fixtures, which fit into one page. */
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { crc32 } from 'node:zlib';
import t from 'tap';
import { openDatabase } from '../../../src/storage/files/database.js';
import { writeFormat, writeMarker } from '../../../src/storage/files/layout.js';
import { countRecord } from '../../../src/storage/offline/format-1/records.js';
import { STORAGE_PROTO } from '../../../src/storage/records/node-record.js';
import { entry, reopen } from '../../storage/stores.js';
import { temporaryDirectory } from '../../support/directories.js';

async function writeFormat1(directory: string, records: readonly object[]): Promise<void> {
  const database = await openDatabase(join(directory, 'db'), { createIfMissing: true });
  const batch = database.batch();
  const put = (name: string, type: string, message: object): void => {
    const bytes = STORAGE_PROTO.lookupType(`lumesh.storage.${type}`).encode(message).finish();
    const value = Buffer.concat([Buffer.alloc(4), bytes]);
    value.writeUInt32LE(crc32(bytes, crc32(name)));
    batch.put(Buffer.from(name), value);
  };
  const totals = { batch: 1, count: 0, checksum: 0 };
  for (const [i, record] of records.entries()) {
    put((i + 1).toString(16).padStart(14, '0'), 'Record', record);
    countRecord(totals, i + 1);
  }
  put('totals', 'Totals', totals);
  await batch.write().finally(() => database.close());
  await writeFormat(directory, 1);
  await writeMarker(directory, 1);
}

t.test('Conversion: a store of many pages arrives whole', async (t) => {
  const [directory, channels] = [temporaryDirectory(t), ['a', 'b', 'c']];
  const entries = Array.from({ length: 9000 }, (_, i) => [
    i + 11,
    { ...entry(i), key: i % 100 === 0 ? `key-${i}` : '' },
  ]);
  const epochHistory = [{ epoch: 'first', from: 1, unverified: false }];
  const head = { term: 1, epochHistory, lastOffset: 9010, size: 10_000, ttlMs: 60_000, time: entry(0).time };
  await writeFormat1(
    directory,
    channels.flatMap((channel) => [
      { stream: { channel, ...head } },
      ...entries.map(([offset, one]) => ({ entry: { channel, offset, ...one } })),
    ]),
  );
  const found = (await reopen(directory)).channels.map((channel) => channel.entries);
  t.ok(isDeepStrictEqual(found, [entries, entries, entries]));
});
