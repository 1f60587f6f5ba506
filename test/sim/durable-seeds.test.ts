/** Runs a few seeds of `lumesh sim --durable`. history-rules.test.ts shows that each of its safety rules is necessary. */
import t from 'tap';
import { runDurableSeed, runDurableSim } from '../../src/sim/durable/run-seeds.js';

t.test('Durable simulation: a seed always produces the same run', async (t) => {
  t.strictSame(runDurableSeed(2, { nodes: 3 }), runDurableSeed(2, { nodes: 3 }));
});

t.test('runDurableSim: prints the violation and the command to reproduce a failing seed', async (t) => {
  const lines: string[] = [];
  const options = { seeds: 1, nodes: 3, profile: 'stragglers', without: 'durable-sync-first' };
  const print = (text: string): void => void lines.push(text);
  t.equal(runDurableSim(options, print), 'failed');
  t.match(lines.join('\n'), /VIOLATION at [\d.]+ ms/);
  t.equal(
    lines.at(-1),
    'to reproduce: lumesh sim --seed 1 --durable --nodes 3 --profile stragglers --without durable-sync-first',
  );
  t.equal(runDurableSim({ seeds: 1, profile: 'races' }, print), 'unknown-profile');
});
