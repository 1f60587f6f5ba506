/** Runs a few seeds with maps. `lumesh sim --maps` and `lumesh sim --durable --maps` run more. */
import t from 'tap';
import { runDurableSeed } from '../../../src/sim/durable/run-seeds.js';
import { runSeed } from '../../../src/sim/run-seeds.js';
import { Trace } from '../../../src/sim/trace.js';

const REACHED = [
  'map reads: ok',
  'map subscribes: recovered',
  'map subscribes: whole map',
  'map writes: key_not_found',
];

for (const [kind, run] of [
  ['in memory', runSeed],
  ['on disk', runDurableSeed],
] as const)
  t.test(`Maps ${kind}: keep their guarantees under faults`, async (t) => {
    const reached = new Set<string>();
    for (const seed of [1, 2, 3]) {
      const { violations, coverage } = run(seed, { maps: true });
      t.strictSame(violations, [], `seed ${seed}`);
      for (const name of coverage.keys()) reached.add(name);
    }
    for (const name of REACHED) t.ok(reached.has(name), name);
  });

t.test('Trace: records a frame with a short payload, so that a seed with maps can be replayed', async (t) => {
  const trace = new Trace(true);
  for (const data of [new Uint8Array(0), Uint8Array.of(0, 0, 0, 7)]) trace.frame(0, 'a', 'b', { kind: 'append', data });
  t.strictSame(
    trace.lines.map(({ text }) => text),
    ['← b append data=(0 bytes)', '← b append data=#7'],
  );
});
