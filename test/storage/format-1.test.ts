/** Opens a copy of a data directory that format 1 wrote. If this test fails, fix the code and not the fixture. */
import { cpSync, readFileSync } from 'node:fs';
import t from 'tap';
import { createNode } from '../../src/library/create-node.js';
import { until } from '../until.js';
import { temporaryDirectory } from './stores.js';

interface Publish {
  readonly channel: string;
  readonly binary: boolean;
  readonly base64: string;
  readonly key?: string;
  readonly position: string;
}

const FIXTURE = new URL('../fixtures/storage-format-1/', import.meta.url);
const SIZE = 4;

t.test('Storage format 1: a node serves the messages, positions and keys of the fixture', async (t) => {
  const expected = readFileSync(new URL('expected.json', FIXTURE), 'utf8');
  const { writtenAt, publishes }: { writtenAt: number; publishes: Publish[] } = JSON.parse(expected);
  const directory = temporaryDirectory(t);
  cpSync(new URL('data', FIXTURE), directory, { recursive: true });
  // The messages and keys would otherwise have expired.
  const { now } = Date;
  const elapsed = now() - writtenAt;
  t.capture(Date, 'now', () => now() - elapsed);
  const node = await createNode(
    {
      node: { id: 'fixture' },
      cluster: { port: 0 },
      servers: [],
      storage: { directory },
      history: [{ channels: ['*'], size: SIZE, ttlSeconds: 31_536_000, durable: true }],
    },
    { api: false, log: false },
  );
  t.teardown(() => node.close());
  await until(() => node.history('orders').then(Boolean, () => false));

  for (const channel of ['orders', 'blobs', 'ticks']) {
    const retained = publishes.filter((one) => one.channel === channel).slice(-SIZE);
    const { messages } = await node.history(channel);
    t.strictSame(
      messages.map(({ binary, data, position }) => [binary, Buffer.from(data).toString('base64'), position]),
      retained.map(({ binary, base64, position }) => [binary, base64, position]),
    );
    t.equal((await node.history(channel, { since: retained[0].position })).recovered, true);
  }
  for (const { channel, key, position } of publishes.filter((one) => one.key !== undefined))
    t.match(await node.publish(channel, 'retry', { key }), { duplicate: true, position });
});
