/** Publishes with `ifPosition` through the HTTP API and the library, on channels in memory and on disk. */
import t from 'tap';
import { createNode } from '../../src/index.js';
import { BACKEND, startStreamNodes } from '../adapters/durable-streams/nodes.js';

const history = [{ channels: ['memory'] }, { channels: ['disk'], durable: true }];

t.test('Conditional publish: one of several racing publishes succeeds, on any node', async (t) => {
  const nodes = await startStreamNodes(t, { storing: 2, settings: { history } });
  const headers = { ...BACKEND, 'content-type': 'application/json' };
  const publish = async (node: number, fields: object) => {
    const body = JSON.stringify({ data: 'a', ...fields });
    const response = await fetch(`http://${nodes[node % 2].addresses.api}/v1/publish`, {
      method: 'POST',
      headers,
      body,
    });
    return { status: response.status, ...((await response.json()) as { position: string }) };
  };
  for (const channel of ['memory', 'disk']) {
    let ifPosition = '0';
    for (let round = 1; round <= 3; round++) {
      const results = await Promise.all(
        Array.from({ length: 20 }, (_, node) => publish(node, { channel, ifPosition })),
      );
      t.strictSame(results.map(({ status }) => status).sort(), [200, ...Array(19).fill(409)], channel);
      ifPosition = results.find(({ status }) => status === 200)!.position;
      t.match(ifPosition, new RegExp(`:${round}$`));
    }
    t.equal((await publish(0, { channel, ifPosition: 'other-1:3' })).status, 409, 'the epoch counts');
    t.equal((await publish(0, { channel, ifPosition: '0', idempotencyKey: 'k' })).status, 409);
    const keyed = { channel, ifPosition, idempotencyKey: 'k' };
    const first = await publish(0, keyed);
    t.equal(first.status, 200, 'a conflict does not use up its key');
    t.hasStrict(await publish(1, keyed), { status: 200, position: first.position }, 'a retry is no conflict');
  }
  for (const fields of [{ channel: 'none', ifPosition: '0' }, { ifPosition: '-1' }, { ifPosition: 3 }])
    t.equal((await publish(0, { channel: 'disk', ...fields })).status, 400, JSON.stringify(fields));
});

t.test('Conditional publish: the library rejects a conflict', async (t) => {
  const ports = { cluster: { port: 0 }, api: { port: 0, grpcPort: 0, redisPort: 0 } };
  const node = await createNode({ ...ports, servers: [], history: history.slice(0, 1), logging: { level: 'error' } });
  t.teardown(() => node.close());
  const { position } = await node.publish('memory', 'a', { ifPosition: '0' });
  await t.rejects(node.publish('memory', 'b', { ifPosition: '0' }), { kind: 'conflict' });
  await node.publish('memory', 'c', { ifPosition: position });
  t.strictSame(
    (await node.history('memory')).messages.map((message) => message.text()),
    ['a', 'c'],
  );
});
