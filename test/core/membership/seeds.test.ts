/** Creates Seeds with a stub resolver. `run` advances the clock and returns the times of the lookups. */
import t from 'tap';
import { Seeds } from '../../../src/core/membership/seeds.js';
import type { Resolution } from '../../../src/core/ports.js';
import { testClock } from '../test-clock.js';

function createSeeds(seeds: string[], resolve: (text: string) => Resolution, state: 'joining' | 'alone' | 'together') {
  const { clock, pass } = testClock();
  const lookups: number[] = [];
  const found: string[] = [];
  const all = new Seeds(
    { seedsRefusedMs: 2000, redialMinMs: 100, redialMaxMs: 5000, lookUpMs: 30_000 },
    {
      clock,
      random: { fraction: () => 0.5, uint32: () => 0 },
      names: {
        resolve: (text: string, done: (resolution: Resolution) => void) => {
          lookups.push(clock.now());
          done(resolve(text));
        },
      },
      state: () => state,
      found: (addresses) => void found.push(addresses.join(' ')),
    },
  );
  all.start(seeds);
  const run = (ms: number): number[] => {
    pass(ms);
    return lookups.splice(0);
  };
  return { all, found, run };
}
const resolved = (...addresses: string[]): Resolution => ({ ok: true, addresses });

t.test('Seeds: resolves names most often while joining, less often while alone, and rarely in a mesh', async (t) => {
  for (const [state, lookups] of [
    ['joining', [0, 1000, 2000]],
    ['alone', [0, 5000, 10_000]],
    ['together', [0, 30_000, 60_000]],
  ] as const) {
    const { all, run } = createSeeds(['a:1'], () => resolved('1.1.1.1:1'), state);
    t.strictSame(run(lookups[2]), lookups);
    all.stop();
    t.strictSame(run(100_000), []);
  }
});

t.test('Seeds: retries a failed lookup with exponential backoff and keeps the last resolved addresses', async (t) => {
  let isDown = true;
  const resolve = (): Resolution => (isDown ? { ok: false, why: 'no such name' } : resolved('1.1.1.1:1'));
  const { all, found, run } = createSeeds(['a:1'], resolve, 'alone');
  t.strictSame(all.problems(), ['seed a cannot be resolved (no such name), tried 1 time']);
  t.strictSame(run(1500), [0, 100, 300, 700, 1500]);
  t.strictSame(all.problems(), ['seed a cannot be resolved (no such name), tried 5 times']);
  isDown = false;
  run(1600);
  t.strictSame([all.addresses(), all.problems()], [['1.1.1.1:1'], []]);
  isDown = true;
  run(5000);
  t.strictSame([all.addresses(), all.problems()], [['1.1.1.1:1'], []]);
  t.equal(found.filter((addresses) => addresses !== '').length, 1, 'the address is reported once');
});

t.test('Seeds: deduplicates addresses and reports only new ones', async (t) => {
  let next = ['x:1', 'y:1'];
  const { all, found, run } = createSeeds(['a:1', 'b:1', 'a:1'], () => resolved(...next), 'joining');
  t.equal(all.count, 2);
  t.strictSame(all.addresses(), ['x:1', 'y:1']);
  next = ['y:1', 'z:1'];
  run(1000);
  t.strictSame(all.addresses(), ['y:1', 'z:1']);
  t.strictSame(found, ['x:1 y:1', '', 'z:1', '']);
});
