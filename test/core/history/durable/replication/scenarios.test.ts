/**
 * Scripted scenarios for durable history: the five findings of Jepsen's analysis of NATS 2.12.1, and three ordinary
 * events that would reset a channel if nodes only reloaded their replicas.
 */
import t from 'tap';
import { MAX_EPOCHS } from '../../../../../src/core/history/log/position.js';
import { quietScenario } from '../../../../../src/sim/durable/scenario.js';
import { DurableStage } from '../../../../sim/stages/durable-stage.js';

t.test('Jepsen, acknowledgement before sync: a publish waits for the disk of each replica', async (t) => {
  for (const slow of [0, 1, 2]) {
    const stage = new DurableStage();
    const { replicas } = stage;
    t.equal(stage.publish(replicas[0]), 0);
    replicas[slow].disk.stall(1000);
    const delayed = stage.send(replicas[0]);
    t.equal(stage.run(900).isAcknowledged(delayed), false, `no acknowledgement while replica ${slow} syncs`);
    t.equal(stage.run(200).isAcknowledged(delayed), true);
    t.equal(stage.publish(replicas[0]), 2);
    stage.crash(...replicas).boot(...replicas);
    t.strictSame(
      stage.settle().read(replicas[1]),
      [0, 1, 2],
      'a power loss right after the acknowledgement loses nothing',
    );
    t.strictSame(stage.end(), []);
  }
});

t.test('Jepsen, one power failure and pauses: the replicas do not split', async (t) => {
  const stage = new DurableStage();
  const [a, b, c] = stage.replicas;
  t.equal(stage.publish(a), 0);
  stage.cluster.stall(c, 12_000);
  t.equal(stage.run().publish(a), 1, 'two nodes continue while the third is paused');
  b.disk.stall(1000);
  const unsynced = stage.send(a);
  stage.run(100).crash(b);
  stage.cluster.stall(a, 25_000);
  // The node that lost a write and the node that missed the writes are now the majority.
  t.equal(stage.boot(b).run(15_000).publish(c), 3);
  stage.run(15_000).settle();
  t.equal(stage.isAcknowledged(unsynced), false);
  for (const site of [a, b, c]) t.strictSame(stage.stored(site).slice(0, 3), [0, 1, 3]);
  t.strictSame(stage.end(), []);
});

t.test('Jepsen, a bit flip on a minority: the damaged node is neither a voter nor a survivor', async (t) => {
  const stage = new DurableStage();
  const [a, b, c] = stage.replicas;
  t.equal(stage.publish(a), 0);
  t.equal(stage.crash(c).settle().publish(a), 1);
  stage.crash(a, b).cluster.loseDisk(a, 'damage');
  stage.boot(a, c).run();
  t.equal(stage.state(c), 'waiting: majority');
  t.equal(stage.read(c), null, 'the damaged node and the outdated node do not serve the channel');
  t.equal(stage.publish(a), null);
  stage.boot(b).settle();
  for (const site of [a, b, c]) t.strictSame(stage.stored(site), [0, 1]);
  t.strictSame(stage.end(), []);
});

t.test('Jepsen, damaged metadata: a leader without the stream does not delete it from the others', async (t) => {
  const stage = new DurableStage({ nodes: 7 });
  const [leader, ...followers] = stage.replicas;
  const others = stage.cluster.sites.filter((site) => !stage.replicas.includes(site));
  t.equal(stage.publish(leader), 0);
  stage.cluster.powerLoss();
  stage.cluster.loseDisk(leader, 'damage');
  stage.boot(leader, ...others).run();
  t.equal(stage.state(leader), 'degraded', 'a majority is present, but no replica of the channel');
  t.equal(stage.read(leader), null);
  t.equal(stage.publish(leader), null);
  stage.boot(...followers).settle();
  for (const site of [leader, ...followers]) t.strictSame(stage.stored(site), [0]);
  t.strictSame(stage.end(), []);
});

t.test('Jepsen, membership changes during a partition: new nodes do not make a minority a majority', async (t) => {
  const stage = new DurableStage({ spare: 3 });
  const [a, b, c] = stage.replicas;
  const spare = stage.cluster.sites.slice(3);
  t.equal(stage.publish(a), 0);
  stage.cluster.split([a, ...spare]);
  stage.boot(...spare).run();
  t.equal(a.node!.mesh.cluster.members().length, 3, 'four of the six nodes are on one side');
  t.equal(stage.publish(a), null);
  t.equal(stage.publish(spare[0]), null);
  t.equal(stage.publish(b), 3, 'the other side has two of the three voters');
  stage.cluster.leave(
    c,
    () => {},
    () => {},
  );
  stage.run().cluster.heal();
  t.strictSame(stage.boot(c).settle().read(spare[1]), [0, 3]);
  t.strictSame(stage.end(), []);
});

t.test('Durable history: a leader returns with a message that it stored but never replicated', async (t) => {
  const stage = new DurableStage();
  const [a, b, c] = stage.replicas;
  t.equal(stage.publish(a), 0);
  stage.cluster.split([a]);
  stage.send(a);
  stage.send(a);
  stage.run(50);
  t.strictSame(stage.stored(a), [0, 1, 2], 'the leader has the longest log');
  stage.crash(a).settle();
  t.equal(stage.publish(b), 3);
  stage.crash(b, c).cluster.heal();
  stage.boot(a, b, c).settle();
  t.strictSame(stage.stored(a), [0, 3], 'the higher term wins');
  t.strictSame(stage.end(), []);
});

t.test('Durable history: a replica returns after more than eight leadership transfers', async (t) => {
  const stage = new DurableStage();
  const [a, b, c] = stage.replicas;
  const ids = [stage.publish(a)];
  stage.crash(c).settle();
  for (let i = 0; i < MAX_EPOCHS + 2; i++) ids.push(stage.crash(a, b).boot(a, b).settle().publish(b));
  t.ok(a.node!.mesh.history.explain('orders')!.copy!.lineage.length > MAX_EPOCHS);
  stage.boot(c).settle();
  t.strictSame(stage.stored(c), ids);
  t.strictSame(stage.read(c), ids, 'the oracle also checks that each message kept its epoch');
  t.strictSame(stage.end(), []);
});

t.test('Durable history: an empty node starts before the nodes that hold the channel', async (t) => {
  const stage = new DurableStage();
  const [a, b, c] = stage.replicas;
  stage.sim.workload.addClient(stage.model);
  t.equal(stage.run(3000).publish(a), 0);
  stage.cluster.powerLoss();
  stage.cluster.loseDisk(a, 'wipe');
  stage.boot(a).run();
  t.equal(a.node!.mesh.phase, 'ready', 'readiness does not depend on durable channels');
  t.equal(stage.read(a), null);
  t.equal(stage.publish(a), null);
  t.strictSame(stage.boot(b, c).settle().read(a), [0]);
  t.strictSame(stage.end(), []);
  t.ok(stage.cluster.coverage.has('recoveries succeeded'), 'the subscriber recovered from its position');
  t.notOk(stage.cluster.coverage.has('recoveries failed'));
});

t.test(
  'Durable history: after a majority is forgotten, messages stay readable but old positions are rejected',
  async (t) => {
    const stage = new DurableStage({ spare: 1 });
    const [a, b, c] = stage.replicas;
    const spare = stage.cluster.sites[3];
    t.equal(stage.publish(a), 0);
    const since = a.node!.mesh.history.explain('orders')!.position!;
    t.equal(
      stage.crash(c).settle().publish(a),
      1,
      'the majority continues under a roster that the survivor never sees',
    );
    for (const site of [a, b]) stage.cluster.loseDisk(site, 'retire');
    t.equal(stage.boot(c, spare).run().read(c), null);
    for (const { nodeId } of [a, b]) stage.turn(c, () => stage.cluster.forget(c.node!, nodeId));
    t.strictSame(stage.settle().read(c), [0]);
    const reasons: unknown[] = [];
    stage.turn(c, () => c.node!.mesh.history.read('orders', { since }, ({ reason }) => reasons.push(reason)));
    stage.run(1000);
    t.strictSame(reasons, ['unknown_epoch']);
    t.strictSame(stage.end(), []);
  },
);

t.test('Durable history: a node from a forgotten majority does not override later messages', async (t) => {
  const stage = new DurableStage({ spare: 2 });
  const [a, b, c] = stage.replicas;
  const [lateNode, replacement] = stage.cluster.sites.slice(3);
  t.equal(stage.publish(a), 0);
  // The majority forms several rosters that `a` never sees, the last ones with another node.
  stage.crash(a).run().boot(lateNode).settle();
  for (let i = 0; i < 3; i++) stage.crash(lateNode).run().boot(lateNode).settle();
  stage.crash(b, c, lateNode);
  for (const site of [b, c]) stage.cluster.loseDisk(site, 'retire');
  stage.boot(a, replacement).run(30_000);
  for (const { nodeId } of [b, c]) stage.turn(a, () => stage.cluster.forget(a.node!, nodeId));
  t.equal(stage.settle().publish(a), 1);
  t.strictSame(stage.boot(lateNode).run(30_000).settle().read(lateNode), [0, 1]);
  t.strictSame(stage.end(), []);
});

t.test('Durable history: a replica whose creation was never acknowledged does not count as a reset', async (t) => {
  const stage = new DurableStage({ spare: 3 });
  const [a] = stage.replicas;
  stage.cluster.split([a]);
  stage.send(a);
  stage.run(50).crash(a).settle().cluster.heal();
  t.equal(a.disk.logs.get('orders')?.entries.size, 1);
  // The cluster settles without the channel, which then belongs to other nodes.
  stage
    .settle()
    .boot(...stage.cluster.sites.slice(3))
    .settle();
  t.strictSame(stage.boot(a).settle().read(a), []);
  t.strictSame(stage.end(), []);
});

t.test('Durable history: a replaced leader does not confirm a purge of its empty log', async (t) => {
  const stage = new DurableStage();
  const [a, b] = stage.replicas;
  t.strictSame(stage.read(a), []);
  stage.cluster.split([a]);
  stage.cluster.stall(a, 11_000);
  t.equal(stage.run().publish(b), 0);
  const results: unknown[] = [];
  stage.sim.time.at(stage.sim.time.now, a.node!, () =>
    a.node!.mesh.history.remove('orders', (problem) => results.push(problem)),
  );
  stage.run();
  t.strictSame(results, ['unavailable']);
  t.strictSame(stage.read(b), [0]);
});

t.test(
  'Durable history: a leader whose store silently loses a channel does not erase the other replicas',
  async (t) => {
    const stage = new DurableStage({ tuning: { ...quietScenario().tuning, durableCacheChannels: 0 } });
    const [a, b] = stage.replicas;
    t.strictSame([stage.publish(a), stage.publish(a)], [0, 1]);
    stage.run(3000);
    a.disk.logs.delete('orders');
    t.equal(stage.publish(b), 2);
    t.strictSame(stage.read(b), [0, 1, 2]);
    t.strictSame(stage.end(), []);
  },
);

t.test('A leaving coordinator stays until the other nodes know that the roster has settled', async (t) => {
  const stage = new DurableStage({ nodes: 4 });
  const { cluster } = stage;
  const [coordinator, ...others] = cluster.sites;
  t.equal(stage.publish(others[0]), 0);
  // The goodbye travels on the control lane, and so could overtake the coordinator's last update.
  for (const site of others) cluster.slow(coordinator, site, 250, ['data']);
  cluster.crash(others[2], false);
  cluster.leave(
    coordinator,
    () => {},
    () => {},
  );
  stage.run();
  t.equal(stage.publish(others[0]), 1, 'the remaining nodes do not need a majority of the former four');
  t.strictSame(stage.end(), []);
});

t.test('A slow disk is not left out while the only other replica may have been reverted', async (t) => {
  const stage = new DurableStage({ tuning: { ...quietScenario().tuning, replicas: 2 } });
  const [reverted, slow] = stage.replicas;
  t.equal(stage.publish(reverted), 0);
  const snapshot = reverted.disk.snapshot();
  t.equal(stage.publish(reverted), 1);
  stage.crash(reverted);
  slow.disk.stall(20_000);
  reverted.disk.restore(snapshot);
  stage.boot(reverted).run();
  t.equal(stage.read(reverted), null, 'the channel waits for the slow disk');
  t.strictSame(stage.run().settle().read(reverted), [0, 1]);
  t.strictSame(stage.end(), []);
});
