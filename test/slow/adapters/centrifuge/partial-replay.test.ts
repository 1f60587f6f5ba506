/** A reply with only the first page of a replay must name an epoch from which the client can recover after the rest. */
import t from 'tap';
import { RestorableCluster } from '../../conformance/restore/restorable-cluster.js';
import { CentrifugeSocket, requestOnce } from '../../conformance/restore/subscribers.js';

t.test('Centrifugo: a client that keeps the epoch of a partial replay recovers after restarts', async (t) => {
  const channel = 'log.inbox';
  const cluster = new RestorableCluster(t, 1);
  await cluster.start();
  await cluster.publish(channel, Array(4).fill('x'.repeat(16_000)));
  await cluster.restart();
  await cluster.publish(channel, ['last']);
  await cluster.restart();

  const data = { 'lumesh.consumer': 'phone' };
  const socket = await CentrifugeSocket.open(cluster.entry);
  t.teardown(() => socket.client.close());
  const { epoch, publications } = (await socket.request({ subscribe: { channel, data } })).subscribe;
  t.ok(publications.length < 4, 'the reply ends within the first epoch');
  const reconnect = (offset: number, fields: object) =>
    requestOnce(cluster.entry, { subscribe: { channel, recover: true, epoch, offset, ...fields } });
  for (const offset of [1, 5]) {
    t.match(await reconnect(offset, { data }), { subscribe: { recovered: true } }, `a consumer at offset ${offset}`);
    t.match(await reconnect(offset, {}), { subscribe: { recovered: true } }, `a plain subscriber at offset ${offset}`);
  }
});
