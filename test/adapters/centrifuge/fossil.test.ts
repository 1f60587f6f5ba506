/** Checks the delta encoder against the decoder of the fossil-delta package, and the store of delta bases. */
import { applyDelta } from 'fossil-delta';
import t from 'tap';
import { DeltaBases, MAX_DELTA_BYTES } from '../../../src/adapters/centrifuge/wire/delta-bases.js';
import { createDelta } from '../../../src/adapters/centrifuge/wire/fossil.js';
import fc from '../../support/property.js';

/** JSON arrays of 30,000 numbers that are mostly zeros, on which the package's own encoder takes 100 ms and more. */
const sparse = (period: number): Buffer =>
  Buffer.from(JSON.stringify(Array.from({ length: 30_000 }, (_, i) => (i % period === 0 ? i % 7 : 0))));

t.test('createDelta: the reference decoder restores the target', async (t) => {
  const piece = fc.oneof(
    fc.uint8Array({ maxLength: 90, size: 'max' }),
    fc.uint8Array({ max: 1, maxLength: 90, size: 'max' }),
  );
  const order = fc.array(fc.nat(7), { maxLength: 30, size: 'max' });
  await fc.assert(
    fc.property(fc.array(piece, { minLength: 8, maxLength: 8 }), order, order, (pieces, first, second) => {
      const [source, target] = [first, second].map((indexes) => Buffer.concat(indexes.map((i) => pieces[i])));
      return target.equals(applyDelta<Uint8Array>(source, createDelta(source, target)));
    }),
    { numRuns: 1000 },
  );
  t.pass('1,000 random pairs');
});

t.test('createDelta: copies moved blocks and reads repetitive payloads a bounded number of times', async (t) => {
  const blocks = await fc.sample(fc.noBias(fc.uint8Array({ minLength: 1000, maxLength: 1000 })), { numRuns: 3 });
  t.ok(createDelta(Buffer.concat(blocks), Buffer.concat([Buffer.from('new'), ...blocks.toReversed()])).length < 50);
  const [source, target] = [sparse(997), sparse(1009)];
  let reads = 0;
  const counted = new Proxy(source, {
    get(bytes, key) {
      if (key !== 'length') reads++;
      return bytes[key as never];
    },
  });
  const delta = createDelta(counted, target);
  t.ok(target.equals(applyDelta<Uint8Array>(source, delta)));
  t.ok(delta.length < target.length / 20);
  t.ok(reads < 3 * source.length, `${reads} reads`);
});

t.test('DeltaBases: stores one copy per scope and payload, and discards the oldest at the limit', async (t) => {
  const bases = new DeltaBases(5000);
  const [first, again, second] = ['a', 'a', 'b'].map((scope) => bases.add(scope, Buffer.alloc(1000)));
  t.equal(first, again);
  t.equal(bases.get(first)?.length, 1000);
  bases.add('c', Buffer.alloc(1000));
  t.strictSame([bases.get(first), bases.get(second)?.length], [undefined, 1000]);
  t.equal(bases.add('d', Buffer.alloc(MAX_DELTA_BYTES + 1)), '');
});
