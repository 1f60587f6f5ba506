/** Channels with history and with presence under faults: a few seeds of each kind. */
import t from 'tap';
import { flagsOf, runSeed } from '../../src/sim/run-seeds.js';
import { quietSwarm } from '../../src/sim/scenario/baseline.js';
import { drawSwarm, type SwarmChoice } from '../../src/sim/scenario/swarm.js';
import { Simulation } from '../../src/sim/simulation.js';

/** First so many seeds, and those that once failed. */
const SEEDS: readonly (readonly [SwarmChoice, number, readonly number[]])[] = [
  [{ profile: 'history' }, 5, []],
  [{ profile: 'history-split' }, 5, [14, 25]],
  [{ profile: 'history-small' }, 5, [36, 115, 277, 10000121, 18000543]],
  [{ profile: 'history-keys' }, 4, []],
  [{ profile: 'history-removed' }, 3, [381, 521]],
  [{ profile: 'rolling', history: true }, 3, []],
  [{ profile: 'rolling', history: true, patterns: true }, 0, [10000024, 12000000]],
  [{ history: true, presence: true }, 2, [80097]],
];

for (const [choice, first, more] of SEEDS) {
  t.test(`nothing is lost and nothing comes twice:${flagsOf(choice)}`, async (t) => {
    let recovered = 0;
    for (const seed of [...Array.from({ length: first }, (_, i) => i + 1), ...more]) {
      const outcome = runSeed(seed, choice);
      recovered += outcome.recovered;
      for (const { promise, text } of outcome.breaches.slice(0, 1))
        t.fail(`${promise}: ${text}; replay it: lumesh sim --seed ${seed}${flagsOf(choice)}`);
    }
    t.ok(recovered > 0, 'clients came back and had everything');
  });
}

for (const [profile, seeds] of [
  ['presence', [1, 2, 58, 68, 407, 1114, 1799, 11000284, 14000331]],
  ['presence-split', [1, 2, 107, 70059]],
] as const) {
  t.test(
    `everybody who asks or follows knows who is there, and the world outside is told once: ${profile}`,
    async (t) => {
      for (const seed of seeds) {
        for (const { promise, text } of runSeed(seed, { profile }).breaches.slice(0, 1))
          t.fail(`${promise}: ${text}; replay it: lumesh sim --seed ${seed} --profile ${profile}`);
      }
    },
  );
}

t.test('a sequencer that stood still while others went on costs no channel its past', async (t) => {
  for (const timersFirst of [false, true]) {
    const history = { ...drawSwarm(1, { profile: 'history' }).history!, channels: 6, publishMs: 10, burst: 1 };
    const turns = { longShare: 0, spanMs: 0, timersFirst };
    const simulation = new Simulation(quietSwarm({ activeMs: 30_000, tuning: { profile: 'lan' }, history, turns }));
    const { cluster, time } = simulation;
    time.at(10_000, null, () => cluster.stall(cluster.sites[0], 15_000));
    t.same(simulation.run().breaches, []);
    for (const { name, counters } of cluster.nodes)
      t.notOk(counters.has('history_roots_total diverged'), `${name} found that two sides had written`);
  }
});

const OF_HISTORY: ReadonlySet<string> = new Set([
  'historyRules',
  'replicaState',
  'append',
  'appended',
  'replicate',
  'replicateAck',
  'dropReplica',
  'dropReplicaAck',
  'fetchLog',
  'fetchLogResponse',
  'read',
  'readAnswer',
  'streamPosition',
  'notifyOffset',
  'presenceUpdate',
  'presenceDigest',
  'presenceResync',
]);

t.test('a mesh without rules of history sends no frame of it', async (t) => {
  const simulation = new Simulation(drawSwarm(3));
  const { network } = simulation;
  const { watch } = network;
  let frames = 0;
  network.watch = (to, from, lane, batch, sentAt) => {
    watch(to, from, lane, batch, sentAt);
    for (const frame of batch) {
      frames++;
      if (OF_HISTORY.has(frame.kind) || (frame.kind === 'publish' && frame.epoch !== ''))
        t.fail(`${frame.kind} was sent`);
    }
  };
  t.same(simulation.run().breaches, []);
  t.ok(frames > 1000, `${frames} frames were looked at`);
});
