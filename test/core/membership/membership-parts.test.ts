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
import { name } from './flock.js';

const record = (nodeId: string, incarnation = 0): MemberRecord => recordOf(nodeId, { incarnation });

t.test('suspicion is long alone, shortens with each independent accuser, and has a floor', async (t) => {
  const suspicion = new Suspicion(PROFILES.lan, 10, 'a', 1000);
  t.equal(suspicion.deadline(), 1000 + 8000);
  t.notOk(suspicion.confirm('a'), 'the first accuser cannot confirm itself');
  t.ok(suspicion.confirm('b'));
  const once = suspicion.deadline();
  t.ok(once < 9000 && once > 5000);
  t.notOk(suspicion.confirm('b'));
  t.ok(suspicion.confirm('c'));
  t.equal(suspicion.deadline(), 1000 + 4000);
  t.notOk(suspicion.confirm('d'), 'further ones are not worth telling');
});

t.test('two members have nobody to confirm, so the suspicion is short from the start', async (t) => {
  t.equal(new Suspicion(PROFILES.lan, 2, 'a', 0).deadline(), 4000);
});

t.test('in a mesh of three one other can confirm a suspicion, and in a larger one two', async (t) => {
  for (const [members, others] of [
    [3, 1],
    [4, 2],
    [50, 2],
  ]) {
    const suspicion = new Suspicion(PROFILES.lan, members, 'a', 0);
    const confirmed = ['a', '', 'b', 'b', 'c', 'd'].filter((accuser) => suspicion.confirm(accuser));
    t.same(confirmed, ['b', 'c'].slice(0, others));
  }
});

t.test('suspicion grows with the logarithm of the mesh', async (t) => {
  t.equal(new Suspicion(PROFILES.lan, 100, 'a', 0).deadline(), 2 * new Suspicion(PROFILES.lan, 10, 'a', 0).deadline());
});

t.test('a refused connection shortens suspicion until somebody reaches the suspect', async (t) => {
  const suspicion = new Suspicion(PROFILES.lan, 10, 'a', 0);
  suspicion.refused(500);
  t.equal(suspicion.deadline(), 500);
  suspicion.reached();
  t.equal(suspicion.deadline(), 8000);
});

t.test('local health stretches with what goes wrong here, and recovers with answers', async (t) => {
  const health = new LocalHealth(250);
  t.equal(health.stretch, 1);
  health.unanswered(3, 3);
  t.equal(health.stretch, 1, 'all helpers said no: it is the target');
  health.unanswered(3, 1);
  t.equal(health.stretch, 3, 'two helpers kept silent: it is me');
  health.loopDelay(249);
  t.equal(health.stretch, 3);
  health.loopDelay(499);
  t.equal(health.stretch, 4);
  health.loopDelay(500);
  t.equal(health.stretch, 6);
  for (let i = 0; i < 50; i++) health.unanswered(0, 0);
  t.equal(health.stretch, 9, 'bounded');
  for (let i = 0; i < 50; i++) health.answered();
  t.equal(health.stretch, 1);
});

t.test('gossip sends what was sent least often first, and forgets after its number of times', async (t) => {
  const queue = new GossipQueue();
  for (const id of ['a', 'b', 'c']) queue.add(record(id));
  const room = 2 * 70;
  const seen = [queue.take(room, 2), queue.take(room, 2), queue.take(room, 2)].map((taken) =>
    taken.map(({ nodeId }) => nodeId),
  );
  t.same(seen.flat().sort(), ['a', 'a', 'b', 'b', 'c', 'c']);
  t.equal(queue.size, 0);
  t.same(queue.take(room, 2), []);
});

t.test('gossip keeps to its bytes, and one news per name', async (t) => {
  const queue = new GossipQueue();
  for (let i = 0; i < 500; i++) queue.add(record(name(i)));
  queue.add(record(name(0), 3));
  t.equal(queue.size, 500);
  const taken = queue.take(1400, 4);
  t.ok(taken.length > 10 && taken.length < 30, `${taken.length} records`);
  t.equal(taken[0].incarnation, 3, 'the newest first');
  t.equal(queue.take(1, 4).length, 1, 'one record always fits');
});

t.test('news is sent a logarithmic number of times', async (t) => {
  t.same(
    [2, 9, 99, 999].map((members) => retransmits(4, members)),
    [2, 4, 8, 12],
  );
});

t.test('tombstones end by age too, also where nobody ends after them', async (t) => {
  const forgotten: string[] = [];
  const tombstones = new Tombstones(1000, 10, (nodeId) => void forgotten.push(nodeId));
  tombstones.add(record('a'), 0, true);
  tombstones.add(record('b'), 900, false);
  tombstones.add(record('c'), 1500, true);
  t.equal(tombstones.get('a'), undefined);
  t.same(
    tombstones.newest(9).map(({ nodeId }) => nodeId),
    ['c'],
    'b was hearsay',
  );
  tombstones.sweep(2500);
  t.same([forgotten, tombstones.size], [['a', 'b'], 1]);
  tombstones.sweep(2501);
  t.same([forgotten, tombstones.size], [['a', 'b', 'c'], 0]);
});

t.test('samples are distinct, within the list, and leave it alone', async (t) => {
  const random = new SeededRandom(7);
  const items = ['a', 'b', 'c', 'd'];
  for (let i = 0; i < 100; i++) t.equal(new Set(sample(items, 3, random)).size, 3);
  t.same(shuffled(items, random).sort(), items);
  t.same(sample(items, 9, random).sort(), items);
  t.same(items, ['a', 'b', 'c', 'd']);
});

t.test('news goes to three members at a time, as often as the size of the mesh asks for', async (t) => {
  const { clock, pass } = testClock();
  const told: string[] = [];
  const spread = new Gossiper(PROFILES.lan, {
    clock,
    random: new SeededRandom(1),
    others: () => ['b', 'c', 'd', 'e', 'f', 'g'],
    records: () => [],
    // With one of them there is no session.
    send: (nodeId, frame) => nodeId !== 'b' && frame.kind === 'gossip' && told.push(nodeId) > 0,
  });
  const run = (ms: number): number => {
    pass(ms);
    return new Set(told.splice(0)).size;
  };
  spread.add(record('x'));
  t.equal(run(1000), 0, 'not before the start');
  spread.start();
  t.same([run(199), run(1), run(199), run(1), run(1000)], [0, 3, 0, 1, 0]);
  spread.add(record('x', 1));
  t.equal(run(200), 3);
  spread.stop();
  spread.add(record('x', 2));
  t.equal(run(1000), 0);
});

t.test('the whole table goes to one member now and then, who is to answer with its own', async (t) => {
  const { clock, pass } = testClock();
  const frames: MembershipFrame[] = [];
  const members = [record('a'), record('b')];
  const spread = new Gossiper(PROFILES.lan, {
    clock,
    random: { fraction: () => 0.5, uint32: () => 0 },
    others: () => ['b', 'c'],
    records: () => members,
    // There is a session with one of them.
    send: (nodeId, frame) => {
      if (nodeId === 'b') frames.push(frame);
      return nodeId === 'b';
    },
  });
  spread.start();
  pass(60_000);
  const state = { kind: 'state', reply: false, members };
  t.same(frames, [state, state]);
  spread.stop();
  pass(60_000);
  t.equal(frames.length, 2);
});
