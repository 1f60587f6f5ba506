/** A Centrifugo client that presents a lost position in its connect command. */
import t from 'tap';
import { Client } from '../../../node/cluster.js';
import { tokenOf } from '../../../node/tokens.js';
import { LISTENERS, RestorableCluster } from './restorable-cluster.js';
import { CentrifugeSocket } from './subscribers.js';

const channel = 'log.inbox';

t.test('Restore: the ping for a subscription in the connect command follows the connect reply', async (t) => {
  const cluster = new RestorableCluster(t, 1);
  await cluster.start();
  await cluster.backUp();
  const [epoch, offset] = (await cluster.publish(channel, ['lost-1', 'lost-2'])).at(-1).split(':');
  await cluster.restore();
  await cluster.publish(channel, ['new-1', 'new-2', 'new-3']);
  const subs = { [channel]: { recover: true, epoch, offset: Number(offset), data: { 'lumesh.consumer': 'read' } } };
  const connect = { token: await tokenOf('ann'), subs };
  const address = cluster.entry.addresses.clients[LISTENERS.centrifuge];

  const socket = new CentrifugeSocket(await Client.open(address, '/connection/websocket'));
  t.teardown(() => socket.client.close());
  socket.client.send({ id: 2, connect });
  const { connect: reply } = await socket.next();
  t.notOk(reply.subs[channel].recovered);
  t.strictSame(await socket.next(), {});
  const acknowledge = () => socket.request({ rpc: { method: 'lumesh.ack', data: { channel, offset: 2 } } }, false);
  t.match(await acknowledge(), { error: { code: 112 } }, 'the client sent this before it read the reply');
  socket.client.send({});
  t.match(await acknowledge(), { rpc: Object });

  const response = await fetch(`http://${address}/connection/uni_http_stream`, {
    method: 'POST',
    body: JSON.stringify(connect),
  });
  const reader = response.body.getReader();
  const { value } = await reader.read().finally(() => reader.cancel());
  t.match(Buffer.from(value).toString(), /^\{"connect":.*\n(?!\{\})/, 'a client that cannot answer gets no ping');
});
