/** Runs a few seeds of each profile and all regression seeds. `npm run test:long` runs thousands. */
import t from 'tap';
import { flagsOf, runSeed } from '../../../src/sim/run-seeds.js';
import type { Profile } from '../../../src/sim/scenario/fault-plan.js';
import { drawSwarm, type SwarmChoice } from '../../../src/sim/scenario/swarm.js';
import { Simulation } from '../../../src/sim/simulation.js';
import { recorded, runRecordedSeed } from '../../sim/recorded-seeds.js';

/**
 * Each entry has a profile, the number of consecutive seeds to run, and regression seeds. Seed 1 is skipped because its
 * cluster is large and slow to simulate.
 */
const SEEDS: readonly (readonly [Profile, number, readonly number[]])[] = [
  ['calm', 1, [87]],
  ['mixed', 6, [41, 68, 180, 243, 4330, 4691, 6955, 9606]],
  ['races', 3, [67, 111, 118, 4507, 60083]],
  ['one-way', 3, [81, 91, 126, 141, 689, 2308]],
  ['four', 3, [50, 136, 211, 216, 305, 1854, 6997]],
  ['busy', 2, [18, 50, 137]],
  ['rolling', 3, [16, 26, 36, 106]],
  ['slow', 3, []],
];

for (const [profile, first, regressions] of SEEDS) {
  t.test(`Simulation: all invariants hold in profile ${profile}`, async (t) => {
    let pairs = 0;
    // The regression seeds reproduce their failures only without patterns.
    const runs = [
      ...Array.from({ length: first }, (_, i) => ({ seed: i + 2, choice: { profile } })),
      ...regressions.map((seed) => ({ seed, choice: { profile, patterns: false } })),
    ];
    for (const { seed, choice } of runs) {
      const outcome = runSeed(seed, choice);
      pairs += outcome.pairs;
      for (const { invariant, text } of outcome.violations.slice(0, 1))
        t.fail(`${invariant}: ${text}; to reproduce: lumesh sim --seed ${seed}${flagsOf(choice)}`);
    }
    t.ok(pairs > 0, 'the seeds had deliveries to check');
  });
}

t.test('Simulation: the trace hash is equal for the same seed and differs between seeds', async (t) => {
  const [first, again] = [1, 2].map(() => [1, 2, 3].map((seed) => runSeed(seed).hash));
  t.strictSame(again, first);
  t.equal(new Set(first).size, 3);
});

t.test('Simulation: all invariants hold after a year of uptime', async (t) => {
  for (const profile of ['mixed', 'races', 'history', 'presence'] as const) {
    const swarm = { ...drawSwarm(4, { profile }), uptimeMs: 31_536_000_000 };
    t.strictSame(new Simulation(swarm).run().violations, [], profile);
  }
});

const ALL_FEATURES: SwarmChoice = { history: true, presence: true, zones: true };

/** Regression seeds. Each title states the behavior that the seed checks. */
const REGRESSIONS: readonly (readonly [title: string, seed: number, choice?: SwarmChoice])[] = [
  ['Relay: stops when the direct route is restored', 8255],
  ['Join: succeeds despite a death notice for a process that the accuser never met', 223, { profile: 'history' }],
  [
    'Join: succeeds despite a death notice for an unknown process, without history',
    224,
    { profile: 'history', history: false },
  ],
  ['Gap: is reported if a lost process is replaced before its death is detected', 311, { profile: 'presence' }],
  ['Gap: is reported if a lost process is replaced during a partition', 182, { profile: 'presence-split' }],
  ['Presence: hooks are notified once if three nodes die within 250 ms', 111, { profile: 'presence' }],
  ['Gap: is reported for a node that became ready during its handshake', 7300766, { profile: 'slow', history: true }],
  [
    'History: messages accepted on one side of a partition may be lost with that side',
    327,
    { profile: 'history-split' },
  ],
  [
    'History: a publish that waits for one leader and is accepted by another counts once',
    246,
    { profile: 'history-split' },
  ],
  [
    'Membership: a member is not declared dead because a node missed its refutation',
    1090,
    { profile: 'history-small' },
  ],
  [
    'History: a returning client receives nothing from a history that was lost',
    11007089,
    { profile: 'slow', history: true },
  ],
  ['Presence: a subscriber learns that a replayed member has left', 720077, ALL_FEATURES],
  ['History: a position issued before the two sides of a partition reconnect may be rejected', 720082, ALL_FEATURES],
  ['History: a replaced leader is not reported as the leader before the scan reaches its stream', 900089, ALL_FEATURES],
  ['Presence: clusters that started separately do not list each other’s members', 903697, ALL_FEATURES],
  [
    'History: a position that was assigned during a partition and delivered afterwards may be rejected',
    904315,
    ALL_FEATURES,
  ],
  ['Simulation: a partition includes the results of the turn that begins it', 8200073, { profile: 'history-split' }],
  [
    'Presence: a query omits the members of a node that is declared dead in the same turn',
    626,
    { history: true, presence: true, gateways: true },
  ],
  ['History: a position that a node reports just after all replicas were lost may be rejected', 8300174, ALL_FEATURES],
  ['Simulation: the final checks wait for a node that has yet to restart', 8000005, { profile: 'history' }],
  ['History: a backfilled message is counted after its subscriber has left', 931885, ALL_FEATURES],
  ['History: a backfilled message is counted after its subscriber has reconnected', 5550107, ALL_FEATURES],
  ['History: a backfilled message from an old epoch is counted once', 1730, { ...ALL_FEATURES, patterns: true }],
  ['Simulation: the final publishes to many channels fit a small queue', 693, { keys: true }],
];

for (const [title, seed, choice = {}] of REGRESSIONS) {
  t.test(`${title} (seed ${seed}${flagsOf(recorded(seed, choice))})`, async (t) => {
    t.strictSame(runRecordedSeed(seed, choice).violations, []);
  });
}
