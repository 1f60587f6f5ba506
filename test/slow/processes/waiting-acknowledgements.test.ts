/** The recipe "Wait for a device's answer" of docs/consumers.md, with real nodes of which one stops. */
import { Lumesh } from 'lumesh-client';
import t from 'tap';
import { DurableCluster } from '../../processes/durable-cluster.js';

t.test('A backend gets every acknowledgement, although its node stops while it waits', async (t) => {
  const cluster = new DurableCluster(t);
  await cluster.start(await cluster.add(3));
  const channels = Array.from({ length: 100 }, (_, i) => `orders.${i}`);

  for (const signal of ['SIGTERM', 'SIGKILL']) {
    await cluster.settled();
    const [first] = cluster.nodes;
    const lumesh = new Lumesh({ url: cluster.nodes.map(({ addresses }) => `http://${addresses.api}`) });
    const { results } = await lumesh.broadcast(channels, { type: 'ring' });
    const rings = results.map(({ channel, position }) => ({ channel, position, user: '1001', consumer: 'tablet' }));
    const waits = rings.map((ring) => lumesh.call('consumers.acknowledged', { ...ring, waitSeconds: 120 }));
    await Promise.all(rings.map(({ position, ...consumer }) => lumesh.call('consumers.create', consumer)));

    await first.end(signal);
    await Promise.all(rings.map((ring) => lumesh.call('consumers.ack', ring)));
    t.strictSame(await Promise.all(waits), Array(100).fill({ acknowledged: true }), signal);
    if (signal === 'SIGTERM') await cluster.start([first]);
  }
});
