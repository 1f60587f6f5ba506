/** Tests named consumers in the simulator: random seeds with all durable faults, and scripted takeovers and expiry. */
import t from 'tap';
import { runDurableSeed } from '../../../../../src/sim/durable/run-seeds.js';
import { DURABLE_PROFILES, quietScenario } from '../../../../../src/sim/durable/scenario.js';
import { ConsumerStage } from '../../../../sim/stages/consumer-stage.js';

t.test('Consumers: no invariant is violated in any profile of the durable simulation', async (t) => {
  const reached = new Set<string>();
  for (const [i, profile] of DURABLE_PROFILES.entries()) {
    const { violations, coverage } = runDurableSeed(i + 1, { profile, consumers: true });
    t.strictSame(violations, [], profile);
    for (const name of coverage.keys()) reached.add(name);
  }
  for (const name of ['acknowledgements confirmed', 'messages pulled again']) t.ok(reached.has(name), name);
});

t.test('Consumers: acknowledgements, leases and attempts survive the loss of the leader and its disk', async (t) => {
  const stage = new ConsumerStage();
  const [leader, second, third] = stage.replicas;
  for (let i = 0; i < 3; i++) stage.publish(second);
  t.strictSame(stage.pull(second), ['1:1', '2:1', '3:1']);
  t.ok(stage.ack(third, 2));
  stage.cluster.loseDisk(leader, 'wipe');
  stage.run().boot(leader).settle();
  t.strictSame(stage.pull(leader), [], 'the leases have not ended');
  t.ok(stage.ack(leader, 3));
  stage.crash(leader, second, third).boot(leader, second, third).settle();
  t.strictSame(stage.pull(third, { waitMs: 60_000 }), ['1:2']);
  t.strictSame(stage.end(), []);
});

t.test('Consumers: acknowledgements that arrive during a sync are confirmed only after their own sync', async (t) => {
  const stage = new ConsumerStage();
  const { replicas } = stage;
  const [leader] = replicas;
  for (let i = 0; i < 3; i++) stage.publish(leader);
  stage.pull(leader, { leaseMs: 100 });
  const confirmed: number[] = [];
  stage.sendAck(leader, 1, confirmed);
  stage.run(0.1);
  for (const offset of [2, 3]) stage.sendAck(leader, offset, confirmed);
  for (let i = 0; i < 10_000 && confirmed.length < 3; i++) stage.run(0.1);
  t.strictSame(confirmed, [1, 2, 3]);
  stage
    .crash(...replicas)
    .boot(...replicas)
    .settle();
  t.strictSame(stage.pull(leader, { waitMs: 1000 }), []);
  t.strictSame(stage.end(), []);
});

t.test('Consumers: a dead letter is stored once, whenever the leader fails around its move', async (t) => {
  const [channel] = quietScenario().channels;
  const dead = { ...channel, name: `${channel.name}:dead` };
  const leaseMs = 100;
  for (const delayMs of [0, 90, 95, 100, 105, 200]) {
    const stage = new ConsumerStage({ channels: [channel, dead] });
    const [leader, second] = stage.replicas;
    stage.publish(second);
    t.strictSame(stage.pull(second, { leaseMs, maxAttempts: 1 }), ['1:1']);
    stage.run(delayMs).crash(leader).run();
    t.strictSame(stage.pull(second, { waitMs: 2000 }), [], `no further attempt after a crash at ${delayMs} ms`);
    t.strictSame(stage.pull(second, {}, { ...stage.id, channel: dead.name }), ['1:1']);
  }
});

t.test('Consumers: a replaced leader neither confirms an acknowledgement nor leases a message', async (t) => {
  const stage = new ConsumerStage();
  const [leader, second] = stage.replicas;
  stage.publish(second);
  stage.pull(second, { leaseMs: 100 });
  stage.cluster.split([leader]);
  stage.run(200);
  t.type(stage.pull(leader), 'string');
  t.notOk(stage.ack(leader, 1));
  stage.run();
  t.strictSame(stage.pull(second, { leaseMs: 100 }), ['1:2']);
  t.ok(stage.ack(second, 1));
  stage.cluster.heal();
  t.strictSame(stage.run().settle().pull(leader), []);
  t.strictSame(stage.end(), []);
});

t.test('Consumers: an idle consumer expires outside the cache, and a subscribed one does not', async (t) => {
  const stage = new ConsumerStage({
    tuning: { ...quietScenario().tuning, consumerIdleMs: 20_000, consumerIdleIsFixed: true, durableCacheChannels: 0 },
  });
  const [leader, second] = stage.replicas;
  const { mesh } = second.node!;
  const subscriber = { id: 'phone', onMessage: () => true };
  const consumer = { name: 'phone', user: 'ann', notify: t.fail };
  stage.publish(second);
  stage.pull(second);
  stage.turn(second, () => mesh.subscriptions.subscribe(subscriber, stage.id.channel, () => {}, { consumer }));
  t.strictSame(stage.run(19_000).names(leader), ['phone', 'workers']);
  t.strictSame(stage.run(6000).names(leader), ['phone']);
  stage.turn(second, () => mesh.subscriptions.unsubscribeAll(subscriber));
  t.strictSame(stage.run(25_000).names(leader), []);
  t.strictSame(stage.pull(second), ['1:1'], 'the name starts again');
});

t.test('Consumers: a shared subscription learns of acknowledgements after a partition and a takeover', async (t) => {
  const stage = new ConsumerStage();
  const [leader, second, third] = stage.replicas;
  const id = { ...stage.id, user: 'ann' };
  const open = (site) => {
    const [positions, notices] = [[], []];
    const subscriber = { id: site.nodeId, onMessage: ({ position }) => positions.push(position) > 0, replay() {} };
    const consumer = { ...id, shared: true, notify() {}, onAdvance: ({ offset }) => notices.push(offset) };
    stage.result(site, (done) => site.node.mesh.subscriptions.subscribe(subscriber, id.channel, done, { consumer }));
    return { positions, notices };
  };
  const { positions, notices } = open(third);
  for (let i = 0; i < 2; i++) stage.publish(leader);
  stage.cluster.split([third]);
  stage.run().request(second, { op: 'advance', id, position: positions[0] });
  stage.run().cluster.heal();
  stage.settle().run();
  t.strictSame(notices, [1]);
  stage.crash(leader).run().request(second, { op: 'advance', id, position: positions[1] });
  stage.run(100);
  t.strictSame(open(second).notices, [2], 'a new subscription is told the current position');
  stage.run(100);
  t.strictSame(notices, [1, 2]);
});
