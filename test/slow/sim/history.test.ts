/** Runs a few seeds of each history and presence profile. */
import t from 'tap';
import { flagsOf, runSeed } from '../../../src/sim/run-seeds.js';
import { quietSwarm } from '../../../src/sim/scenario/baseline.js';
import { drawSwarm, type SwarmChoice } from '../../../src/sim/scenario/swarm.js';
import { Simulation } from '../../../src/sim/simulation.js';

/** Each entry has the scenario options and the number of consecutive seeds to run. */
const SEEDS: readonly (readonly [SwarmChoice, number])[] = [
  [{ profile: 'history' }, 5],
  [{ profile: 'history-split' }, 5],
  [{ profile: 'history-small' }, 5],
  [{ profile: 'history-keys' }, 4],
  [{ profile: 'history-removed' }, 3],
  [{ profile: 'rolling', history: true }, 3],
  [{ history: true, presence: true }, 2],
];

for (const [choice, count] of SEEDS) {
  t.test(`History: no message is lost or duplicated with${flagsOf(choice)}`, async (t) => {
    let recovered = 0;
    for (let seed = 1; seed <= count; seed++) {
      const outcome = runSeed(seed, choice);
      recovered += outcome.recovered;
      for (const { invariant, text } of outcome.violations.slice(0, 1))
        t.fail(`${invariant}: ${text}; to reproduce: lumesh sim --seed ${seed}${flagsOf(choice)}`);
    }
    t.ok(recovered > 0, 'some clients reconnected and recovered');
  });
}

for (const profile of ['presence', 'presence-split'] as const) {
  t.test(`Presence: lists and watchers are accurate and hooks are notified once in profile ${profile}`, async (t) => {
    for (const seed of [1, 2, 3]) {
      for (const { invariant, text } of runSeed(seed, { profile }).violations.slice(0, 1))
        t.fail(`${invariant}: ${text}; to reproduce: lumesh sim --seed ${seed} --profile ${profile}`);
    }
  });
}

t.test('History: a leader that resumes after being replaced causes no history reset', async (t) => {
  for (const timersFirst of [false, true]) {
    const history = { ...drawSwarm(1, { profile: 'history' }).history!, channels: 6, publishMs: 10, burst: 1 };
    const turns = { longShare: 0, spanMs: 0, timersFirst };
    const simulation = new Simulation(quietSwarm({ activeMs: 30_000, tuning: { profile: 'lan' }, history, turns }));
    const { cluster, time } = simulation;
    time.at(10_000, null, () => cluster.stall(cluster.sites[0], 15_000));
    t.strictSame(simulation.run().violations, []);
    for (const { name, counters } of cluster.nodes)
      t.notOk(counters.has('history_roots_total diverged'), `${name} detected no diverged replicas`);
  }
});

const HISTORY_FRAMES: ReadonlySet<string> = new Set([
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

t.test('History: a cluster without history policies sends no history frames', async (t) => {
  const simulation = new Simulation(drawSwarm(3));
  const { network } = simulation;
  const { watch } = network;
  let frames = 0;
  network.watch = (to, from, lane, batch, sentAt) => {
    watch(to, from, lane, batch, sentAt);
    for (const frame of batch) {
      frames++;
      if (HISTORY_FRAMES.has(frame.kind) || (frame.kind === 'publish' && frame.epoch !== ''))
        t.fail(`${frame.kind} was sent`);
    }
  };
  t.strictSame(simulation.run().violations, []);
  t.ok(frames > 1000, `${frames} frames were checked`);
});
