/** Makes LevelDB 1.20 end a table between two versions of a record, and then compact only that table. */
import { ok } from 'node:assert';
import { type Records, tamper } from './scenario.js';

const [TABLE_BYTES, BLOCK_BYTES] = [2_097_152, 32_768];
/** The lengths and the sequence number of an entry, and the end of a block. */
const FRAMING_BYTES = 21;

export async function recordsOf(directory: string): Promise<Records> {
  let all: [Buffer, Buffer][] = [];
  await tamper(directory, async (database) => {
    all = await database.iterator().all();
  });
  return new Map(all.map(([key, value]) => [key.toString('hex'), value]));
}

/**
 * Changes the records of a small store to `later` while a snapshot is open, as during a backup. LevelDB then returns the
 * earlier version of `key`. Resolves with false if a patched LevelDB returns the later one.
 */
export async function compactFaultily(directory: string, later: Records, key: Buffer): Promise<boolean> {
  let hasBug = true;
  await tamper(directory, async (database) => {
    const earlierValue = database.getSync(key)!;
    const previous = Buffer.concat([key.subarray(0, -1), Buffer.of(key.at(-1)! - 1, 0xff)]);
    const [first, large, small] = [Buffer.of(1), previous, Buffer.concat([previous, Buffer.of(0)])];
    // This table goes to level 2, and draws the first half of the split down there.
    await database.put(first, Buffer.of(0));
    await database.compactRange(first, first);
    const earlier = await database.keys().all();
    const snapshot = database.snapshot();
    for (const one of earlier) if (!later.has(one.toString('hex')) && !one.equals(first)) await database.del(one);
    for (const [one, value] of later) await database.put(Buffer.from(one, 'hex'), value);
    // The newest version of the key completes the block that completes the table.
    await database.put(large, Buffer.alloc(TABLE_BYTES - BLOCK_BYTES + 1000));
    await database.put(small, Buffer.alloc(BLOCK_BYTES - 1 - FRAMING_BYTES - small.length));
    await database.compactRange(key, key);
    await snapshot.close();
    await database.compactRange(first, large);
    for (const one of [first, large, small]) await database.del(one);
    hasBug = database.getSync(key)?.equals(earlierValue) ?? false;
    const isPatched = database.getProperty('leveldb.lookup-compaction') === 'off';
    ok(hasBug || isPatched, 'LevelDB returns the earlier version');
  });
  return hasBug;
}
