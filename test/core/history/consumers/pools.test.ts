/** Tests worker pools in the simulator: lease tokens, last attempts, delays, `whenFull` and the operator's figures. */
import t from 'tap';
import { formatRanges } from '../../../../src/core/history/consumers/pools/leases.js';
import { Pending } from '../../../../src/core/history/consumers/pools/pending.js';
import { WaitingPulls } from '../../../../src/core/history/consumers/pools/waiting-pulls.js';
import { formatPosition } from '../../../../src/core/history/log/position.js';
import { backendView } from '../../../../src/core/message/views.js';
import { replicasIn } from '../../../../src/sim/durable/oracle/roster-model.js';
import { quietScenario } from '../../../../src/sim/durable/scenario.js';
import { ConsumerStage, withDeadLetters } from '../../../sim/stages/consumer-stage.js';
import { applyRule, rangesOf } from './pools-helpers.js';

const tuned = (tuning) => ({ tuning: { ...quietScenario().tuning, ...tuning } });

function publishMany(stage, count) {
  for (let i = 0; i < count; i++) stage.send(stage.replicas[0]);
  stage.run(200);
}

t.test('Worker pools: an old holder cannot release or extend a message, even after a takeover', async (t) => {
  const stage = new ConsumerStage();
  const { id } = stage;
  const [leader, second] = stage.replicas;
  publishMany(stage, 1);
  const old = stage.take(second, { leaseMs: 100 });
  const current = stage.take(second);
  stage.crash(leader).run();
  for (const op of ['release', 'extend']) {
    const { leased, refused } = stage.request(second, { op, id, ranges: rangesOf(old), ms: 0 });
    t.strictSame([leased, formatRanges(refused)], [0, [old[0].lease]], op);
  }
  t.strictSame(stage.pull(second), []);
  t.match(stage.request(second, { op: 'release', id, ranges: rangesOf(current), ms: 0, isUnseen: true }), {
    leased: 1,
  });
  t.match(stage.request(second, { op: 'extend', id, ranges: rangesOf(current), ms: 9000 }), { leased: 0 });
  t.strictSame(stage.pull(second), ['1:2'], 'the released attempt did not count');
});

t.test('Worker pools: a job that stops its worker becomes a dead letter alone, with its origin', async (t) => {
  const stage = withDeadLetters();
  const [, second] = stage.replicas;
  publishMany(stage, 10);
  const batches = [];
  let poison = null;
  for (let i = 0; i < 12; i++) {
    const messages = stage.take(second, { max: 10, leaseMs: 500, maxAttempts: 3 });
    batches.push(messages.length);
    if (messages[0].position.offset === 1) poison = messages[0];
    else stage.request(second, { op: 'ack', id: stage.id, ranges: rangesOf(messages) });
    stage.run(500);
  }
  t.strictSame(batches, [10, 10, ...Array(10).fill(1)]);
  t.strictSame(
    stage.take(second, {}, stage.deadId).map((message) => backendView(message).deadLetter),
    [{ channel: stage.id.channel, consumer: 'workers', position: formatPosition(poison.position), attempts: 3 }],
  );
});

t.test('Worker pools: delayed messages have their own limit, and an empty pull names the limit', async (t) => {
  const stage = new ConsumerStage(tuned({ consumerMaxPending: 2, consumerMaxDelayed: 4 }));
  const [, second] = stage.replicas;
  const { id } = stage;
  const blockedBy = () =>
    stage.result(second, (done) => second.node.mesh.consumers.pull(id, { max: 1, waitMs: 0, leaseMs: 100 }, done))
      .blockedBy;
  publishMany(stage, 5);
  for (let i = 0; i < 2; i++) {
    const messages = stage.take(second);
    t.equal(messages.length, 2);
    t.equal(blockedBy(), 'maxPending');
    stage.request(second, { op: 'release', id, ranges: rangesOf(messages), ms: 5000 });
  }
  t.equal(blockedBy(), 'maxDelayed');
  t.match(stage.list(second), [{ lag: 5, pending: 4, delayed: 4, blockedBy: 'maxDelayed' }]);
  t.strictSame(stage.run(5000).pull(second), ['1:2', '2:2', '3:2', '4:2']);
});

t.test('Worker pools: a waiting pull visits neither the other pulls nor the pending messages', async (t) => {
  const stage = new ConsumerStage({ nodes: 1 });
  const [site] = stage.replicas;
  publishMany(stage, 1);
  stage.take(site);
  const scans = t.capture(WaitingPulls.prototype, 'all', WaitingPulls.prototype.all);
  const changes = t.capture(Pending.prototype, 'update', Pending.prototype.update);
  const pulls = Array.from({ length: 5000 }, () => stage.startPull(site, { max: 1, waitMs: 900 }));
  t.strictSame([scans().length, changes().length], [0, 0]);
  publishMany(stage, 3);
  t.strictSame(
    pulls.slice(0, 4).map((messages) => messages[0]?.position.offset),
    [2, 3, 4, undefined],
  );
});

t.test('whenFull: refuses a publish until the backends have acknowledged the oldest message', async (t) => {
  const stage = new ConsumerStage();
  const publish = applyRule(stage, { size: 3, whenFull: 'refuse' });
  const { sites } = stage.cluster;
  const id = { ...stage.id, channel: 'jobs' };
  const subscriber = { id: 'phone', onMessage: () => true };
  const consumer = { name: 'phone', user: 'ann', notify() {} };
  stage.result(sites[0], (done) => sites[0].node.mesh.subscriptions.subscribe(subscriber, 'jobs', done, { consumer }));
  stage.pull(sites[0], {}, id);
  const outcomes = () => sites.map((site) => publish(site).position?.offset ?? 'refused');
  t.strictSame(outcomes(), [1, 2, 3]);
  for (const site of sites)
    t.match(publish(site), { kind: 'refused', reason: 'channel_full', problem: /jobs is full/ });
  const messages = stage.take(sites[0], {}, id);
  stage.request(sites[0], { op: 'ack', id, ranges: rangesOf([messages[0], messages[2]]) });
  stage
    .crash(...sites)
    .boot(...sites)
    .settle();
  t.strictSame(outcomes(), [4, 'refused', 'refused'], 'the second message is still pending');
  stage.request(sites[0], { op: 'delete', id });
  t.strictSame(outcomes(), [5, 6, 7], "a client's consumer does not block the channel");
});

for (const start of ['oldest', 'new'])
  t.test(`whenFull: a consumer that starts at "${start}" skips what admitted publishes push out`, async (t) => {
    const stage = new ConsumerStage();
    const publish = applyRule(stage, { size: 3, whenFull: 'refuse' });
    const id = { ...stage.id, channel: 'jobs' };
    publish(stage.cluster.sites[0]);
    const [{ nodeId }] = replicasIn(stage.cluster.rosters.newestSettled(), 'jobs');
    const leader = stage.cluster.sites.find((site) => site.nodeId === nodeId);
    stage.turn(leader, () => {
      for (let i = 0; i < 5; i++)
        leader.node.mesh.publish({ channel: 'jobs', data: new Uint8Array(1), binary: true }, {}, () => {});
    });
    // The notice of a gap can end the first pull before the messages are committed.
    const first = stage.pull(leader, { start, waitMs: 500 }, id);
    t.strictSame([...first, ...stage.run(500).pull(leader, {}, id)], ['4:1', '5:1', '6:1']);
    t.match(stage.list(leader), [{ missed: 0, lag: 3 }]);
  });

t.test('Consumers: a new leader reports a consumer as soon as its term begins', async (t) => {
  const stage = new ConsumerStage();
  const [leader, ...others] = stage.replicas;
  stage.run(3000).pull(leader);
  publishMany(stage, 1);
  stage.crash(leader);
  const next = () =>
    others.find(({ node }) => node.mesh.storage.status().members.length === 2 && stage.state({ node }) !== 'waiting');
  for (let i = 0; i < 2000 && next() === undefined; i++) stage.run(10);
  t.match(
    stage.run(20).cluster.nodes.flatMap(({ mesh }) => mesh.consumers.metered()),
    { length: 1, 0: { lag: 1 } },
  );
});

t.test('Consumers: lag, losses and the oldest age are right without workers, also after restarts', async (t) => {
  const stage = new ConsumerStage();
  const publish = applyRule(stage, { size: 3 });
  const { sites } = stage.cluster;
  const id = { ...stage.id, channel: 'jobs' };
  const metered = () => sites.flatMap(({ node }) => (node?.alive ? node.mesh.consumers.metered() : []));
  stage.pull(sites[0], {}, id);
  for (let i = 0; i < 5; i++) publish(sites[0]);
  stage.run(20_000);
  const counted = sites.map(({ node }) => node.counters.get('consumer_missed_total') ?? 0);
  t.strictSame(counted.sort(), [0, 0, 2]);
  t.match(metered(), [{ lag: 3, missed: 2 }]);
  for (const [{ oldestAgeMs }] of [metered(), stage.list(sites[1], { type: 'pull' })])
    t.equal(Math.round(oldestAgeMs / 5000), 4);
  t.strictSame(stage.list(sites[1], { type: 'subscription' }), []);
  for (const site of sites) {
    stage.crash(site).boot(site).settle().run(2000);
    t.match(metered(), { length: 1, 0: { lag: 3, missed: 2 } }, `after a restart of ${site.nodeId}`);
  }
  t.match(stage.take(sites[0], {}, id), { length: 3 });
});

t.test('Worker pools: a pull on a pattern is refused, unless a channel has that name', async (t) => {
  const stage = new ConsumerStage({ nodes: 1 });
  applyRule(stage, { size: 10 });
  const [site] = stage.cluster.sites;
  const id = { ...stage.id, channel: 'chat:*' };
  t.match(stage.pull(site, {}, id), /takes no pattern.*"forward"/);
  stage.result(site, (done) =>
    site.node.mesh.publish({ channel: id.channel, data: new Uint8Array(1), binary: true }, {}, done),
  );
  t.strictSame(stage.pull(site, {}, id), ['1:1']);
});
