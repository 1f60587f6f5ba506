import t from 'tap';
import { bytes, HistoryStage } from '../../sim/stages/history-stage.js';

const CHANNEL = 'plain';
const KEY = 'lumesh-retry:1';

/** Starts a cluster in which the first node has a subscriber, and the copy barrier is complete on every node. */
function setUp(nodes = 3, tuning = {}, gateways = [], zones = undefined) {
  const stage = new HistoryStage({
    nodes,
    zones,
    roles: { gateways },
    tuning: { profile: 'wan', replicas: 3, replicateAllUpTo: 8, ...tuning },
  }).ready();
  const client = stage.client(0);
  stage.join(0, client, CHANNEL);
  const start = (index, key, channel = CHANNEL) => {
    const results = [];
    const node = stage.node(index);
    const message = { channel, data: bytes(key), binary: false };
    stage.sim.time.turn(node, () => node.mesh.publish(message, { key }, (result) => results.push(result)));
    return results;
  };
  const finish = (results) => {
    stage.until('the publish has a result', () => results.length > 0);
    return results[0].kind;
  };
  const publish = (index, key, channel = CHANNEL) => finish(start(index, key, channel));
  const indexes = Array.from({ length: nodes }, (_, index) => index);
  for (const index of indexes) publish(index, `lumesh-retry:warm-up-${index}`);
  const requests = stage.run(100).frames('rpcRequest');
  client.got.length = 0;
  const count = (op) => requests.filter((request) => request.op === `idempotency.${op}`).length;
  const keysOn = (index) => stage.node(index).mesh.components.keyReplicas;
  const holders = () => indexes.filter((index) => keysOn(index).store.find(CHANNEL, KEY));
  return { stage, got: client.got, start, finish, publish, count, keysOn, holders };
}

t.test('Retry keys: a publish without recipients sends no request, unlike one with an application’s key', async (t) => {
  const { stage, publish, count } = setUp();
  t.equal(publish(1, KEY, 'offline'), 'accepted');
  stage.run(100);
  t.equal(count('reserve') + count('commit'), 0);
  t.strictSame([publish(1, 'own', 'offline'), publish(2, 'own', 'offline')], ['accepted', 'duplicate']);
  t.strictSame([publish(1, KEY, 'h1'), publish(2, KEY, 'h1')], ['accepted', 'duplicate'], 'with history');

  const late = stage.client(0);
  stage.join(0, late, 'offline');
  t.strictSame([publish(2, KEY, 'offline'), publish(1, KEY, 'offline')], ['accepted', 'duplicate']);
  t.strictSame(late.got, [KEY]);
});

t.test('Retry keys: one request reserves a key, and the commits follow with the message or after 50 ms', async (t) => {
  const { stage, got, start, count, holders } = setUp();
  start(1, KEY);
  stage.until('the message is delivered', () => got.length > 0);
  t.equal(count('reserve'), 1);
  t.strictSame(holders(), [0, 1]);
  stage.run(55);
  t.strictSame(holders(), [0, 1, 2]);
});

t.test('Retry keys: a retry is a duplicate if the publishing node crashed right after the delivery', async (t) => {
  const { stage, got, start, publish } = setUp();
  start(1, KEY);
  stage.until('the message is delivered', () => got.length > 0).sim.cluster.crash(stage.site(1), false);
  t.equal(publish(2, KEY), 'duplicate');
});

for (const [name, publisher] of [
  ['a replica', 1],
  ['another gateway', 4],
])
  t.test(
    `Retry keys: a gateway's client gets no duplicate if ${name} crashes right after it has published`,
    async (t) => {
      const { stage, start, publish } = setUp(5, { profile: 'lan' }, [3, 4]);
      const client = stage.client(3);
      stage.join(3, client, 'edge');
      start(publisher, KEY, 'edge');
      stage.until('the message is delivered', () => client.got.length > 0).run(5);
      stage.sim.cluster.crash(stage.site(publisher), false);
      stage.run(3000);
      t.equal(publish(2, KEY, 'edge'), 'duplicate');
    },
  );

t.test('Retry keys: a replica commits at once if it has delivered a message that still needs a lookup', async (t) => {
  // The only node of a zone is a replica of every channel, but does not own all of them.
  const zones = { names: ['a', 'b', 'a', 'a', 'a'] };
  const { stage, start, publish } = setUp(5, { profile: 'lan', replicateAllUpTo: 0 }, [4], zones);
  const { view, selfId } = stage.node(1).mesh.components.peers;
  const channel = Array.from({ length: 100 }, (_, i) => `c${i}`).find(
    (name) => !view.ring.owners(name).includes(selfId),
  );
  const client = stage.client(4);
  stage.join(4, client, channel);
  stage.join(1, stage.client(1), channel);
  start(1, KEY, channel);
  stage.until('the message is delivered', () => client.got.length > 0).run(5);
  stage.sim.cluster.crash(stage.site(1), false);
  stage.run(3000);
  t.equal(publish(2, KEY, channel), 'duplicate');
});

t.test('Retry keys: a gateway commits at once only if a recipient is not a replica', async (t) => {
  const { stage, start, finish, count } = setUp(4, {}, [3]);
  stage.join(3, stage.client(3), 'local');
  const immediateCommits = (channel) => {
    stage.run(100);
    const before = count('commit');
    finish(start(3, KEY, channel));
    stage.run(5);
    return count('commit') - before;
  };
  t.strictSame(['offline', CHANNEL, 'local'].map(immediateCommits), [0, 0, 3]);
});

/** Starts a publish on a gateway that receives no responses to its lookups until the stage is healed. */
function setUpLookup(key) {
  const cluster = setUp(4, { floodsPerSecond: 0.001, floodBurst: 0 }, [3]);
  const { stage, start } = cluster;
  for (const index of [0, 1, 2]) stage.sim.cluster.hold(stage.site(index), stage.site(3), ['control']);
  // A route from a batch lookup would replace the regular lookup.
  stage.node(3).mesh.components.batchLookups.find = () => false;
  const results = start(3, key);
  stage.until('the publish waits for a lookup', () => stage.node(3).mesh.components.lookups.queued > 0);
  return { ...cluster, results };
}

for (const key of [KEY, 'own'])
  t.test(`Retry keys: a publish that was sent to nobody leaves the key ${key} unused`, async (t) => {
    const { stage, got, finish, publish, keysOn, results } = setUpLookup(key);
    keysOn(3).rebalance();
    stage.run(100);
    t.notOk(keysOn(3).idle, 'the reservation delays the copy barrier');
    t.equal(finish(results), 'refused');
    t.ok(keysOn(3).idle);
    stage.heal();
    t.strictSame([publish(3, key), publish(1, key)], ['accepted', 'duplicate']);
    t.strictSame(got, [key]);
  });

t.test(
  'Retry keys: a node that was frozen during a lookup does not send after its reservation has expired',
  async (t) => {
    const { stage, got, finish, publish, results } = setUpLookup(KEY);
    stage.run(5).sim.cluster.stall(stage.site(3), 11_000);
    stage.heal().run(10_100);
    t.equal(publish(1, KEY), 'accepted');
    t.equal(finish(results), 'refused');
    t.strictSame(got, [KEY]);
  },
);

t.test('Retry keys: another replica is asked if the first one does not respond', async (t) => {
  const { stage, publish } = setUp();
  for (const silent of [1, 2]) {
    stage.hold(silent, 0);
    t.equal(publish(0, `${KEY}${silent}`), 'accepted');
    stage.heal();
  }
});

/** Returns five nodes, a channel whose replicas exclude the first node, and a function that makes replicas begin to leave. */
function setUpHandover() {
  const cluster = setUp(5);
  const { stage, keysOn } = cluster;
  const channel = Array.from({ length: 50 }, (_, i) => `plain${i}`).find((name) => !keysOn(0).of(name).includes('n1'));
  const replicasOn = (index) =>
    keysOn(index)
      .of(channel)
      .map((nodeId) => Number(nodeId.slice(1)) - 1);
  const client = stage.client(0);
  stage.join(0, client, channel);
  const replace = (leaving, observer) => {
    for (const index of leaving)
      stage.sim.cluster.leave(
        stage.site(index),
        () => {},
        () => {},
      );
    stage.until('the replicas have changed', () => !replicasOn(observer).some((index) => leaving.includes(index)));
  };
  return { ...cluster, got: client.got, channel, replicas: replicasOn(0).sort(), replace };
}

/** Repeats a publish after the majority that reserved its key has been replaced, and before its commits have arrived. */
function repeatAfterHandover(asksFormerReplicas) {
  const { stage, got, start, finish, channel, replicas, replace } = setUpHandover();
  const [first, second, third] = replicas;
  if (!asksFormerReplicas) stage.node(third).mesh.components.deduplicator.quorums.formerReplicas = () => [];
  stage.node(0).mesh.components.keyReplicas.commits.add = () => {};
  finish(start(0, KEY, channel));
  stage.partition([0], [1, 2, 3, 4]);
  replace([first, second], third);
  const repeat = start(third, KEY, channel);
  stage.run(400).heal();
  finish(repeat);
  return got;
}

t.test('Retry keys: former replicas are asked until all members share the new view', async (t) => {
  t.strictSame(repeatAfterHandover(true), [KEY]);
  t.strictSame(repeatAfterHandover(false), [KEY, KEY], 'without them, the message is delivered twice');
});

/** Returns five nodes and a channel whose replicas are the first three. The third node has a subscriber. */
function setUpDrain() {
  const cluster = setUp(5);
  const { stage, keysOn } = cluster;
  const replicasOn = (index, name) => keysOn(index).of(name).toSorted().join();
  const channel = Array.from({ length: 200 }, (_, i) => `plain${i}`).find((name) => replicasOn(0, name) === 'n1,n2,n3');
  const client = stage.client(2);
  stage.join(2, client, channel);
  /** The first two nodes stop being replicas, but remain members because they never finish draining. */
  const drain = () => {
    const ignore = () => {};
    for (const node of [stage.node(0), stage.node(1)]) stage.sim.time.turn(node, () => node.mesh.leave(ignore, ignore));
    stage.until('the replicas have changed', () => [2, 3].every((index) => replicasOn(index, channel) === 'n3,n4,n5'));
  };
  return { ...cluster, got: client.got, channel, drain };
}

t.test('Retry keys: former replicas cannot replace a majority of the current ones', async (t) => {
  const { stage, got, start, finish, channel, drain } = setUpDrain();
  // After its restart, the fourth node knows no former replicas.
  stage.sim.cluster.crash(stage.site(3), false);
  stage.sim.cluster.start(stage.site(3), [stage.site(2)]);
  stage.run(500).ready();
  drain();
  stage.partition([0, 1, 2], [3, 4]);
  const attempts = [start(2, KEY, channel), start(3, KEY, channel)];
  stage.run(400).heal();
  t.strictSame(attempts.map(finish), ['duplicate', 'accepted']);
  t.strictSame(got, [KEY]);
});

t.test('Retry keys: a reservation waits while a majority of the former replicas is silent', async (t) => {
  const { stage, got, start, finish, channel, drain } = setUpDrain();
  drain();
  stage.partition([0, 1], [2]);
  const results = start(2, KEY, channel);
  stage.run(400);
  t.strictSame(got, []);
  stage.heal();
  t.equal(finish(results), 'accepted');
});

t.test('Retry keys: a commit is sent again if the request queue was full', async (t) => {
  const { stage, start, publish, holders } = setUp(3, { maxPendingRequests: 4 });
  const others = Array.from({ length: 8 }, (_, i) => `other${i}`);
  for (const channel of others) stage.join(0, stage.client(0), channel);
  publish(0, KEY);
  stage.hold(1, 0).hold(2, 0);
  for (const channel of others) start(0, KEY, channel);
  stage.run(100);
  t.strictSame(holders(), [0]);
  stage.heal().run(1000);
  t.strictSame(holders(), [0, 1, 2]);
});

t.test('Retry keys: the response to a commit shares a write with the delivery counts', async (t) => {
  const { stage, publish } = setUp();
  const { network } = stage.run(500).sim;
  const { watch } = network;
  const writes = [];
  network.watch = (to, from, lane, frames, sentAt) => {
    watch(to, from, lane, frames, sentAt);
    if (lane === 'data') writes.push(frames.map(({ kind }) => kind).join());
  };
  publish(1, KEY);
  t.strictSame(writes, ['rpcRequest', 'rpcResponse', 'rpcRequest,publish', 'rpcResponse,publishAck']);
});

t.test('Retry keys: a reservation starts again if a replica is added while it waits', async (t) => {
  const { stage, got, start, finish, count, channel, replicas, replace } = setUpHandover();
  stage.hold(replicas[0], 0);
  const results = start(0, KEY, channel);
  replace([replicas[2]], 0);
  stage.heal();
  t.equal(finish(results), 'accepted');
  t.equal(count('release'), 3);
  t.strictSame(got, [KEY]);
});

t.test('Retry keys: a flood of them does not evict an application’s key, with or without history', async (t) => {
  const { stage, start, finish, publish } = setUp(3, { idempotencyBytes: 5000 });
  publish(1, 'own');
  // The application's keys take 97% of the limit.
  for (let i = 0; i < 17; i++) publish(1, `own${i}`);
  for (const channel of [CHANNEL, 'h1'])
    for (const results of Array.from({ length: 30 }, (_, i) => start(1, `${KEY}${i}`, channel))) finish(results);
  stage.run(300);
  t.ok(stage.node(2).counters.get('idempotency_keys_total evicted') > 40);
  t.equal(publish(2, 'own'), 'duplicate');
});

t.test('Retry keys: they still protect a call if an application’s keys fill the memory', async (t) => {
  const { publish, keysOn } = setUp(1, { idempotencyBytes: 5000 });
  publish(0, KEY);
  for (let i = 0; i < 30; i++) publish(0, `own${i}`);
  t.equal(publish(0, KEY), 'duplicate');
  t.ok(keysOn(0).store.bytes <= 5500);
});
