/** A client of a latest-only channel receives the last message, however its subscription starts or ends. */
import { once } from 'node:events';
import { get } from 'node:http';
import t from 'tap';
import { post } from '../../../node/cluster.js';
import { startStage } from './stage.js';

for (const op of ['subscribe', 'psubscribe']) {
  t.test(`latestOnly: after ${op}, a waiting message precedes the close of its connection`, async (t) => {
    const { time, node, open, addresses, publish } = await startStage(t, 60_000);
    const client = await open(addresses.scripted);
    const { id } = await client.ask({ op, channel: op === 'subscribe' ? 'progress' : 'prog*' });
    await publish('progress', [1, 50, 100]);
    await time.wait(Promise.all([once(client.socket, 'close'), post(node, '/v2/connections.close', { client: id })]));
    t.strictSame(client.numbers(), [1, 100]);
  });
}

t.test('latestOnly: a waiting message precedes the close by a node that shuts down', async (t) => {
  const { time, node, open, addresses, publish } = await startStage(t, 60_000);
  const client = await open(addresses.scripted);
  await client.ask({ op: 'subscribe', channel: 'progress' });
  await publish('progress', [1, 50, 100]);
  const [[code]] = await time.wait(Promise.all([once(client.socket, 'close'), node.close()]));
  t.strictSame([client.numbers(), code], [[1, 100], 1012]);
});

t.test('latestOnly: a client whose position is too old receives the latest message', async (t) => {
  const { time, open, addresses, publish } = await startStage(t, 1000, { history: [{ channels: ['kept'], size: 1 }] });
  const [{ position }] = await publish('kept', [1, 2, 3]);
  for (const [since, reason] of [
    [position, 'too_old'],
    ['zzzz-1:99', 'unknown_epoch'],
  ]) {
    const client = await open(addresses.bundled);
    t.match(await client.ask({ op: 'subscribe', channel: 'kept', since }), { recovered: false, reason });
    t.strictSame(client.numbers(), [3], reason);
  }
  const request = get(`http://${addresses.bundled}/sse?channel=kept&since=${position}`, { agent: false });
  const [response] = await time.wait(once(request, 'response'));
  let text = '';
  response.on('error', () => {}).on('data', (chunk) => (text += chunk));
  await time.until(() => text.includes('event: ready'));
  request.destroy();
  t.strictSame(text.match(/reset|"n":\d|ready/g), ['reset', '"n":3', 'ready']);
});
