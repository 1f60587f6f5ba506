/** A node that is short of CPU time, and then freezes, while the others keep publishing. */
import { once } from 'node:events';
import type { Test } from 'tap';
import { WebSocket } from 'ws';
import { DurableCluster } from '../../../processes/durable-cluster.js';
import { until } from '../../../support/until.js';
import { addNodes, apiOf, call, expectAlerts, metric, monitor } from './monitored.js';

/** After SIGUSR2, the event loop runs for only 20 ms between pauses of 400 ms. */
const STARVE_ON_SIGNAL = `const cell = new Int32Array(new SharedArrayBuffer(4));
  const pause = () => { Atomics.wait(cell, 0, 0, 400); setTimeout(pause, 20); };
  process.on('SIGUSR2', pause);`;

export async function slowFaults(t: Test): Promise<void> {
  const history = '[{channels: [orders.*], durable: true, size: 100, ttlSeconds: 300}, {channels: [chat.*]}]';
  const cluster = new DurableCluster(t, [`history=${history}`]);
  const nodes = await addNodes(cluster, 3);
  const [one, , slow] = nodes;
  slow.preload = STARVE_ON_SIGNAL;
  const [prometheus] = await Promise.all([monitor(t, nodes, { scrapeSeconds: 3 }), cluster.start()]);
  await cluster.settled();
  const subscriber = new WebSocket(`ws://${slow.addresses.clients[0]}/`).on('error', () => {});
  t.teardown(() => subscriber.terminate());
  await once(subscriber, 'open');
  subscriber.send(JSON.stringify({ op: 'subscribe', channel: 'news' }));
  await once(subscriber, 'message');
  const publish = (channel: string, data = 'x') => call(one, 'publish', { channel, data });
  const impaired = nodes.map(apiOf);

  await prometheus.record(15);
  slow.signal('SIGUSR2');
  await cluster.underLoad(1, async () => {
    // A node measures only a sample of its publishes.
    for (const [channel, name] of [
      ['news', 'publish_seconds'],
      ['chat.a', 'history_append_seconds'],
    ])
      await until(async () => {
        await Promise.all(Array.from({ length: 128 }, () => publish(channel)));
        return (await metric(one, `${name}_count`)) - (await metric(one, `${name}_bucket{le="0.25"}`)) >= 12;
      });
    await until(async () => (await metric(slow, 'storage_slow')) === 1);
  });
  await prometheus.record(420, { impaired });
  await expectAlerts(
    t,
    prometheus,
    'a node is short of CPU time',
    ['LumeshReplicaSlow node-3', 'LumeshLoopBlocked node-3', 'LumeshPublishSlow', 'LumeshHistoryPublishSlow'],
    // A scrape can coincide with the short change of term that excludes the slow node.
    ['LumeshOverloaded', 'LumeshStorageWaiting'],
  );

  await prometheus.record(15, { impaired });
  slow.signal('SIGSTOP');
  const down = [apiOf(slow)];
  // These requests wait for the frozen node until the test ends.
  const send = (channel: string, data?: string) => void publish(channel, data).catch(() => {});
  for (let i = 0; i < 20; i++) send('news', 'x'.repeat(500_000));
  await until(async () => (await metric(one, 'peer_queue_bytes{peer="node-3"}')) > 9e6);
  await prometheus.record(90, { down, impaired });
  const refused = () => metric(one, 'drops_total{reason="request_overload"}');
  const refusedBefore = await refused();
  await until(async () => {
    if ((await metric(one, 'admission_waiting{queue="requests"}')) === 0)
      for (let i = 0; i < 100; i++) send(`chat.${i}`);
    return (await refused()) >= refusedBefore + 10;
  });
  await prometheus.record(240, { down, impaired });
  await expectAlerts(
    t,
    prometheus,
    'a node is frozen',
    ['LumeshNodeDown node-3', 'LumeshPeerQueueGrows node-1 node-3', 'LumeshOverloaded node-1'],
    ['LumeshViewsDiffer', 'LumeshGaps', 'LumeshStorageWaiting'],
  );
}
