import t from 'tap';
import { publishInOrder } from '../../../src/core/mesh/ordered-publishes.js';
import { bytes, HISTORY, HistoryStage, textOf } from '../../sim/stages/history-stage.js';

const numbers = (count) => Array.from({ length: count }, (_, i) => i + 1);
const kindsOf = (results) => results.map(({ kind }) => kind);

function setUp(size = 100, tuning = {}) {
  const stage = new HistoryStage({ nodes: 3, history: { ...HISTORY, size }, tuning }).ready();
  const [leader, second, third] = stage
    .node(0)
    .mesh.replicasOf('h1')
    .map((nodeId) => Number(nodeId.slice(1)) - 1);
  /** Each payload is also the idempotency key of its message. `changes` replaces options that the core receives. */
  const start = (index, payloads, changes = {}, channel = 'h1') => {
    const results = [];
    const node = stage.node(index);
    const { mesh } = node;
    const messages = payloads
      .map(String)
      .map((key) => ({ message: { channel, data: bytes(key), binary: false }, options: { key } }));
    const publish = (message, options, done) => mesh.publish(message, { ...options, ...changes }, done);
    stage.sim.time.turn(node, () =>
      publishInOrder({ publish, rules: mesh.rules }, mesh.components.ports.clock, messages, (all) =>
        results.push(...all),
      ),
    );
    return results;
  };
  const finish = (results) => {
    stage.until('the batch has its results', () => results.length > 0);
    return results;
  };
  return { stage, leader, second, third, start, finish };
}

t.test('Ordered publishes: the messages are sent without waiting for results', async (t) => {
  const { stage, leader, second, start, finish } = setUp();
  const appends = stage.hold(leader, second).frames('append');
  const results = start(second, numbers(50));
  stage.run(50);
  t.equal(appends.length, 50);
  stage.heal();
  t.strictSame(
    finish(results).map(({ position }) => position.offset),
    numbers(50),
  );
});

t.test('Ordered publishes: a message that does not fit in the queue stops a smaller one', async (t) => {
  const { second, start, finish } = setUp(100, { historyQueueBytes: 2000 });
  t.strictSame(kindsOf(finish(start(second, [1, 'x'.repeat(3000), 3]))), ['accepted', 'refused', 'refused']);
});

/** The leader refuses the second message until it times out. The third was sent later, so it still has time. */
function deliveredAfterTimeout(changes) {
  const { stage, leader, second, start, finish } = setUp(2);
  const client = stage.client(leader);
  stage.join(leader, client, 'h1');
  const { memory } = stage.node(leader).mesh.components.history;
  const append = memory.append.bind(memory);
  memory.append = (peer, frame, respond) => append(peer, frame.key === '2' ? { ...frame, after: 99 } : frame, respond);
  // Publishes have a longer timeout during the first seconds of a view.
  stage.run(9000).hold(second, leader);
  const results = start(second, numbers(3), changes);
  stage.run(200).heal();
  return [kindsOf(finish(results)), client.got];
}

t.test('Ordered publishes: a message is not resent after an earlier one has timed out', async (t) => {
  t.strictSame(deliveredAfterTimeout({}), [['accepted', 'unknown', 'unknown'], ['1']]);
  t.strictSame(
    deliveredAfterTimeout({ cancellation: undefined })[1],
    ['1', '3'],
    'without the cancellation, it overtakes',
  );
});

t.test('Ordered publishes: without history, a refusal stops the messages that wait for their keys', async (t) => {
  const { stage, start, finish } = setUp();
  const client = stage.client(0);
  stage.join(0, client, 'plain');
  const { router } = stage.node(1).mesh.components;
  const publish = router.publish.bind(router);
  router.publish = (message, ...rest) =>
    textOf(message) === '2' ? { reason: 'overloaded', text: 'full' } : publish(message, ...rest);
  t.strictSame(kindsOf(finish(start(1, numbers(3), {}, 'plain'))), ['accepted', 'refused', 'refused']);
  t.strictSame(client.got, ['1']);
});

t.test('Ordered publishes: the messages that are unsent after five seconds are refused', async (t) => {
  const { stage, leader, second, start, finish } = setUp(1);
  stage.sim.cluster.slow(stage.site(second), stage.site(leader), 100, ['data']);
  const results = finish(start(second, numbers(100)));
  t.match(kindsOf(results).join(' '), /^(accepted ){20,50}(refused ?)+$/);
  t.match(
    results.find(({ kind }) => kind === 'refused'),
    { reason: 'overloaded', problem: /over 5 seconds/ },
  );
});

/** Kills the node that publishes and leads when a replica has this offset, retries the batch, and returns its last offset. */
function lastOffsetAfterCrash(offset, sendsKeys = true) {
  const { stage, leader, second, start, finish } = setUp();
  if (!sendsKeys) stage.node(leader).mesh.components.leaderKeys.removing = () => {};
  start(leader, numbers(110));
  const { logs } = stage.node(second).mesh.components.history.memory;
  stage.until('the replica has the message', () => logs.find('h1')?.lastOffset >= offset);
  stage.sim.cluster.crash(stage.site(leader), false);
  stage.run(3000);
  finish(start(second, numbers(110)));
  return logs.find('h1').lastOffset;
}

t.test('Ordered publishes: a batch that exceeds the history is stored once although its node is killed', async (t) => {
  for (const offset of [1, 110]) t.equal(lastOffsetAfterCrash(offset), 110);
  t.ok(lastOffsetAfterCrash(110, false) >= 120, 'keys that wait for their usual commit are lost');
});
