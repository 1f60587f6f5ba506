/** The manual stops all nodes for a restore. If a gateway keeps running, its connected clients must still learn of the loss. */
import t from 'tap';
import { openWith, tokenOf } from '../../../node/tokens.js';
import { streamRequest } from './histories.js';
import { LISTENERS, RestorableCluster } from './restorable-cluster.js';

t.test('Restore: the subscribers of a gateway that keeps running get a gap before any new message', async (t) => {
  const cluster = new RestorableCluster(t, 1, true);
  await cluster.start();
  const append = async (texts: string[]): Promise<void> => {
    for (const body of texts) await streamRequest(cluster, 'feed', { method: 'POST', body });
    await cluster.publish('log.feed', texts);
  };
  await streamRequest(cluster, 'feed', { method: 'PUT' });
  await append(['kept-1']);
  await cluster.backUp();
  await append(['lost-2', 'lost-3']);

  const subscribe = async (options: object) => {
    const client = await openWith(cluster.entry, await tokenOf('ann'));
    t.teardown(() => client.close());
    await client.request({ op: 'subscribe', channel: 'log.feed', positions: true, ...options });
    return client;
  };
  const plain = await subscribe({});
  const device = await subscribe({ consumer: 'phone', start: 'new' });
  const url = `http://${cluster.entry.addresses.clients[LISTENERS.streams]}/v1/stream/feed?offset=now&live=sse`;
  const reader = await fetch(url, { headers: { authorization: `Bearer ${await tokenOf('ann')}` } });

  await cluster.stopNodesWithDisks();
  cluster.replaceDirectories();
  await cluster.start();
  await append(['new-2', 'new-3', 'new-4']);
  t.match(JSON.parse(await plain.text()), { op: 'gap' });
  t.match(JSON.parse(await device.text()), { op: 'unsubscribed' });
  t.notMatch(await reader.text(), 'new-', 'the stream ends without new data');
});
