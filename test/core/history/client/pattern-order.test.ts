/** Pattern subscribers receive the messages of a channel with history in order, also while its leader changes. */
import t from 'tap';
import { patternName } from '../../../../src/core/channels/pattern.js';
import { DEFAULTS } from '../../../../src/core/mesh-options.js';
import { DurableStage } from '../../../sim/stages/durable-stage.js';
import { bytes, HISTORY, HistoryStage } from '../../../sim/stages/history-stage.js';

const range = (from: number, to: number) => Array.from({ length: to - from + 1 }, (_, i) => from + i);

/** Returns a subscriber that records the offset of each message, and each gap. */
function recorder() {
  const seen: (number | 'gap')[] = [];
  return {
    id: 'pattern',
    seen,
    onMessage: ({ position }) => seen.push(position.offset) > 0,
    gap: () => seen.push('gap'),
  };
}

function startDurable() {
  const stage = new DurableStage({ tuning: DEFAULTS }).run(2000);
  const listen = (site) => {
    const subscriber = recorder();
    stage.turn(site, () => site.node.mesh.subscriptions.subscribe(subscriber, patternName('ord*'), () => {}));
    stage.run(50);
    return subscriber.seen;
  };
  return { stage, listen, replicas: stage.replicas };
}

const counted = (sites, name: string): number =>
  sites.reduce((sum, { node }) => sum + (node.counters.get(name) ?? 0), 0);

for (const pausedAt of [0, 1, 2, 3, 4])
  t.test(
    `Pattern order: a leader that pauses ${pausedAt} ms into a publish causes no disorder and no gap`,
    async (t) => {
      const { stage, listen, replicas } = startDurable();
      const [leader, other] = replicas;
      const listeners = replicas.map(listen);
      for (let i = 0; i < 5; i++) stage.run(10).send(other);
      stage.run(pausedAt).cluster.stall(leader, 700);
      for (let i = 0; i < 60; i++) stage.run(20).send(other);
      stage.run(5000);
      t.ok(counted(replicas, 'storage_exclusions_total') > 0, 'the others continued without the leader');
      for (const seen of listeners) t.strictSame(seen, range(1, 65));
      t.equal(counted(replicas, 'gaps_total'), 0);
      t.strictSame(stage.end(), []);
    },
  );

t.test('Pattern order: the last message of a paused leader arrives although no further one follows', async (t) => {
  const { stage, listen, replicas } = startDurable();
  const [leader, other] = replicas;
  const seen = listen(other);
  stage.publish(other);
  stage.send(other);
  stage.run(2).cluster.stall(leader, 700);
  stage.run(5000);
  t.strictSame(seen, [1, 2]);
});

t.test(
  'Pattern order: a pause causes a gap if the node has not received an earlier message of the channel',
  async (t) => {
    const { stage, listen, replicas } = startDurable();
    const [leader, other] = replicas;
    stage.publish(other);
    const seen = listen(other);
    stage.send(other);
    stage.run(2).cluster.stall(leader, 700);
    stage.run(400).publish(other);
    stage.run(5000);
    t.strictSame(seen.slice(0, 2), [3, 'gap']);
    t.ok(counted([other], 'pattern_gaps_total') > 0);
    t.equal(counted(replicas, 'gaps_total'), 0, 'the alert LumeshGaps stays silent');
  },
);

/** A node whose pattern subscriber gets the messages that the test passes to it, as if they came from the leader. */
function startMemory() {
  const stage = new HistoryStage({ nodes: 1 }).ready().publishTexts(0, 'h0', 'a', 'b', 'c', 'd');
  const node = stage.node(0);
  const { epoch } = node.mesh.history.explain('h0').position;
  const subscriber = recorder();
  stage.join(0, subscriber, patternName('h*'));
  const arrive = (offset: number, channel = 'h0', inEpoch = epoch) => {
    const message = { channel, data: bytes('x'), binary: false, position: { epoch: inEpoch, offset } };
    stage.sim.time.turn(node, () => node.mesh.components.deliver(undefined, message));
  };
  return { stage, node, subscriber, seen: subscriber.seen, arrive };
}

t.test('Pattern order: missing messages are fetched, and duplicates are dropped', async (t) => {
  const { stage, seen, arrive } = startMemory();
  for (const offset of [1, 4]) arrive(offset);
  stage.run(100);
  for (const offset of [2, 3, 4]) arrive(offset);
  t.strictSame(seen, [1, 2, 3, 4]);
});

t.test('Pattern order: a message from before the first one follows a gap', async (t) => {
  const { seen, arrive } = startMemory();
  for (const offset of [2, 1, 3]) arrive(offset);
  t.strictSame(seen, [2, 'gap', 1, 3]);
});

t.test('Pattern order: a history that starts again causes a gap only if its first message is missing', async (t) => {
  for (const [offset, expected] of [
    [1, [9, 1]],
    [2, [9, 'gap', 2]],
  ]) {
    const { stage, seen, arrive } = startMemory();
    arrive(9, 'h0', 'evicted-1');
    arrive(offset);
    stage.run(10);
    t.strictSame(seen, expected);
  }
});

t.test('Pattern order: a new subscriber does not receive what was published while the pattern had none', async (t) => {
  const { stage, node, subscriber, seen, arrive } = startMemory();
  arrive(1);
  stage.sim.time.turn(node, () => node.mesh.subscriptions.unsubscribeAll(subscriber));
  stage.join(0, subscriber, patternName('h*'));
  arrive(4);
  stage.run(100);
  t.strictSame(seen, [1, 4]);
});

t.test('Pattern order: a node forgets a channel after 20,000 others, and reports its buffered messages', async (t) => {
  const { stage, node, seen } = startMemory();
  const deliver = (channel: string, offset: number) =>
    node.mesh.components.deliver(undefined, { channel, data: bytes(''), position: { epoch: 'a-1', offset } });
  stage.sim.time.turn(node, () => {
    for (const offset of [1, 3]) deliver('h0', offset);
    for (let i = 1; i <= 20_000; i++) deliver(`h${i}`, 1);
  });
  t.strictSame(
    seen.filter((one) => one !== 1),
    ['gap'],
  );
});

t.test('Pattern order: a message that arrives two leaders late is counted only once', async (t) => {
  const stage = new HistoryStage({
    nodes: 3,
    tuning: { replicas: 1 },
    roles: { gateways: [0] },
  }).ready();
  const { cluster, time } = stage.sim;
  const first = stage.node(1);
  const channels = Array.from({ length: 100 }, (_, i) => `h${i}`).filter(
    (channel) => first.mesh.replicasOf(channel)[0] === first.nodeId,
  );
  const publishEverywhere = (text) => {
    for (const channel of channels) stage.publishTexts(2, channel, text);
  };
  stage.join(0, stage.client(0), patternName('h*'));
  publishEverywhere('starts the receivers');
  cluster.hold(stage.site(1), stage.site(0), ['data']);
  const counts = [];
  time.turn(stage.node(2), () => {
    for (const channel of channels)
      stage.node(2).mesh.publish({ channel, data: bytes('late'), binary: false }, {}, (r) => counts.push(r.success));
  });
  stage.run(20);
  cluster.leave(
    stage.site(1),
    () => {},
    () => {},
  );
  stage.run(50);
  publishEverywhere('causes a backfill');
  cluster.start(cluster.addSite(), [stage.site(0)]);
  stage.run(200);
  publishEverywhere('begins an unknown epoch');
  stage.heal().until('the publishes complete', () => counts.length === channels.length);
  t.strictSame(new Set(counts), new Set([1]));
});

t.test('Pattern order: a history that starts again is delivered in order, even if an offset continues', async (t) => {
  const stage = new HistoryStage({ nodes: 3, history: { ...HISTORY, ttlMs: 100 }, tuning: { historyMetaTtlMs: 200 } });
  const { mesh } = stage.ready().node(0);
  const other = [1, 2].find((i) => stage.node(i).nodeId !== mesh.replicasOf('h')[0]);
  const subscriber = recorder();
  stage.join(other, subscriber, patternName('h*'));
  stage.publishTexts(0, 'h', 'expires').run(20_000);
  stage.sim.time.turn(stage.node(0), () => {
    for (let i = 0; i < 3; i++) mesh.publish({ channel: 'h', data: bytes('m'), binary: false }, {});
  });
  stage.run(1000);
  t.strictSame(subscriber.seen, [1, 1, 2, 3]);
});

t.test('Pattern order: the first message of a history is delivered after one of an evicted history', async (t) => {
  const { stage, seen, arrive } = startMemory();
  arrive(9, 'h-empty', 'evicted-1');
  arrive(1, 'h-empty', 'evicted-2');
  stage.run(10).publishTexts(0, 'h-empty', 'first').run(1000);
  t.strictSame(seen, [9, 1, 1]);
});

t.test('Pattern order: a backfill for a removed pattern does not deliver to a later one', async (t) => {
  const { stage, node, subscriber, arrive } = startMemory();
  const later = { ...recorder(), id: 'later' };
  arrive(1);
  const position = { epoch: node.mesh.history.explain('h0').position.epoch, offset: 3 };
  stage.sim.time.turn(node, () => {
    node.mesh.components.deliver(undefined, { channel: 'h0', data: bytes('x'), position });
    node.mesh.subscriptions.unsubscribeAll(subscriber);
    node.mesh.subscriptions.subscribe(later, patternName('*0'), () => {});
  });
  stage.run(10);
  arrive(4);
  t.strictSame(later.seen, [4]);
});
