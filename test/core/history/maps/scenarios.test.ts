/** Maps in memory, in scripted scenarios. */

import t from 'tap';
import { patternName } from '../../../../src/core/channels/pattern.js';
import { formatPosition } from '../../../../src/core/history/log/position.js';
import type { MapWriteOutcome } from '../../../../src/core/message/map.js';
import type { Position } from '../../../../src/core/message/message.js';
import { bytes } from '../../../sim/stages/history-stage.js';
import { contentOf, MapStage, mapRule, setOf } from '../../../sim/stages/map-stage.js';

const KIB = 'x'.repeat(1024);
const positionOf = (outcome: MapWriteOutcome): Position => (outcome as { position: Position }).position;

t.test('Maps: a subscriber gets the whole map, and then each change once', async (t) => {
  const stage = new MapStage();
  stage.write(0, setOf('a', '1', { metadata: { tags: { color: 'red' } } }));
  stage.write(1, setOf('b"],', '2'));
  const follower = stage.follower(2);
  t.match(stage.follow(2, follower), { ok: true, history: { recovered: null }, map: { keys: 2 } });
  stage.write(0, setOf('b"],', '3'));
  stage.write(1, { op: 'remove', key: 'a' });
  t.strictSame(follower.copy, { 'b"],': '3' });
  t.match(follower.changes, [
    { change: { key: 'b"],', isRemoval: false }, headers: /^$/ },
    { change: { key: 'a', isRemoval: true }, headers: /^{"tags":{"color":"red"}}$/ },
  ]);
  t.strictSame(contentOf(stage.read(1, { key: 'b"],' })), { 'b"],': '3' });
  t.strictSame(contentOf(stage.read(1, { key: 'a' })), {});
  t.match(stage.read(1, { countOnly: true }), { state: { keys: 1 } });
  t.strictSame(contentOf(stage.read(1, { countOnly: true })), {});
});

t.test('Maps: a write whose condition fails stores nothing', async (t) => {
  const stage = new MapStage();
  const verdicts = [
    setOf('k', '0', { only: 'exists' }),
    { op: 'remove', key: 'k' } as const,
    setOf('k', '1', { only: 'new', version: 2n ** 63n }),
    setOf('k', '2', { only: 'new' }),
    setOf('k', '3'),
    setOf('k', '4', { version: 2n ** 63n }),
    setOf('k', '5', { version: 2n ** 63n + 1n, idempotencyKey: 'once' }),
    setOf('k', '6', { version: 1n, versionEpoch: 'next' }),
    setOf('k', '7', { idempotencyKey: 'once' }),
  ].map((write, i) => stage.verdict(i % 3, write));
  const expected = 'key_not_found key_not_found applied key_exists applied version applied applied duplicate';
  t.strictSame(verdicts, expected.split(' '));
  t.strictSame(contentOf(stage.read(0)), { k: '6' });
  t.strictSame(stage.entries(), [5, 5, 5], 'the log has one snapshot and four changes');
});

t.test('Maps: the log stays short, and a subscriber recovers the last changes across snapshots', async (t) => {
  const stage = new MapStage();
  const positions = Array.from({ length: 600 }, (_, i) => positionOf(stage.write(i % 3, setOf(`k${i % 10}`, KIB + i))));
  stage.run(100);
  for (const entries of stage.entries()) t.ok(entries > 100 && entries < 200, `a replica has ${entries} entries`);
  const follower = stage.follower(1);
  t.hasStrict(stage.follow(1, follower, { since: positions[499] }), { history: { recovered: true }, map: undefined });
  t.equal(follower.changes.length, 100);
  const late = stage.follower(1);
  t.strictSame(stage.follow(1, late, { since: positions[0], map: { recoverOnly: true } }), {
    ok: false,
    reason: 'unrecoverable',
  });
  t.match(stage.follow(1, late, { since: positions[0] }), { history: { recovered: false, reason: 'too_old' } });
  t.strictSame(late.copy, follower.copy);
});

t.test('Maps: a new leader rebuilds a map whose snapshot has several parts', async (t) => {
  const stage = new MapStage();
  for (let i = 0; i < 400; i++) stage.write(0, setOf(`k${i % 80}`, KIB.repeat(10) + i));
  const before = contentOf(stage.read(0));
  const [leader, other] = stage.replicasOf('m');
  stage.left(leader);
  t.strictSame(contentOf(stage.read(other)), before);
});

t.test('Maps: a clear is a gap, erases the values, and cannot be recovered across', async (t) => {
  const stage = new MapStage();
  const follower = stage.follower(0);
  stage.follow(0, follower);
  const since = positionOf(stage.write(1, setOf('a', '1')));
  t.equal(stage.verdict(2, { op: 'clear' }), 'applied');
  stage.run(100);
  t.equal(follower.gaps, 1);
  t.strictSame(stage.entries(), [1, 1, 1]);
  t.match(stage.follow(0, follower, { since }), { history: { recovered: false }, map: { keys: 0 } });
  stage.write(1, setOf('b', '2'));
  t.strictSame(follower.copy, { b: '2' });
});

t.test('Maps: keys expire, also under a leader that has had no request', async (t) => {
  const stage = new MapStage({ keyTtlMs: 10_000 });
  const [leader, other] = stage.replicasOf('m');
  const follower = stage.follower(other);
  stage.follow(other, follower);
  stage.write(other, setOf('old', '1'));
  stage.run(6000).write(other, setOf('new', '2'));
  stage.run(5000);
  t.strictSame(follower.copy, { new: '2' });
  stage.left(leader).run(6000);
  t.strictSame([follower.copy, follower.gaps], [{}, 0]);
});

t.test('Maps: a map without keys is purged and expires, and a map with keys stays', async (t) => {
  const stage = new MapStage({}, { tuning: { historyMetaTtlMs: 5000 } });
  stage.write(0, setOf('a', '1'), 'm1');
  stage.write(0, setOf('a', '1'), 'm2');
  stage.write(0, { op: 'remove', key: 'a' }, 'm2');
  stage.run(20_000);
  t.strictSame(
    stage.sim.cluster.nodes.map(({ mesh }) => mesh.history.counts()!.logs),
    [1, 1, 1],
  );
  t.strictSame(contentOf(stage.read(1, {}, 'm1')), { a: '1' });
});

t.test('Maps: a write that exceeds a limit fails, and a removal still passes', async (t) => {
  const stage = new MapStage({ maxKeys: 2, maxBytes: 2000 });
  stage.write(0, setOf('a', KIB));
  t.match(stage.write(0, setOf('b', KIB)), { reason: 'limit', problem: /m would exceed 2000 bytes.*map.maxBytes/ });
  stage.write(0, setOf('b', '2'));
  t.match(stage.write(0, setOf('c', '3')), { reason: 'limit', problem: /m has 2 keys.*map.maxKeys/ });
  t.equal(stage.verdict(0, setOf('a', '1')), 'applied');
  t.equal(stage.verdict(0, { op: 'remove', key: 'a' }), 'applied');
  for (const key of ['', 'k'.repeat(256), 'a\nb', '\ud800']) t.equal(stage.verdict(0, setOf(key, '1')), 'invalid');
});

t.test('Maps: they take at most half of historyBytes, and other channels do not evict them', async (t) => {
  const stage = new MapStage({}, { tuning: { historyBytes: 200_000 } });
  stage.setRules([mapRule(), { channels: ['h*'], size: 1000, ttlMs: 60_000 }]);
  let count = 0;
  while (stage.verdict(0, setOf('k', KIB), `m${count}`) === 'applied') count++;
  t.ok(count > 30 && count < 100, `${count} maps fit`);
  t.match(stage.write(0, setOf('k', KIB), 'more'), { reason: 'limit', problem: /half of historyBytes/ });
  stage.publishTexts(0, 'h', ...Array(300).fill(KIB));
  for (let i = 0; i < count; i++) t.strictSame(contentOf(stage.read(1, {}, `m${i}`)), { k: KIB });
  for (let i = 0; i < count; i++) stage.write(0, { op: 'remove', key: 'k' }, `m${i}`);
  t.equal(stage.run(1000).verdict(0, setOf('k', KIB), 'more'), 'applied');
});

t.test('Maps: one side of a partition keeps its whole map, however far the other side has purged', async (t) => {
  const stage = new MapStage();
  const [leader, ...others] = stage.replicasOf('m');
  stage.write(leader, setOf('before', '1'));
  stage.partition([leader], others).run(30_000);
  stage.write(leader, setOf('alone', '2'));
  for (let i = 0; i < 400; i++) stage.write(others[0], setOf('lost', KIB));
  stage.heal().ready().run(1000);
  t.strictSame(contentOf(stage.read(others[1])), { before: '1', alone: '2' });
});

t.test('Maps: clients write only as the rule allows', async (t) => {
  const stage = new MapStage({ clients: ['set'], clientKey: 'client', keyTtlMs: 60_000, removeOnLeave: true });
  const follower = stage.follower(0);
  const write = (one: Parameters<MapStage['write']>[1], user = ''): MapWriteOutcome =>
    stage.call(0, (mesh, done) => mesh.maps.writeAsClient(follower, user, 'm', one as never, done));
  t.match(write(setOf('k', '1')), { reason: 'forbidden', problem: /subscribe to m/ });
  stage.follow(0, follower);
  t.match(write({ op: 'remove', key: 'k' }), { reason: 'forbidden', problem: /map.clients/ });
  write(setOf('k', '1'));
  stage.follow(0, follower);
  t.strictSame(contentOf(stage.run(100).read(1)), { [follower.id]: '1' }, 'subscribing again keeps the key');
  stage.sim.time.turn(stage.node(0), () => stage.node(0).mesh.subscriptions.unsubscribeAll(follower));
  t.strictSame(contentOf(stage.run(100).read(1)), {});

  stage.setRules([mapRule({ clients: ['set'], clientKey: 'user' })]).follow(0, follower);
  t.match(write(setOf('k', '1')), { reason: 'forbidden', problem: /has not logged in/ });
  write(setOf('k', '2'), 'ann');
  t.strictSame(follower.copy, { ann: '2' });
  stage.setRules([mapRule({ clients: ['set'] })], [stage.node(1)]);
  t.match(write(setOf('k', '3'), 'ann'), { reason: 'forbidden' }, 'rules that disagree allow no write');
});

t.test('Maps: operations of the wrong type are refused, and patterns skip maps', async (t) => {
  const stage = new MapStage();
  const { mesh } = stage.node(0);
  const client = stage.client(0);
  for (const options of [{}, { skipHistory: true }, { key: 'k' }])
    t.match(mesh.publish({ channel: 'm', data: bytes('1'), binary: false }, options), {
      reason: 'invalid_argument',
      text: /m is a map/,
    });
  t.match(stage.join(0, client, 'm'), { reason: 'is_map' });
  t.match(stage.join(0, client, 'm', { map: {}, consumer: { name: 'c', user: '', notify() {} } }), {
    reason: 'is_map',
  });
  t.match(stage.join(0, client, 'plain', { map: {} }), { reason: 'not_a_map' });
  t.match(
    stage.call(0, (mesh, done) => mesh.history.read('m', {}, done)),
    { ok: false, problem: /m is a map/ },
  );
  t.equal(
    stage.call(0, (mesh, done) => mesh.history.remove('m', done)),
    'no_history',
  );
  t.equal(stage.verdict(0, setOf('k', '1'), 'plain'), 'not_a_map');
  t.equal(contentOf(stage.read(0, {}, 'plain')), 'not_a_map');
  stage.join(0, client, patternName('m*'));
  stage.write(1, setOf('k', '1'));
  t.strictSame(client.got, []);
});

t.test('Maps: a map rule on one node wins, but deletes no messages until all nodes agree', async (t) => {
  const stage = new MapStage();
  const client = stage.client(0, { gap: () => client.got.push('gap') });
  stage.setRules([{ channels: ['m*'], size: 100, ttlMs: 60_000 }]).join(0, client, 'm');
  stage.publishTexts(0, 'm', '1', '2').setRules([mapRule()], [stage.node(2)]);
  t.strictSame(client.got, ['1', '2', 'gap']);
  t.equal(stage.verdict(0, setOf('k', '1')), 'applied');
  t.strictSame(stage.run(100).entries(), [4, 4, 4]);
  t.strictSame(stage.setRules([mapRule()]).run(1000).entries(), [2, 2, 2]);
});

t.test('Maps: counters that use compare-and-set lose no increment while their leaders leave and crash', async (t) => {
  const stage = new MapStage({}, { nodes: 5 });
  const [first, second] = stage.replicasOf('m');
  const writers = [0, 1, 2, 3, 4].filter((index) => index !== first && index !== second);
  stage.write(first, setOf('n', '0'));
  const tally = { applied: 0, conflicts: 0 };
  const increment = (index: number, left: number): void => {
    const { maps } = stage.node(index).mesh;
    maps.read('m', { key: 'n' }, (read) => {
      if (!read.ok) return increment(index, left);
      const next = String(Number((contentOf(read) as { n: string }).n) + 1);
      const write = setOf('n', next, {
        ifUnchangedSince: formatPosition(read.state.position),
        idempotencyKey: `${index}.${left}`,
      });
      const written = (outcome: MapWriteOutcome): void => {
        if (!outcome.ok) return maps.write('m', write, written);
        const isConflict = outcome.suppressed === 'key_changed';
        tally[isConflict ? 'conflicts' : 'applied']++;
        if (isConflict || left > 1) increment(index, isConflict ? left : left - 1);
      };
      maps.write('m', write, written);
    });
  };
  for (const index of writers) stage.sim.time.turn(stage.node(index), () => increment(index, 50));
  stage.until('some increments succeed', () => tally.applied > 20).sim.cluster.crash(stage.site(first), false);
  stage.until('more increments succeed', () => tally.applied > 60).left(second);
  stage.until('all increments succeed', () => tally.applied === 150);
  t.strictSame(contentOf(stage.read(writers[0])), { n: '150' });
  t.ok(tally.conflicts > 0);
});

t.test('Maps: the counted memory follows a large log as it grows', async (t) => {
  const stage = new MapStage();
  const { mesh } = stage.node(stage.replicasOf('m')[0]);
  const overheads = new Set<number>();
  for (let i = 0; i < 100; i++) {
    stage.write(0, setOf(`k${i}`, KIB));
    overheads.add(mesh.maps.bytes - mesh.history.explain('m')!.bytes);
  }
  t.equal(overheads.size, 1);
});
