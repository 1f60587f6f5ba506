/** Tests clients of the default protocol that send many subscribes without waiting, on real nodes. */
import t from 'tap';
import { Client, luaFolder, startMesh } from '../../../node/cluster.js';

const LIMIT = 300;
const server = {
  port: 0,
  bind: '127.0.0.1',
  entry: `${luaFolder}entry.websocket.lua`,
  maxSubscriptions: LIMIT,
  options: [
    { name: 'subscribe', value: 'open.*' },
    { name: 'publish', value: '*' },
  ],
};
const nodes = await startMesh(3, { servers: [server] });
t.teardown(() => Promise.all(nodes.map((node) => node.close())));
const connect = (node: number): Promise<Client> => Client.open(nodes[node].addresses.clients[0]);

t.test(
  'Pipelined subscribes: each reply is in order, and a publish on another node then reaches the client',
  async (t) => {
    const [client, publisher] = await Promise.all([connect(0), connect(1)]);
    const channels = Array.from({ length: LIMIT + 20 }, (_, i) => `open.${i}`);
    for (const channel of channels) client.send({ op: 'subscribe', channel, id: channel });
    const replies: { id: string; error?: string }[] = [];
    const received: string[] = [];
    while (replies.length < channels.length || received.length < LIMIT) {
      const text = await client.text();
      if (!text.startsWith('{')) {
        received.push(text);
        continue;
      }
      const reply = JSON.parse(text);
      replies.push(reply);
      publisher.send({ op: 'publish', channel: reply.id, data: reply.id });
    }
    const counts: number[] = [];
    while (counts.length < channels.length) counts.push(JSON.parse(await publisher.text()).success);
    t.strictSame(
      replies.map(({ id, error }) => [id, error === undefined]),
      channels.map((channel, i) => [channel, i < LIMIT]),
    );
    t.strictSame(
      counts,
      channels.map((_, i) => (i < LIMIT ? 1 : 0)),
    );
    t.strictSame(received, channels.slice(0, LIMIT));
  },
);

t.test('Pipelined subscribes: a queued subscribe takes effect only after the requests before it', async (t) => {
  const client = await connect(2);
  const requests = [
    ['subscribe', 'open.a'],
    ['subscribe', 'open.b'],
    ['publish', 'open.c'],
    ['subscribe', 'secret'],
    ['subscribe', 'open.c'],
    ['publish', 'open.c'],
    ['unsubscribe', 'open.c'],
    ['publish', 'open.c'],
  ];
  for (const [id, [op, channel]] of requests.entries()) client.send({ op, channel, data: `"message ${id}"`, id });
  const seen: unknown[] = [];
  while (seen.length <= requests.length) {
    const frame = JSON.parse(await client.text());
    seen.push(typeof frame === 'string' ? frame : `${frame.id}: ${frame.success ?? 'error'}`);
  }
  t.strictSame(seen, ['0: true', '1: true', '2: 0', '3: error', '4: true', 'message 5', '5: 1', '6: true', '7: 0']);
});
