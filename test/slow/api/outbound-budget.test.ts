/** Stalled API and Redis subscribers on a real node, against the node-wide `maxBufferedBytes` limit. */
import { once } from 'node:events';
import { connect } from 'node:http2';
import t, { type Test } from 'tap';
import type { RunningNode } from '../../../src/node/running-node.js';
import { Raw, words } from '../../adapters/redis/raw.js';
import { Client, startNode } from '../../node/cluster.js';
import { until } from '../../support/until.js';

const MIB = 1024 * 1024;

async function stalledRedis(t: Test, node: RunningNode): Promise<void> {
  const client = await Raw.open(t, node.addresses.redis);
  await client.subscribe('news');
  client.socket.pause();
}

async function stalledWebSocket(t: Test, node: RunningNode): Promise<void> {
  const client = await Client.open(node.addresses.api, '/ws/v1');
  t.teardown(() => client.socket.terminate());
  await client.request({ m: 'mesh.subscribe', p: { c: ['news'] } });
  client.socket.pause();
}

/** Opens Subscribe streams and never reads them. A gRPC library would keep reading into its own buffers. */
async function stalledGrpc(t: Test, node: RunningNode, count: number): Promise<void> {
  const session = connect(`http://${node.addresses.grpc}`, { maxSessionMemory: 1000 }).on('error', () => {});
  t.teardown(() => session.destroy());
  const headers = { ':method': 'POST', ':path': '/lumesh.v1.Lumesh/Subscribe', 'content-type': 'application/grpc' };
  const streams = Array.from({ length: count }, () => session.request(headers).on('error', () => {}));
  for (const stream of streams) stream.end(Buffer.from('\0\0\0\0\x06\n\x04news'));
  await Promise.all(streams.map((stream) => once(stream, 'response')));
}

const CASES: Record<string, readonly [number, (t: Test, node: RunningNode, count: number) => Promise<unknown>]> = {
  Redis: [6, (t, node, count) => Promise.all(Array.from({ length: count }, () => stalledRedis(t, node)))],
  WebSocket: [6, (t, node, count) => Promise.all(Array.from({ length: count }, () => stalledWebSocket(t, node)))],
  gRPC: [500, stalledGrpc],
};

for (const [transport, [count, stall]] of Object.entries(CASES)) {
  t.test(
    `Outbound budget: disconnects ${count} stalled ${transport} subscribers and keeps one that reads`,
    async (t) => {
      // The per-connection limit is out of reach, so only the node-wide limit can disconnect a subscriber.
      const node = await startNode('node-1', { maxBufferedBytes: 2 * MIB, api: { maxBackpressureBytes: 256 * MIB } });
      t.teardown(() => node.close());
      const [reader, publisher] = [await Raw.open(t, node.addresses.redis), await Raw.open(t, node.addresses.redis)];
      await reader.subscribe('news');
      await stall(t, node, count);
      const data = 'x'.repeat(MIB / 4);
      let receivers = '';
      for (let sent = 0; sent < 200 && receivers !== ':1\r\n'; sent++) {
        receivers = await publisher.exchange(words('PUBLISH', 'news', data));
        await reader.expect(words('message', 'news', data));
      }
      t.equal(receivers, ':1\r\n');
      await until(async () => (await publisher.exchange('PUBSUB NUMSUB news\r\n')).endsWith(':1\r\n'));
      const metrics = await (await fetch(`http://${node.addresses.api}/metrics`)).text();
      t.strictSame(metrics.match(/^lumesh_drops_total.* [1-9]\d*$/gm), [
        `lumesh_drops_total{reason="waiting_bytes"} ${count}`,
      ]);
    },
  );
}
