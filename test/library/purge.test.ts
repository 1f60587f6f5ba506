/** A purge up to a position through the library and gRPC. A lost `upTo` would purge the whole channel. */
import { promisify } from 'node:util';
import t from 'tap';
import { lumeshClient } from '../api/grpc/lumesh-client.js';
import { embeddedNode } from './embedded.js';

const node = await embeddedNode(t, { history: [{ channels: ['*'] }], drainSeconds: 0 });
const read = async (channel) => (await node.history(channel)).messages.map((message) => message.text());

/** Publishes a, b and c, and returns the position of b. */
async function fill(channel) {
  const positions = [];
  for (const data of ['a', 'b', 'c']) positions.push((await node.publish(channel, data)).position);
  return positions[1];
}

t.test('purgeHistory: upTo keeps the later messages', async (t) => {
  await node.purgeHistory('library', { upTo: await fill('library') });
  t.strictSame(await read('library'), ['c']);
});

t.test('purgeHistory: a misplaced or misspelled position purges nothing', async (t) => {
  const position = await fill('mistakes');
  for (const options of [position, { upto: position }, { position }, { upTo: null }, { upTo: '' }])
    await t.rejects(node.purgeHistory('mistakes', options), { kind: 'invalid_argument', message: /upTo/ });
  t.strictSame(await read('mistakes'), ['a', 'b', 'c']);
});

t.test('PurgeHistory: up_to keeps the later messages', async (t) => {
  const grpc = lumeshClient(node.addresses.grpc);
  t.teardown(() => grpc.close());
  await promisify(grpc.PurgeHistory).call(grpc, { channel: 'grpc', upTo: await fill('grpc') });
  t.strictSame(await read('grpc'), ['c']);
});
