/** Runs a few seeds of `lumesh sim --durable`. history-rules.test.ts shows that each of its safety rules is necessary. */
import t from 'tap';
import { runDurableSeed, runDurableSim } from '../../src/sim/durable/run-seeds.js';
import { DURABLE_PROFILES, drawDurableScenario } from '../../src/sim/durable/scenario.js';
import { DurableSimulation } from '../../src/sim/durable/simulation.js';

t.test(
  'Durable simulation: no invariant is violated in any profile, and faults reach the protocol windows',
  async (t) => {
    const reached = new Set<string>();
    for (const [i, profile] of DURABLE_PROFILES.entries()) {
      const { violations, coverage } = runDurableSeed(i + 1, { profile });
      t.strictSame(violations, [], profile);
      for (const name of coverage.keys()) reached.add(name);
    }
    for (const name of ['faults between prepare and activation', 'faults during a transfer', 'unsynced batches lost'])
      t.ok(reached.has(name), name);
  },
);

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

t.test(
  'Durable simulation: keeps the first message of a channel that both branches of a cluster created',
  async (t) => {
    const { violations } = runDurableSeed(772_086, { profile: 'reverted' });
    t.strictSame(violations, []);
  },
);

t.test('Durable simulation: does not activate a roster that a slow disk has not synced', async (t) => {
  t.strictSame(runDurableSeed(20_000_097, { profile: 'mistakes' }).violations, []);
});

t.test('Durable simulation: does not attribute the terms of a reset or a slow disk to a rejected link', async (t) => {
  for (const seed of [307, 309]) {
    const { violations, coverage } = runDurableSeed(seed, { profile: 'slow' });
    t.strictSame(violations, []);
    t.ok(coverage.has('rejected links'));
  }
});

t.test('Durable simulation: only a replica that was stopped during an erasure may lack its tombstone', async (t) => {
  t.strictSame(runDurableSeed(562, { erasure: true }).violations, []);
  const { violations } = runDurableSeed(562, { erasure: true }, 'durable-erase-before-confirm');
  t.equal(violations[0]?.invariant, 'confirmed erasures are stored');
});

t.test('Durable simulation: does not count the drift of a clock before a crash as downtime', async (t) => {
  t.strictSame(runDurableSeed(20_001_535, { profile: 'stragglers' }).violations, []);
});

t.test('Durable simulation: a channel continues after the entries that only forgotten disks held', async (t) => {
  t.strictSame(runDurableSeed(32_001_270, { profile: 'disaster' }).violations, []);
});

t.test('Durable simulation: allows a deleted stream to return with a reverted disk after a power loss', async (t) => {
  for (const seed of [1_001_091, 1_001_881]) t.strictSame(runDurableSeed(seed).violations, [], String(seed));
});

t.test('Durable simulation: a channel continues from an outdated copy if all newer ones are lost', async (t) => {
  t.strictSame(runDurableSeed(4_008_468).violations, []);
});

t.test('Durable simulation: an earlier shutdown stops no node while a reverted disk is repaired', async (t) => {
  t.strictSame(runDurableSeed(4_039_223).violations, []);
});

t.test('Durable simulation: allows a consumer to start again after nodes of release 0.4.0 have returned', async (t) => {
  t.strictSame(runDurableSeed(5_001_218).violations, []);
});

t.test('Durable simulation: allows a stream to lose the data that only forgotten disks held', async (t) => {
  t.strictSame(runDurableSeed(5_015_093).violations, []);
});

t.test('Durable simulation: allows an expired channel to return with a reverted disk after a power loss', async (t) => {
  t.strictSame(runDurableSeed(5_015_640).violations, []);
});

t.test('Durable simulation: an operator forgets the only disk that a failed purge did not reach', async (t) => {
  t.strictSame(runDurableSeed(6_012_970).violations, []);
});

t.test('Durable simulation: waits for a node with a full disk only after its pause has ended', async (t) => {
  t.strictSame(runDurableSeed(8_002_151).violations, []);
});

t.test('Durable simulation: a new member with outdated rules does not move a durable channel to memory', async (t) => {
  t.strictSame(runDurableSeed(61_017_371).violations, []);
});

t.test('Durable simulation: the final checks wait for a purge that timed out in transit', async (t) => {
  t.strictSame(runDurableSeed(62_016_053).violations, []);
});

t.test('Durable simulation: the final checks wait for a map write behind an idempotency key', async (t) => {
  t.strictSame(runDurableSeed(61_002_061, { maps: true }).violations, []);
});

t.test('Durable simulation: expects no copy from an older leader whose disk never wrote the entry', async (t) => {
  for (const seed of [61_001_020, 72_000_440]) t.strictSame(runDurableSeed(seed, { forwarding: true }).violations, []);
});

t.test('Durable simulation: reports a current leader that sets no cursor while older nodes are running', async (t) => {
  const sim = new DurableSimulation(drawDurableScenario(72_000_440, { forwarding: true }));
  const { onStart } = sim.cluster;
  sim.cluster.onStart = (node) => {
    onStart(node);
    node.mesh.consumers.forwarding.appended = () => {};
  };
  t.match(sim.run().violations, [{ text: /was not forwarded/ }]);
});
