/** A write with an automatic key keeps the result that its caller received. */
import t from 'tap';
import { contentOf, MapStage, mapRule, setOf } from '../../../sim/stages/map-stage.js';

const KEY = 'lumesh-retry:1';
const UNLOCK = { op: 'remove', key: 'lock' } as const;
const lock = (idempotencyKey?: string) => setOf('lock', 'mine', { only: 'new', idempotencyKey });

function setUp(rule = {}) {
  const stage = new MapStage(rule, { nodes: 3 });
  const [leader, second, third] = stage.replicasOf('m');
  stage.write(leader, lock('lumesh-retry:holder'));
  const start = (index, write) => {
    const results = [];
    const node = stage.node(index);
    stage.sim.time.turn(node, () => node.mesh.maps.write('m', write, (result) => results.push(result)));
    return results;
  };
  return { stage, leader, second, third, start, componentsOf: (index) => stage.node(index).mesh.components };
}

t.test('Suppressed writes: a repeat gets the same result, unless its key is the application’s own', async (t) => {
  const { stage } = setUp();
  const keys = [KEY, 'lumesh-outbox:1'];
  const first = keys.map((key) => stage.write(0, lock(key)));
  t.match(first, [{ suppressed: 'key_exists' }, { suppressed: 'key_exists' }]);
  t.equal(stage.verdict(0, lock('own')), 'key_exists');
  stage.write(0, UNLOCK);
  t.strictSame(
    keys.map((key) => stage.write(1, lock(key))),
    first,
  );

  const remove = { ...UNLOCK, idempotencyKey: `${KEY}2` };
  t.equal(stage.verdict(0, remove), 'key_not_found');
  t.equal(stage.verdict(1, lock('own')), 'applied');
  for (const index of [0, 1, 2]) {
    stage.left(index).sim.cluster.start(stage.site(index), stage.sim.cluster.sites);
    stage.ready().setRules([mapRule()]).run(500);
  }
  t.equal(stage.verdict(2, remove), 'key_not_found', 'the verdict is copied to new replicas');
});

t.test('Suppressed writes: a write that has exceeded a limit can be retried', async (t) => {
  const { stage } = setUp({ maxKeys: 1 });
  const write = setOf('other', 'value', { idempotencyKey: KEY });
  t.strictSame(
    [write, UNLOCK, write].map((one) => stage.verdict(0, one)),
    ['limit', 'applied', 'applied'],
  );
});

/** Freezes a node that has reserved the key, before its append has reached the leader. Returns the number of keys at the end. */
function freezeAfterReservation(t, leaderChecksKeys) {
  const { stage, leader, second, third, start, componentsOf } = setUp();
  if (!leaderChecksKeys) componentsOf(leader).leaderKeys.find = () => undefined;
  const { sendQueue } = componentsOf(second).peers.find(stage.node(leader).nodeId);
  const send = sendQueue.sendUnsequenced.bind(sendQueue);
  sendQueue.sendUnsequenced = (frame) => {
    if (frame.kind !== 'append') return send(frame);
    sendQueue.sendUnsequenced = send;
    stage.sim.cluster.stall(stage.site(second), 7000);
  };
  start(second, lock(KEY));
  stage.until('the node is declared dead', () => componentsOf(third).peers.inView.length === 1);
  t.strictSame([stage.verdict(third, lock(KEY)), stage.verdict(third, UNLOCK)], ['key_exists', 'applied']);
  return stage.run(8000).read(third).state.keys;
}

t.test('Suppressed writes: the leader refuses the attempt of a node that has outlasted its reservation', async (t) => {
  t.equal(freezeAfterReservation(t, true), 0);
  t.equal(freezeAfterReservation(t, false), 1, 'without the check, the lock is taken later');
});

t.test('Suppressed writes: a verdict is not reported if another attempt is applied while it waits', async (t) => {
  const { stage, leader, second, third, start, componentsOf } = setUp();
  // Both attempts reach the leader, as they can once a reservation has expired.
  for (const index of [leader, second]) componentsOf(index).deduplicator.publish = (_, { send, done }) => send(done);
  stage.run(1000).write(leader, lock(`${KEY}2`));
  stage.run(100).hold(third, leader);
  start(leader, setOf('uncommitted', 'value'));
  const results = start(second, lock(KEY));
  stage.run(20);
  for (const write of [UNLOCK, lock(KEY)]) start(leader, write);
  stage.heal().run(200);
  t.match(results, [{ ok: true, suppressed: null }]);
});

t.test('Suppressed writes: an applied attempt takes precedence over a verdict that no caller received', async (t) => {
  const { stage, leader, second, componentsOf } = setUp();
  const { position } = stage.write(leader, UNLOCK);
  stage.write(leader, lock(KEY));
  const suppressed = { verdict: 'key_exists', position };
  componentsOf(leader).keyReplicas.store.resultOf = () => ({ position: null, suppressed });
  componentsOf(second).leaderKeys.suppressed('m', KEY, suppressed);
  t.equal(stage.run(100).verdict(leader, lock(KEY)), 'duplicate');
  t.equal(componentsOf(second).keyReplicas.store.find('m', KEY).suppressed, undefined);
});

for (const [name, write, change, content] of [
  ['a set', setOf('lock', 'old'), setOf('lock', 'new'), { lock: 'new' }],
  ['a removal', UNLOCK, setOf('other', 'new'), { other: 'new' }],
])
  t.test(`Purged writes: ${name} keeps its result if the leader crashes before it responds`, async (t) => {
    const { stage, leader, second, third, start, componentsOf } = setUp();
    const { sendQueue } = componentsOf(leader).peers.find(stage.node(second).nodeId);
    const send = sendQueue.sendUnsequenced.bind(sendQueue);
    sendQueue.sendUnsequenced = (frame) => frame.kind === 'appended' || send(frame);
    const results = start(second, { ...write, idempotencyKey: KEY });
    const { position } = stage.run(20).read(third).state;
    stage.write(third, change);
    const failure = stage.call(third, (mesh, done) => mesh.maps.compact('m', done));
    t.strictSame([failure, results], [null, []], 'the write has left the log, and its publisher still waits');
    stage.sim.cluster.crash(stage.site(leader), false);
    stage.sim.cluster.start(stage.site(leader), stage.sim.cluster.sites);
    stage.ready().setRules([mapRule()]);
    stage.until('the write has a result', () => results.length > 0);
    t.match(results, [{ ok: true, position }]);
    t.strictSame(contentOf(stage.read(third)), content);
  });

t.test('Purged writes: a busy map does not displace the recent keys of other channels', async (t) => {
  const { stage, leader, second, componentsOf } = setUp();
  const { leaderKeys } = componentsOf(leader);
  const at = (offset) => ({ epoch: 'e', offset });
  stage.sim.time.turn(stage.node(leader), () => {
    leaderKeys.committed('news', 'own', at(1), false);
    for (let i = 1; i <= 8300; i++) leaderKeys.committed('m', KEY + i, at(i), true);
    leaderKeys.removing('news', 1);
  });
  stage.run(20);
  t.strictSame(componentsOf(second).keyReplicas.store.find('news', 'own')?.position, at(1));
});
