/** Compares `EntryLog` with a plain array as the model. */

import t from 'tap';
import { BlockAllocator } from '../../../../src/core/history/log/block-allocator.js';
import { BlockCursor } from '../../../../src/core/history/log/block-cursor.js';
import { type Entry, EntryLog } from '../../../../src/core/history/log/entry-log.js';
import fc from '../../../support/property.js';

type Content = Omit<Entry, 'offset' | 'at'>;

const content: fc.Arbitrary<Content> = fc
  .record({
    key: fc.oneof(fc.constantFrom('', '\ufeffk'), fc.string({ unit: 'grapheme', minLength: 1, maxLength: 20 })),
    by: fc.nat(0x7fffffff),
    seq: fc.nat(2 ** 48 - 1),
    binary: fc.boolean(),
    data: fc.oneof(
      fc.uint8Array({ maxLength: 400 }),
      fc.nat(400).map((length) => new Uint8Array(length)),
    ),
    headers: fc.oneof(fc.constant(''), fc.string({ unit: 'grapheme', maxLength: 300 })),
  })
  .map((entry) => (entry.key === '' ? entry : { ...entry, by: 0, seq: 0 }));

const NOBODY = { key: 'nobody', by: 0, seq: 0 };

type Step = ['push', Content[], number] | ['shift', number] | ['cut', number] | ['rest'] | ['compress'];
const step: fc.Arbitrary<Step> = fc.oneof(
  fc.tuple(fc.constant('push' as const), fc.array(content, { maxLength: 100 }), fc.nat(100_000)),
  fc.tuple(fc.constant('shift' as const), fc.nat(120)),
  fc.tuple(fc.constant('cut' as const), fc.nat(120)),
  fc.tuple(fc.constant('rest' as const)),
  fc.tuple(fc.constant('compress' as const)),
);

/** Starting offsets near zero and just below the 31-, 32- and 48-bit boundaries. */
const before = fc.oneof(
  fc.nat(200),
  fc.tuple(fc.constantFrom(31, 32, 48), fc.nat(200)).map(([bits, less]) => 2 ** bits - less),
);

t.test('EntryLog: behaves like an array under random appends, removals and reads', async (t) => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 12 }), before, fc.nat(150), (steps, ahead, limit) => {
      const blocks = new BlockAllocator();
      const log = new EntryLog(new BlockCursor(blocks));
      let list: Entry[] = [];
      let lastOffset = ahead;
      let at = 1000;
      const seen: [Entry, string][] = [];
      for (const [what, ...how] of steps) {
        if (what === 'push') {
          for (const entry of how[0] as Content[]) {
            // Timestamps have a resolution of 50 ms.
            at += 50 * ((how[1] as number) % 7);
            log.push(++lastOffset, entry, at);
            list.push({ ...entry, offset: lastOffset, at });
          }
        } else if (what === 'shift') {
          for (let left = Math.min(how[0] as number, list.length); left > 0; left--) {
            log.shift();
            list.shift();
          }
        } else if (what === 'cut') {
          lastOffset = Math.max(lastOffset - (how[0] as number), list[0]?.offset ?? lastOffset);
          log.truncate(lastOffset);
          list = list.filter(({ offset }) => offset <= lastOffset);
        } else if (what === 'rest') log.dropIndexes();
        else {
          log.compress();
          t.equal(log.find(list.at(-1) ?? NOBODY) !== undefined, list.length > 0);
        }
        t.equal(blocks.size, log.size);
        const from = (list[0]?.offset ?? lastOffset) + (limit % 20);
        t.strictSame(log.from(from, limit), list.filter(({ offset }) => offset >= from).slice(0, limit));
        t.equal(log.first, list[0]?.offset);
        if (list.length > 0) t.equal(log.firstAt, list[0].at);
        for (const entry of log.from(0, 3)) seen.push([entry, String(entry.data)]);
      }
      // Entries that were read must not be changed by later operations.
      for (const [entry, data] of seen) if (String(entry.data) !== data) t.fail('a payload has changed');
      for (const entry of list) {
        const found = list.findLast(
          ({ key, by, seq }) => key === entry.key && (key !== '' || (by === entry.by && seq === entry.seq)),
        );
        t.equal(log.find(entry), found?.offset);
      }
      const last = new Map<number, number>();
      for (const { key, by, seq } of list) if (key === '') last.set(by, Math.max(last.get(by) ?? 0, seq));
      t.strictSame(log.lastSeqByPublisher(), last);
      t.equal(blocks.size, log.size);
      log.clear();
      t.equal(blocks.size, 0);
    }),
    { numRuns: 60 },
  );
});

t.test('BlockAllocator: reuses freed blocks, never allocates a block twice and releases empty pages', async (t) => {
  const blocks = new BlockAllocator();
  const take = (count: number): number[] => Array.from({ length: count }, () => blocks.allocate());
  const pagesOf = (some: readonly number[]): number => new Set(some.map((block) => blocks.bytesOf(block))).size;
  const all = take(3 * 2048);
  t.strictSame([new Set(all).size, pagesOf(all), blocks.size], [6144, 3, 6144 * 132]);
  const [first, second, third] = [0, 1, 2].map((page) => all.slice(page * 2048, (page + 1) * 2048));
  const bytes = blocks.bytesOf(second[0]);
  blocks.release(first[5]);
  for (const block of second) blocks.release(block);
  t.equal(blocks.size, 4095 * 132);
  const again = take(2049);
  const used = [...first.filter((block) => block !== first[5]), ...third, ...again];
  t.strictSame([new Set(used).size, pagesOf(used)], [6144, 3]);
  t.notOk(
    again.some((block) => blocks.bytesOf(block) === bytes),
    'the empty page was released',
  );
  for (const block of used) blocks.release(block);
  t.equal(blocks.size, 0);
  t.equal(pagesOf(take(2048)), 1, 'the blocks fit in the one retained page');
});

t.test('EntryLog: rounds timestamps up, so that no entry or map key expires early', async (t) => {
  const log = new EntryLog(new BlockCursor(new BlockAllocator()));
  const content = { key: '', by: 0, seq: 0, binary: false, data: new Uint8Array(1), headers: '' };
  for (const [i, at] of [0.4, 21, 101].entries()) log.push(i + 1, content, at);
  t.strictSame(
    log.from(1).map(({ at }) => at),
    [1, 51, 101],
  );
});
