/** Pattern subscribers cannot recover, so they are notified when a leader may have left messages undelivered. */
import t from 'tap';
import { Pattern, patternName } from '../../../../src/core/channels/pattern.js';
import { DEFAULTS } from '../../../../src/core/mesh-options.js';
import { statusOf } from '../../../../src/sim/durable/durable-cluster.js';
import { DurableStage } from '../../../sim/stages/durable-stage.js';
import { HistoryStage } from '../../../sim/stages/history-stage.js';

function start() {
  const stage = new DurableStage({ tuning: DEFAULTS });
  const { sites, gateways } = stage.cluster;
  stage.cluster.start(gateways[0], sites);
  stage.run(2000).publish(sites[0]);
  return { stage, replicas: stage.replicas, gateway: gateways[0] };
}

function listen(stage, site, name = patternName('ord*')) {
  const seen = { messages: 0, gaps: [] };
  const subscriber = { id: name, onMessage: () => ++seen.messages > 0, gap: (channel) => seen.gaps.push(channel) };
  stage.turn(site, () => site.node.mesh.subscriptions.subscribe(subscriber, name, () => {}));
  stage.run(50);
  return seen;
}

t.test('Pattern subscribers: get a gap on every node when a slow leader is left out', async (t) => {
  const { stage, replicas, gateway } = start();
  const [slow, other] = replicas;
  const listeners = [...replicas, gateway].map((site) => listen(stage, site));
  const unaffected = [patternName('news.*'), 'orders'].map((name) => listen(stage, other, name));
  slow.disk.extraSyncMs = 700;
  const sent = [];
  for (; statusOf(other.node).members.length === 3; stage.run(470)) sent.push(stage.send(other));
  stage.run(3000);
  t.ok(sent.every((publication) => stage.isAcknowledged(publication)));
  for (const { messages, gaps } of listeners) t.strictSame([messages < sent.length, gaps], [true, [null]]);
  t.strictSame(unaffected, [
    { messages: 0, gaps: [] },
    { messages: sent.length, gaps: [] },
  ]);
});

t.test('Pattern subscribers: get a gap when a leader crashes and never returns', async (t) => {
  const { stage, replicas } = start();
  const { gaps } = listen(stage, replicas[1]);
  stage.crash(replicas[0]).run(15_000);
  t.strictSame(gaps, [null]);
});

t.test('Pattern subscribers: get a gap on a node that has not learned the term before a lost leader', async (t) => {
  for (const isLost of [true, false]) {
    const { stage, replicas, gateway } = start();
    const { gaps } = listen(stage, gateway);
    gateway.node.mesh.components.history.durable.cluster.lastPlacement = null;
    const ignore = () => {};
    if (isLost) stage.crash(replicas[0]);
    else stage.cluster.leave(replicas[0], ignore, ignore);
    stage.run(15_000);
    t.strictSame(gaps, isLost ? [null] : []);
  }
});

t.test('Pattern subscribers: get a gap on a node that started alone, after the others have restarted', async (t) => {
  const stage = new DurableStage({ tuning: DEFAULTS });
  const { cluster, replicas } = stage;
  const [gateway] = cluster.gateways;
  cluster.start(gateway, []);
  const seen = listen(stage.run(2000), gateway);
  t.not(stage.publish(replicas[0]), null);
  stage.crash(...replicas);
  for (const site of replicas) cluster.start(site, [...replicas, gateway]);
  stage.run(15_000);
  t.strictSame(seen, { messages: 0, gaps: [null] });
});

t.test('Pattern subscribers: get a gap on a frozen leader that has missed a term', async (t) => {
  const { stage, replicas } = start();
  const { gaps } = listen(stage, replicas[0]);
  stage.cluster.stall(replicas[0], 3500);
  stage.publish(replicas[1]);
  stage.run(5000);
  t.strictSame(gaps, [null]);
});

t.test('Pattern subscribers: get every message and no gap during a graceful restart of the leader', async (t) => {
  const { stage, replicas, gateway } = start();
  const [leader, other] = replicas;
  const listeners = [other, gateway].map((site) => listen(stage, site));
  const load = () => {
    for (let i = 0; i < 50; i++) stage.run(7).send(other);
    stage.run(5000);
  };
  stage.cluster.leave(
    leader,
    () => {},
    () => {},
  );
  load();
  stage.boot(leader);
  load();
  for (const seen of listeners) t.strictSame(seen, { messages: 100, gaps: [] });
});

t.test(
  'Pattern subscribers: get a gap if a leader restarts gracefully but cannot hand over its channels',
  async (t) => {
    const { stage, replicas, gateway } = start();
    const [leader, other, third] = replicas;
    stage.crash(third).run(15_000);
    const { gaps } = listen(stage, gateway);
    other.disk.extraSyncMs = 700;
    stage.send(gateway);
    stage.run(50).cluster.leave(
      leader,
      () => {},
      () => {},
    );
    while (leader.node.alive) stage.run(100);
    other.disk.extraSyncMs = 0;
    stage.boot(leader);
    stage.run(10_000);
    t.strictSame(gaps, [null]);
  },
);

t.test('Pattern subscribers: get a gap if a durable leader crashes while it shuts down', async (t) => {
  const { stage, replicas, gateway } = start();
  const { gaps } = listen(stage, gateway);
  stage.turn(replicas[0], () =>
    replicas[0].node.mesh.leave(
      () => {},
      () => {},
    ),
  );
  stage.run(1000);
  t.strictSame(gaps, []);
  stage.crash(replicas[0]).run(15_000);
  t.strictSame(gaps, [null]);
});

for (const [event, expected, act] of [
  ['crashes and never returns', [null], (stage) => stage.sim.cluster.crash(stage.site(0), false)],
  ['leaves, and its goodbye is lost', [null], (stage) => stage.hold(0, 1).left(0)],
  ['leaves gracefully', [], (stage) => stage.left(0)],
])
  t.test(`Pattern subscribers: get ${expected.length} gaps if a leader in memory ${event}`, async (t) => {
    const stage = new HistoryStage({ nodes: 3 }).ready();
    const [affected, unaffected] = ['h*', 'news.*'].map((pattern) => {
      const gaps = [];
      const subscriber = { id: pattern, onMessage: () => true, gap: (channel) => gaps.push(channel) };
      stage.call(1, (mesh, done) => mesh.subscriptions.subscribe(subscriber, patternName(pattern), done));
      return gaps;
    });
    act(stage);
    stage.run(15_000);
    t.strictSame([affected, unaffected], [expected, []]);
  });

t.test('Pattern.overlaps: is true exactly if some name matches both patterns', async (t) => {
  for (const [a, b, expected] of [
    ['a.*', 'a.b.*', true],
    ['a.*', '*.z', true],
    ['a*x*z', 'a*y*z', true],
    ['a.b', 'a.*', true],
    ['a.*', 'b.*', false],
    ['*.y', '*.z', false],
    ['az', 'a*x*z', false],
  ]) {
    const [first, second] = [new Pattern(a), new Pattern(b)];
    t.strictSame([first.overlaps(second), second.overlaps(first)], [expected, expected], `${a} and ${b}`);
  }
});
