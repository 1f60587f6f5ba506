/** Counts the requests with which the TypeScript client reads a long history. */
import { Lumesh } from 'lumesh-client';
import t from 'tap';
import { startNode } from '../node/cluster.js';

t.test('lumesh-client: messages reads 1,000 messages with each request', async (t) => {
  const node = await startNode('node-1', { history: [{ channels: ['log'], size: 2000 }] });
  t.teardown(() => node.close());
  const url = `http://${node.addresses.api}`;
  const values = Array.from({ length: 1001 }, (_, i) => i);
  for (const part of [values.slice(0, 1000), values.slice(1000)])
    await new Lumesh({ url }).batch(part.map((data) => ({ channel: 'log', data })));

  const counting = t.captureFn(fetch);
  const read = [];
  for await (const message of new Lumesh({ url, fetch: counting }).messages('log')) read.push(message.json());
  t.strictSame(read, values);
  t.equal(counting.calls.length, 2);
});
