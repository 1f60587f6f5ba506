import t from 'tap';
import { patternName } from '../../../../src/core/channels/pattern.js';
import { bytes, HistoryStage } from '../../../sim/stages/history-stage.js';

/** Creates a cluster in which the leader of `h` floods one more message and needs a lookup for all later ones. */
function withoutFloods(limits, { isNew = false } = {}) {
  const tuning = { replicas: 1, replicateAllUpTo: 0, floodBurst: 1, floodsPerSecond: 0.01, ...limits };
  const stage = new HistoryStage({ nodes: 3, tuning }).ready();
  const leader = [0, 1, 2].find((i) => stage.node(i).nodeId === stage.node(0).mesh.replicasOf('h')[0]);
  const other = (leader + 1) % 3;
  const clients = [
    [leader, 'h'],
    [other, 'h'],
    [other, patternName('h*')],
  ].map(([index, name]) => {
    const client = stage.client(index, { gap: (channel) => client.got.push(`gap on ${channel}`) });
    stage.join(index, client, name);
    return client;
  });
  if (!isNew) stage.publishTexts(leader, 'h', '0');
  // The leader needs floods while its view is unconfirmed.
  const { mesh } = stage.node(leader);
  stage.sim.cluster.start(stage.sim.cluster.addSite(), [stage.site(leader)]);
  stage.until('the leader sees the new node', () => mesh.cluster.members().length === 3);
  const results = [];
  stage.sim.time.turn(stage.node(leader), () => {
    for (const text of '12345')
      mesh.publish({ channel: 'h', data: bytes(text), binary: false }, {}, (result) => results.push(result));
  });
  const wasRefused = () => results.some(({ unconfirmed }) => unconfirmed.includes(stage.node(leader).nodeId));
  return { stage, leader, clients, wasRefused };
}

t.test('Leader: subscribers receive the last messages of a channel although the lookup queue was full', async (t) => {
  const { stage, clients, wasRefused } = withoutFloods({ lookupQueue: 2, floodsPerSecond: 1 });
  stage.run(2000);
  t.ok(wasRefused());
  for (const { got } of clients) t.equal(got.join(''), '012345');
});

t.test('Leader: subscribers fetch a message or get a gap if the lookup queue stays full', async (t) => {
  const { stage, leader, clients, wasRefused } = withoutFloods({ lookupQueue: 0, publishTimeoutMs: 600 });
  // The view stays unconfirmed while the third node is silent.
  stage
    .hold((leader + 2) % 3, leader)
    .hold(3, leader)
    .run(2500);
  t.ok(wasRefused());
  t.strictSame(
    clients.map(({ got }) => got.join(' ')),
    ['0 1 2 3 4 5', '0 1 2 3 4 5', '0 1 gap on h'],
  );
});

t.test(
  'Leader: a pattern subscriber receives the first messages of a new channel although they were refused',
  async (t) => {
    const { stage, clients, wasRefused } = withoutFloods({ lookupQueue: 0, floodBurst: 0 }, { isNew: true });
    stage.run(4000);
    t.ok(wasRefused());
    for (const { got } of clients) t.equal(got.join(''), '12345');
  },
);
