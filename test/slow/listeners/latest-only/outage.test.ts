/** Clients that subscribe while a durable channel is unavailable get its latest message when it returns. */
import t from 'tap';
import { APP, backend, join, listener, pusherJs, statusOf } from '../../../adapters/pusher/harness.js';
import { dial } from '../../../listeners/harness.js';
import { Client, startNode } from '../../../node/cluster.js';
import { DurableStage } from '../../../sim/stages/durable-stage.js';
import { temporaryDirectory } from '../../../support/directories.js';
import { until } from '../../../support/until.js';

for (const knowsPosition of [false, true])
  for (const publishes of [false, true])
    t.test(`latestOnly: after an outage (known position: ${knowsPosition}, new message: ${publishes})`, async (t) => {
      const stage = new DurableStage({ nodes: 3 });
      const [site, ...others] = stage.replicas;
      const { subscriptions } = site.node.mesh;
      const { name } = stage.model.channel;
      const subscribe = (id: string, wants = () => true) => {
        const offsets = [];
        const onMessage = ({ position }) => wants({ position }) && offsets.push(position.offset) > 0;
        const replay = (messages) => messages.every(onMessage);
        const client = { id, offsets, onMessage, replay, wants, accepts: wants, isLatestOnly: () => true };
        stage.turn(site, () =>
          subscriptions.subscribe(client, name, ({ ok }) => t.ok(ok), { isPositionOptional: true }),
        );
        stage.run(1000);
        return client;
      };
      for (let i = 0; i < 2; i++) stage.publish(site);
      const early = knowsPosition && subscribe('early');
      stage.crash(...others).run();
      const [plain, gone] = [subscribe('plain'), subscribe('gone')];
      const filtered = subscribe('filtered', ({ position }) => position.offset === 1);
      stage.turn(site, () => subscriptions.unsubscribe(gone, name));
      t.strictSame(plain.offsets, []);
      stage.boot(...others).settle();
      if (publishes) stage.publish(site);
      stage.run(3000);
      t.match(String(plain.offsets), publishes ? /^(2,)?3$/ : /^2$/);
      t.strictSame([filtered.offsets, gone.offsets], [[1], []]);
      if (early) t.strictSame(early.offsets, publishes ? [2, 3] : [2]);
    });

t.test('latestOnly: WebSocket, TCP and Pusher clients get the latest message after an outage', async (t) => {
  const root = temporaryDirectory(t);
  const local = { port: 0, bind: '127.0.0.1' };
  const start = async (id: string, seeds: string[]) => {
    const node = await startNode(id, {
      history: [{ channels: ['*price'], size: 1, durable: true }],
      clients: { latestOnly: [{ channels: ['*price'] }] },
      storage: { directory: `${root}/${id}`, bootstrap: 1 },
      cluster: { seeds },
      servers: [listener(APP), local, { ...local, protocol: 'tcp' }],
    });
    t.teardown(() => node.close());
    return node;
  };
  const [node, alone] = await Promise.all([start('node-1', []), start('node-2', [])]);
  const publishes = async (to, name) => (await statusOf(backend(to).trigger(name, 'tick', { n: 7 }))) === 200;
  for (const one of [node, alone]) await until(() => publishes(one, 'price'));
  await alone.close();
  // Channels are unavailable while a node with the data of another cluster is a member.
  const foreign = await start('node-2', [node.addresses.peers]);
  await until(async () => !(await publishes(node, 'other-price')));

  const { events } = await join(pusherJs(t, node), 'price');
  const socket = await Client.open(node.addresses.clients[1]);
  t.has(await socket.request({ op: 'subscribe', channel: 'price' }), { success: true });
  const tcp = await dial(Number(node.addresses.clients[2].split(':')[1]));
  t.teardown(() => tcp.destroy());
  let text = '';
  tcp.on('data', (chunk) => (text += chunk)).write('subscribe price\n');
  await until(() => text.includes('ok'));
  t.strictSame(events.all, []);

  await foreign.close();
  await until(() => text.includes('{"n":7}'), 'the TCP client has the latest message');
  t.equal(await socket.text(), '{"n":7}');
  t.strictSame(await events.next(), ['tick', { n: 7 }]);
  socket.close();
});
