/** The memory of a record table: its allocation, its release, and the erasure of old content. */
import t from 'tap';
import { RecordBlock } from '../../../src/node/activity/timeline/record-block.js';
import { fingerprint, RecordTable } from '../../../src/node/activity/timeline/record-table.js';

const KIB = 1024;
const SLOT_BYTES = 128;
const BLOCK_BYTES = 256 * KIB;

const add = (table: RecordTable, key: string, at: number): void => table.add(key, at).writeText(key).clearRest();
const erase = (table: RecordTable, time: number): void => void [...table.eraseBefore(time)];
const names = (prefix: string, count: number): string[] => Array.from({ length: count }, (_, i) => `${prefix}:${i}`);

function keysOf(table: RecordTable): string[] {
  const keys: string[] = [];
  void [...table.scan({ from: 0, to: 1000 }, (record) => keys.push(record.readText()))];
  return keys.sort();
}

/** Returns the content of a slot that follows its first text. */
function restOf(block: RecordBlock, slot: number): number[] {
  const used = 1 + block.seek(slot).readText().length;
  return Array.from({ length: Math.floor((SLOT_BYTES - used) / 4) }, () => block.readCount()).filter(Boolean);
}

t.test('RecordTable: allocates memory only for the rings in use, and never more than its limit', async (t) => {
  const large = new RecordTable(16_384 * KIB, SLOT_BYTES);
  t.equal(large.allocatedBytes, 0);
  for (const key of names('user', 100)) add(large, key, 1);
  t.equal(large.allocatedBytes, BLOCK_BYTES);
  const small = new RecordTable(301 * KIB, SLOT_BYTES);
  for (const key of names('user', 3000)) add(small, key, 1);
  t.equal(small.allocatedBytes, 300 * KIB);
});

t.test(
  'RecordTable: erasing frees the memory of expired records and keeps the others, also a second time',
  async (t) => {
    const table = new RecordTable(2048 * KIB, SLOT_BYTES);
    for (const at of [10, 20]) {
      const kept = names(`kept-${at}`, 50);
      for (const key of names('old', 1000)) add(table, key, at);
      for (const key of kept) add(table, key, at + 1);
      t.ok(table.allocatedBytes > 4 * BLOCK_BYTES);
      erase(table, at + 1);
      t.equal(table.allocatedBytes, BLOCK_BYTES);
      t.strictSame(keysOf(table), kept.toSorted());
      const added = names('new', 200);
      for (const key of added) add(table, key, at + 1);
      t.strictSame(keysOf(table), [...kept, ...added].sort());
    }
    erase(table, 100);
    t.strictSame([table.allocatedBytes, keysOf(table)], [0, []]);
  },
);

t.test('RecordTable: a ring reports no loss after all its records have expired', async (t) => {
  const table = new RecordTable(0, SLOT_BYTES);
  for (let i = 0; i < 17; i++) add(table, 'busy', 1);
  t.equal(table.completeSince(fingerprint('busy')), 1);
  erase(table, 2);
  for (let i = 0; i < 16; i++) add(table, 'busy', 2);
  t.equal(table.completeSince(fingerprint('busy')), 0);
});

t.test('RecordBlock: neither a move nor a shorter record leaves old content in a slot', async (t) => {
  const [first, second] = [new RecordBlock(2, SLOT_BYTES), new RecordBlock(1, SLOT_BYTES)];
  for (const slot of [0, 1]) first.seek(slot).writeText('x'.repeat(100)).clearRest();
  first.move(1, 1, second, 0);
  t.strictSame([first.seek(1).readText(), restOf(first, 1)], ['', []]);
  t.equal(second.seek(0).readText(), 'x'.repeat(100));
  for (const block of [first, second]) {
    block.seek(0).writeText('abc').clearRest();
    t.strictSame(restOf(block, 0), []);
  }
});

t.test('RecordTable: refuses sizes that its layout cannot represent', async (t) => {
  t.throws(() => new RecordTable(0, 100).add('a', 1), /multiple of 8/);
  t.throws(() => new RecordTable(2 ** 30, SLOT_BYTES), /16 bits/);
});
