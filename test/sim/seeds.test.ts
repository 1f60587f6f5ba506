/** A few seeds of each kind, and every seed that ever failed. `npm run test:long` tries thousands. */
import t from 'tap';
import { flagsOf, runSeed } from '../../src/sim/run-seeds.js';
import type { Profile } from '../../src/sim/scenario/fault-plan.js';
import { drawSwarm, type SwarmChoice } from '../../src/sim/scenario/swarm.js';
import { Simulation } from '../../src/sim/simulation.js';

/** So many seeds from the second on (the first has a mesh that takes as long as all others), and those that once failed. */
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

for (const [profile, first, more] of SEEDS) {
  t.test(`the guarantee holds in seeds of the profile ${profile}`, async (t) => {
    let pairs = 0;
    // Those that failed did so before there were patterns, and are what they were without them.
    const runs = [
      ...Array.from({ length: first }, (_, i) => ({ seed: i + 2, choice: { profile } })),
      ...more.map((seed) => ({ seed, choice: { profile, patterns: false } })),
    ];
    for (const { seed, choice } of runs) {
      const outcome = runSeed(seed, choice);
      pairs += outcome.pairs;
      for (const { promise, text } of outcome.breaches.slice(0, 1))
        t.fail(`${promise}: ${text}; replay it: lumesh sim --seed ${seed}${flagsOf(choice)}`);
    }
    t.ok(pairs > 0, 'there was something to be kept');
  });
}

t.test('the same seed twice gives the same trace, another seed another', async (t) => {
  const [first, again] = [1, 2].map(() => [1, 2, 3].map((seed) => runSeed(seed).hash));
  t.same(again, first);
  t.equal(new Set(first).size, 3);
});

t.test('the guarantee holds as well where clocks have run for a year', async (t) => {
  for (const profile of ['mixed', 'races', 'history', 'presence'] as const) {
    const swarm = { ...drawSwarm(4, { profile }), uptimeMs: 31_536_000_000 };
    t.same(new Simulation(swarm).run().breaches, [], profile);
  }
});

/** Each broke the promise that its title names. */
const ONCE_BROKEN: readonly (readonly [title: string, seed: number, choice?: SwarmChoice])[] = [
  ['a detour through a third node ends when there is a direct way again', 8255],
  ['who is accused for a process that its accuser never met gets in', 223, { profile: 'history' }],
  ['and so it does without a history', 224, { profile: 'history', history: false }],
  ['a gap is raised also where a lost process is replaced before its end is known', 311, { profile: 'presence' }],
  ['and so it is where the mesh was split', 182, { profile: 'presence-split' }],
  ['presence is told once when three nodes die within 250 ms', 111, { profile: 'presence' }],
  [
    'a gap is raised also of a node that became ready in the middle of its handshake',
    7300766,
    { profile: 'slow', history: true },
  ],
  ['what a side of a split mesh accepted may end with it', 327, { profile: 'history-split' }],
  ['a publish that waited for a sequencer while another one took it counts once', 246, { profile: 'history-split' }],
  ['a member whose refutation somebody missed is not held for dead', 1090, { profile: 'history-small' }],
  ['who comes back gets nothing of a history that was lost since', 11007089, { profile: 'slow', history: true }],
];

for (const [title, seed, choice = {}] of ONCE_BROKEN) {
  t.test(`${title} (seed ${seed}${flagsOf(choice)})`, async (t) => {
    t.same(runSeed(seed, choice).breaches, []);
  });
}
