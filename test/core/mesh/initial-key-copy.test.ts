import t from 'tap';
import { bytes, HISTORY, HistoryStage } from '../../sim/stages/history-stage.js';

const HISTORY_CHANNELS = ['h0', 'h1', 'h2', 'h3', 'h4'];

/**
 * Publishes `key` on a single node, and adds two nodes. The first node does not copy its keys until `copy` is called, as if
 * many other keys were ahead of them.
 */
function grow(key, channels = ['plain']) {
  const tuning = { profile: 'wan', replicas: 3, replicateAllUpTo: 8 };
  const history = { ...HISTORY, size: 1 };
  const stage = new HistoryStage({ nodes: 1, tuning, history }).ready();
  const { cluster, time } = stage.sim;
  const start = (index, key, channel = 'plain') => {
    const results = [];
    const node = stage.node(index);
    const message = { channel, data: bytes('x'), binary: false };
    time.turn(node, () => node.mesh.publish(message, { key }, (result) => results.push(result)));
    return () => stage.until('the publish has a result', () => results.length > 0) && results[0];
  };
  for (const channel of channels) {
    stage.join(0, stage.client(0), channel);
    start(0, key, channel)();
    // The second message removes the first one from a history.
    start(0, undefined, channel)();
  }
  const { keyReplicas } = stage.node(0).mesh.components;
  keyReplicas.startTransfer = () => {};
  for (const site of [cluster.addSite(), cluster.addSite()]) cluster.start(site, [stage.site(0)]);
  stage.until('all nodes are ready', () => cluster.nodes.every(({ mesh }) => mesh.phase === 'ready')).run(300);
  const copy = () => {
    delete keyReplicas.startTransfer;
    time.turn(stage.node(0), () => keyReplicas.startTransfer());
  };
  return { stage, start, copy };
}

for (const key of ['own', 'lumesh-retry:1'])
  t.test(`Initial key copy: two new nodes wait for the slow node that has the key ${key}`, async (t) => {
    const { stage, start } = grow(key);
    stage.partition([0], [1, 2]);
    const repeat = start(1, key);
    stage.run(400).heal();
    t.equal(repeat().kind, 'duplicate');
    t.equal(start(1, `${key}2`)().kind, 'accepted', 'a new key does not wait for the copy');
  });

for (const fault of ['blocked', 'reset'])
  t.test(`Initial key copy: a ${fault} connection causes no duplicate, with or without history`, async (t) => {
    const channels = ['plain', ...HISTORY_CHANNELS];
    const { stage, start } = grow('own', channels);
    if (fault === 'reset') for (const index of [1, 2]) stage.sim.cluster.reset(stage.site(0), stage.site(index));
    stage.partition([0], [1, 2]);
    const [plain, ...stored] = channels.map((channel) => start(1, 'own', channel));
    stage.run(400).heal();
    t.equal(plain().kind, 'duplicate');
    for (const result of stored) t.equal(result().position.offset, 1);
  });

t.test('Initial key copy: a leader repeats its lookup, so the result still reports the duplicate', async (t) => {
  const { stage, start } = grow('own', HISTORY_CHANNELS);
  const channel = HISTORY_CHANNELS.find((name) => stage.node(1).mesh.replicasOf(name)[0] !== 'n1');
  for (const index of [1, 2]) stage.sim.cluster.reset(stage.site(0), stage.site(index));
  stage.partition([0], [1, 2]);
  const repeat = start(1, 'own', channel);
  stage.run(400).heal();
  t.equal(repeat().kind, 'duplicate');
});

t.test('Initial key copy: the new nodes decide alone once they have the keys', async (t) => {
  const { stage, start, copy } = grow('own');
  copy();
  stage.run(300).partition([0], [1, 2]);
  t.strictSame([start(1, 'own')().kind, start(1, 'own', 'other')().kind], ['duplicate', 'accepted']);
  t.equal(stage.node(1).mesh.components.peers.inView.length, 2);
});

t.test('Initial key copy: a new node warns once per minute until the copy is complete', async (t) => {
  const { stage, copy } = grow('own');
  const warnings = t.capture(stage.node(1).mesh.components.ports.log, 'warn').calls;
  stage.run(50_000);
  t.equal(warnings.length, 0);
  stage.run(80_000);
  t.equal(warnings.length, 2);
  t.match(warnings[0].args[0], /^n1 has not finished copying its idempotency keys/);
  copy();
  stage.run(70_000);
  t.equal(warnings.length, 2);
});

t.test('Initial key copy: the new nodes stop waiting for a node that has crashed', async (t) => {
  const { stage, start } = grow('own');
  stage.sim.cluster.crash(stage.site(0), false);
  const hasOnePeer = (index) => stage.node(index).mesh.components.peers.inView.length === 1;
  stage.until('the node is declared dead', () => [1, 2].every(hasOnePeer), 120_000);
  t.equal(start(1, 'new')().kind, 'accepted');
});

t.test(
  'Initial key copy: new replicas wait for the node that has the key after cluster.ring.replicas has risen',
  async (t) => {
    const stage = new HistoryStage({ nodes: 2, tuning: { profile: 'wan', replicas: 1 } }).ready();
    const { cluster, time } = stage.sim;
    const channels = [...'abcdefg'].filter((name) => stage.node(0).mesh.replicasOf(name)[0] === 'n1');
    const results = [];
    const publishAll = () => {
      const node = stage.node(1);
      for (const channel of channels) {
        const message = { channel, data: bytes('x'), binary: false };
        time.turn(node, () => node.mesh.publish(message, { key: 'own' }, ({ kind }) => results.push(kind)));
      }
    };
    for (const channel of channels) stage.join(1, stage.client(1), channel);
    publishAll();
    stage.run(1000).node(0).mesh.components.keyReplicas.startTransfer = () => {};
    for (const site of [cluster.addSite(), cluster.addSite()])
      cluster.start(Object.assign(site, { tuning: { replicas: 3 } }), [stage.site(0)]);
    stage.run(2000).partition([0], [1, 2, 3]);
    publishAll();
    stage
      .run(400)
      .heal()
      .until('all publishes have results', () => results.length === 2 * channels.length);
    t.strictSame([...new Set(results.slice(channels.length))], ['duplicate']);
  },
);
