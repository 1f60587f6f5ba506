import t from 'tap';
import { post, quietLog, startNode } from '../../../node/cluster.js';
import { until } from '../../../support/until.js';

t.test('Shared settings: a gateway with other values works, and the differences are reported', async (t) => {
  const lines: { level: string; message: string }[] = [];
  const history = [{ channels: ['h'], size: 10, ttlSeconds: 600 }];
  const full = await startNode(
    'full',
    {
      history,
      servers: [],
      api: { maxBodyBytes: 65_536 },
      cluster: { ring: { replicateAllUpTo: 16 }, maxFrameBytes: 200_000 },
    },
    quietLog(lines),
  );
  t.teardown(() => full.close());
  const gateway = await startNode('gateway', {
    history,
    servers: [],
    node: { role: 'gateway' },
    cluster: { seeds: [full.addresses.peers] },
    occupancy: { channels: ['h'] },
    clients: { revocations: { ttlSeconds: 60 } },
  });
  t.teardown(() => gateway.close());

  const data = 'x'.repeat(500_000);
  t.match(await post(gateway, '/v1/publish', { channel: 'h', data }), /"position"/);
  const stored = await (await fetch(`http://${gateway.addresses.api}/v1/channels/h/history?limit=1`)).text();
  t.ok(stored.includes(data), 'a message above the frame limit of the full node travels in both directions');

  const warnings = () => lines.map(({ message }) => message).filter((text) => text.endsWith('same value on all nodes'));
  await until(() => warnings().length > 0);
  t.match(warnings(), [
    /^cluster.maxFrameBytes is 200000 on this node but 16777216 on gateway;/,
    /^clients.revocations.ttlSeconds is 86400 on this node but 60 on gateway;/,
    /^occupancy.channels is /,
    /^cluster.ring.replicateAllUpTo is 16 on this node but 8 on gateway, and the cluster uses 16;/,
  ]);
  const metrics = await (await fetch(`http://${full.addresses.api}/metrics`)).text();
  t.match(metrics, /lumesh_setting_differs\{setting="cluster.maxFrameBytes"\} 1/);
  t.match(metrics, /lumesh_setting_differs\{setting="cluster.ring.replicas"\} 0/);
});
