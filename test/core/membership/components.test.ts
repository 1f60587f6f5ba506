import t from 'tap';
import type { MemberRecord, MembershipFrame } from '../../../src/core/frames/index.js';
import { GossipQueue, retransmits } from '../../../src/core/membership/broadcast-queue.js';
import { Gossiper } from '../../../src/core/membership/gossip.js';
import { LocalHealth } from '../../../src/core/membership/local-health.js';
import { Suspicion } from '../../../src/core/membership/suspicion.js';
import { PROFILES } from '../../../src/core/membership/timing-profiles.js';
import { Tombstones } from '../../../src/core/membership/tombstones.js';
import { sample, shuffled } from '../../../src/core/util/random.js';
import { SeededRandom } from '../../../src/sim/world/random.js';
import { record as recordOf } from '../record.js';
import { testClock } from '../test-clock.js';
import { name } from './test-cluster.js';

const record = (nodeId: string, incarnation = 0): MemberRecord => recordOf(nodeId, { incarnation });

t.test(
  'Suspicion: the timeout starts at the maximum and falls to the minimum with independent confirmations',
  async (t) => {
    const suspicion = new Suspicion(PROFILES.lan, 10, 'a', 1000);
    t.equal(suspicion.deadline(), 1000 + 8000);
    t.notOk(suspicion.confirm('a'), 'the first accuser cannot confirm its own suspicion');
    t.ok(suspicion.confirm('b'));
    const once = suspicion.deadline();
    t.ok(once < 9000 && once > 5000);
    t.notOk(suspicion.confirm('b'));
    t.ok(suspicion.confirm('c'));
    t.equal(suspicion.deadline(), 1000 + 4000);
    t.notOk(suspicion.confirm('d'), 'further confirmations are not gossiped');
  },
);

t.test('Suspicion: starts with the minimum timeout in a mesh of two', async (t) => {
  t.equal(new Suspicion(PROFILES.lan, 2, 'a', 0).deadline(), 4000);
});

t.test('Suspicion: accepts one confirmation in a mesh of three and two in a larger mesh', async (t) => {
  for (const [members, others] of [
    [3, 1],
    [4, 2],
    [50, 2],
  ]) {
    const suspicion = new Suspicion(PROFILES.lan, members, 'a', 0);
    const confirmed = ['a', '', 'b', 'b', 'c', 'd'].filter((accuser) => suspicion.confirm(accuser));
    t.strictSame(confirmed, ['b', 'c'].slice(0, others));
  }
});

t.test('Suspicion: the timeout grows with the logarithm of the mesh size', async (t) => {
  t.equal(new Suspicion(PROFILES.lan, 100, 'a', 0).deadline(), 2 * new Suspicion(PROFILES.lan, 10, 'a', 0).deadline());
});

t.test('Suspicion: a refused connection shortens the timeout until the suspect is reached', async (t) => {
  const suspicion = new Suspicion(PROFILES.lan, 10, 'a', 0);
  suspicion.refused(500);
  t.equal(suspicion.deadline(), 500);
  suspicion.reached();
  t.equal(suspicion.deadline(), 8000);
});

t.test(
  'LocalHealth: the multiplier rises with missed nacks and event-loop delay, and falls with successful probes',
  async (t) => {
    const health = new LocalHealth(250);
    t.equal(health.multiplier, 1);
    health.probeFailed(3, 3);
    t.equal(health.multiplier, 1, 'a failed probe with all nacks received leaves the multiplier unchanged');
    health.probeFailed(3, 1);
    t.equal(health.multiplier, 3, 'each missed nack raises the multiplier');
    health.loopDelay(249);
    t.equal(health.multiplier, 3);
    health.loopDelay(499);
    t.equal(health.multiplier, 4);
    health.loopDelay(500);
    t.equal(health.multiplier, 6);
    for (let i = 0; i < 50; i++) health.probeFailed(0, 0);
    t.equal(health.multiplier, 9, 'the multiplier is at most 9');
    for (let i = 0; i < 50; i++) health.probeSucceeded();
    t.equal(health.multiplier, 1);
  },
);

t.test('GossipQueue: sends the least transmitted updates first and removes them at the retransmit limit', async (t) => {
  const queue = new GossipQueue();
  for (const id of ['a', 'b', 'c']) queue.add(record(id));
  const maxBytes = 2 * 70;
  const seen = [queue.take(maxBytes, 2), queue.take(maxBytes, 2), queue.take(maxBytes, 2)].map((taken) =>
    taken.map(({ nodeId }) => nodeId),
  );
  t.strictSame(seen.flat().sort(), ['a', 'a', 'b', 'b', 'c', 'c']);
  t.equal(queue.size, 0);
  t.strictSame(queue.take(maxBytes, 2), []);
});

t.test('GossipQueue: respects the byte limit and holds one update per node', async (t) => {
  const queue = new GossipQueue();
  for (let i = 0; i < 500; i++) queue.add(record(name(i)));
  queue.add(record(name(0), 3));
  t.equal(queue.size, 500);
  const taken = queue.take(1400, 4);
  t.ok(taken.length > 10 && taken.length < 30, `${taken.length} records`);
  t.equal(taken[0].incarnation, 3, 'the newest update comes first');
  t.equal(queue.take(1, 4).length, 1, 'at least one record is returned');
});

t.test('retransmits: grows with the logarithm of the mesh size', async (t) => {
  t.strictSame(
    [2, 9, 99, 999].map((members) => retransmits(4, members)),
    [2, 4, 8, 12],
  );
});

t.test('Tombstones: expire by age, even if no new tombstone is added', async (t) => {
  const forgotten: string[] = [];
  const tombstones = new Tombstones(1000, 10, (nodeId) => void forgotten.push(nodeId));
  tombstones.add(record('a'), 0, true);
  tombstones.add(record('b'), 900, false);
  tombstones.add(record('c'), 1500, true);
  t.equal(tombstones.get('a'), undefined);
  t.strictSame(
    tombstones.newest(9).map(({ nodeId }) => nodeId),
    ['c'],
    'b is omitted because it was never a known member',
  );
  tombstones.sweep(2500);
  t.strictSame([forgotten, tombstones.size], [['a', 'b'], 1]);
  tombstones.sweep(2501);
  t.strictSame([forgotten, tombstones.size], [['a', 'b', 'c'], 0]);
});

t.test('sample: returns distinct items and does not modify its input', async (t) => {
  const random = new SeededRandom(7);
  const items = ['a', 'b', 'c', 'd'];
  for (let i = 0; i < 100; i++) t.equal(new Set(sample(items, 3, random)).size, 3);
  t.strictSame(shuffled(items, random).sort(), items);
  t.strictSame(sample(items, 9, random).sort(), items);
  t.strictSame(items, ['a', 'b', 'c', 'd']);
});

t.test('Gossiper: sends an update to three members per round, up to the retransmit limit', async (t) => {
  const { clock, pass } = testClock();
  const recipients: string[] = [];
  const gossiper = new Gossiper(PROFILES.lan, {
    clock,
    random: new SeededRandom(1),
    others: () => ['b', 'c', 'd', 'e', 'f', 'g'],
    records: () => [],
    // Member b has no session.
    send: (nodeId, frame) => nodeId !== 'b' && frame.kind === 'gossip' && recipients.push(nodeId) > 0,
  });
  const run = (ms: number): number => {
    pass(ms);
    return new Set(recipients.splice(0)).size;
  };
  gossiper.add(record('x'));
  t.equal(run(1000), 0, 'nothing is sent before start()');
  gossiper.start();
  t.strictSame([run(199), run(1), run(199), run(1), run(1000)], [0, 3, 0, 1, 0]);
  gossiper.add(record('x', 1));
  t.equal(run(200), 3);
  gossiper.stop();
  gossiper.add(record('x', 2));
  t.equal(run(1000), 0);
});

t.test('Gossiper: periodically starts a push/pull with one member', async (t) => {
  const { clock, pass } = testClock();
  const frames: MembershipFrame[] = [];
  const members = [record('a'), record('b')];
  const gossiper = new Gossiper(PROFILES.lan, {
    clock,
    random: { fraction: () => 0.5, uint32: () => 0 },
    others: () => ['b', 'c'],
    records: () => members,
    // Only member b has a session.
    send: (nodeId, frame) => {
      if (nodeId === 'b') frames.push(frame);
      return nodeId === 'b';
    },
  });
  gossiper.start();
  pass(60_000);
  const state = { kind: 'state', reply: false, members };
  t.strictSame(frames, [state, state]);
  gossiper.stop();
  pass(60_000);
  t.equal(frames.length, 2);
});
