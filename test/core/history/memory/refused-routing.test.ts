import t from 'tap';
import { patternName } from '../../../../src/core/channels/pattern.js';
import { bytes, HistoryStage } from '../../../sim/stages/history-stage.js';

t.test('Leader: subscribers receive the last messages of a channel although the lookup queue was full', async (t) => {
  const tuning = { replicas: 1, replicateAllUpTo: 0, lookupQueue: 2, floodBurst: 1, floodsPerSecond: 1 };
  const stage = new HistoryStage({ nodes: 3, tuning }).ready();
  const leader = [0, 1, 2].find((i) => stage.node(i).nodeId === stage.node(0).mesh.replicasOf('h')[0]);
  const other = (leader + 1) % 3;
  const clients = [
    [leader, 'h'],
    [other, 'h'],
    [other, patternName('h*')],
  ].map(([index, name]) => {
    const client = stage.client(index);
    stage.join(index, client, name);
    return client;
  });
  stage.publishTexts(leader, 'h', '0');
  // While its view is unconfirmed, the leader floods one message and queues the others for a lookup.
  const { mesh } = stage.node(leader);
  const members = () => mesh.cluster.members().length;
  stage.sim.cluster.start(stage.sim.cluster.addSite(), [stage.site(leader)]);
  stage.until('the leader sees the new node', () => members() === 3);
  const results = [];
  stage.sim.time.turn(stage.node(leader), () => {
    for (const text of '12345')
      mesh.publish({ channel: 'h', data: bytes(text), binary: false }, {}, (result) => results.push(result));
  });
  stage.run(2000);
  t.ok(
    results.some(({ unconfirmed }) => unconfirmed.includes(stage.node(leader).nodeId)),
    'routing was refused',
  );
  for (const { got } of clients) t.equal(got.join(''), '012345');
});
