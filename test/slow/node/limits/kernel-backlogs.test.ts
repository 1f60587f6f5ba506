/** Under cgroup v2, the kernel's send buffers can fill a container before the node itself buffers anything. */
import { once } from 'node:events';
import { get } from 'node:http';
import { connect } from 'node:net';
import t from 'tap';
import { stalledSendQueues } from '../../../../src/net/send-queues.js';
import { createNodeFrom } from '../../../../src/node/index.js';
import { Client, loadSettings, luaFolder, post, quietLog } from '../../../node/cluster.js';
import { until } from '../../../support/until.js';

const LIMIT = 256 * 2 ** 20;
const skip = process.platform !== 'linux' && 'only Linux reports send queues';

t.test('A node in a full container closes the clients whose backlog is in the kernel', { skip }, async (t) => {
  const reading = { limitBytes: LIMIT, usedBytes: LIMIT / 2, foreignBytes: 0 };
  const listener = { port: 0, bind: '127.0.0.1' };
  const settings = loadSettings('node-1', {
    trustedProxies: ['127.0.0.1'],
    clients: { subscribe: ['*'] },
    servers: [
      { ...listener, entry: `${luaFolder}entry.websocket.lua` },
      { ...listener, protocol: 'socket', entry: `${luaFolder}entry.socket.lua` },
    ],
  });
  const memory = { read: () => reading, socketBytes: () => LIMIT / 4 };
  const node = await createNodeFrom(settings, { log: quietLog([]), processes: 1, memory });
  t.teardown(() => node.close());
  await node.ready;
  const [address] = node.addresses.clients;
  const ports = node.addresses.clients.map((one) => Number(one.split(':')[1]));
  const headers = { 'x-forwarded-for': '192.0.2.1' };
  const [reader, stalled] = await Promise.all([0, 1].map(() => Client.open(address, '/', { headers })));
  for (const client of [reader, stalled]) await client.request({ op: 'subscribe', channel: 'room' });
  const stream = get(`http://${address}/sse?channel=room`, { headers }).on('error', () => {});
  await once(stream, 'response');
  const tcp = connect(ports[1], '127.0.0.1').on('error', () => {});
  tcp.write('subscribe room\n');
  await once(tcp, 'readable');
  stalled.socket.pause();
  t.teardown(() => {
    stalled.socket.terminate();
    stream.destroy();
    tcp.destroy();
  });

  const publish = async (data: string): Promise<number> => {
    const response = await post(node, '/v2/publish', { channel: 'room', data });
    await reader.next();
    return JSON.parse(response).delivered;
  };
  await until(async () => {
    await publish('x'.repeat(30_000));
    const queues = stalledSendQueues();
    return queues.get(ports[0])?.size === 2 && queues.has(ports[1]);
  });
  t.equal(await publish('before'), 4);

  reading.usedBytes = LIMIT - 1;
  await until(async () => (await publish('after')) === 1);
  const metrics = await (await fetch(`http://${node.addresses.api}/metrics`)).text();
  t.match(metrics, /^lumesh_drops_total\S*waiting_bytes\S* 3$/m);
});
