import t from 'tap';
import { SeededRandom } from '../../src/sim/world/random.js';
import { HeadCache } from '../../src/storage/log/head-cache.js';

const keyOf = (i: number): Buffer => Buffer.from(`huser:${i}`);

t.test('HeadCache: returns the newest value of a key or nothing, while the ring wraps around', async (t) => {
  const random = new SeededRandom(Number(process.env.SEED ?? 1), 'heads');
  const below = (limit: number): number => random.uint32() % limit;
  const cache = new HeadCache(10_000);
  const model = new Map<number, Buffer>();
  const counts = { hits: 0, misses: 0, wrong: 0 };
  for (let step = 0; step < 50_000; step++) {
    const [changed, read] = [below(200), below(200)];
    if (below(10) === 0) {
      cache.delete(keyOf(changed));
      model.delete(changed);
    } else {
      model.set(changed, Buffer.alloc(below(100) === 0 ? below(6000) : below(100), `${step} `));
      cache.set(keyOf(changed), model.get(changed)!);
    }
    const found = cache.get(keyOf(read));
    counts[found === undefined ? 'misses' : model.get(read)?.equals(found) ? 'hits' : 'wrong']++;
  }
  t.equal(counts.wrong, 0);
  t.ok(counts.hits > 10_000 && counts.misses > 10_000, JSON.stringify(counts));
});

t.test('HeadCache: keeps nearly all heads that fit, however often one of them changes', async (t) => {
  const cache = new HeadCache(1_000_000);
  const keys = Array.from({ length: 8000 }, (_, i) => keyOf(i));
  for (const key of keys) cache.set(key, Buffer.alloc(90));
  for (let i = 0; i < 20_000; i++) cache.set(keys[0], Buffer.alloc(90 + (i % 4)));
  t.ok(keys.filter((key) => cache.get(key) !== undefined).length > 0.98 * keys.length);
});
