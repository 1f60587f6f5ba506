/** Suppressed map writes and ordered batches in a cluster that still has a node of release 0.12.0. */
import t from 'tap';
import { DurableCluster } from '../../processes/durable-cluster.js';
import { until } from '../../support/until.js';
import { baselineMissing, buildBaseline } from './baseline.js';

t.test('Upgrade: retries keep their result and order beside a node of 0.12.0', { skip: baselineMissing }, async (t) => {
  const cluster = new DurableCluster(t, ['storage.bootstrap=3']);
  const nodes = await cluster.add(3);
  const [first, second, older] = nodes;
  older.program = buildBaseline('0.12.0');
  for (const node of nodes)
    node.flags = [
      ...node.flags.filter((flag) => !flag.startsWith('history=')),
      'history=[{channels: ["map.*"], durable: true, map: {}}, {channels: ["log.*"], size: 10}]',
    ];
  await cluster.start(nodes);
  const call = async ({ addresses }, method: string, params: object) => {
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(params) };
    return (await fetch(`http://${addresses.api}/v2/${method}`, request)).json();
  };

  // Several channels are used so that each release leads some of them.
  for (let i = 0; i < 12; i++) {
    const entry = { channel: `map.${i}`, key: 'k' };
    for (const node of nodes)
      await until(async () => !(await call(node, 'map.get', entry)).error, 'the map is available');
    const retry = { ...entry, idempotencyKey: 'lumesh-retry:1' };
    const row = { ...entry, idempotencyKey: 'lumesh-outbox:1' };
    const suppressed = await call(first, 'map.remove', retry);
    t.match(suppressed, { applied: false, reason: 'key_not_found' });
    await call(first, 'map.remove', row);
    await call(first, 'map.set', { ...entry, data: 'later' });
    t.match(await call(older, 'map.remove', retry), { error: { message: /not confirmed/, retry: true } });
    t.match(await call(older, 'map.remove', row), { duplicate: true });
    t.strictSame(await call(second, 'map.remove', retry), suppressed);
    t.match(await call(second, 'map.get', entry), { entries: [{ data: 'later' }] });

    const publishes = Array.from({ length: 25 }, (_, n) => ({ channel: `log.${i}`, data: n, idempotencyKey: `${n}` }));
    const batch = { publishes, ordered: true };
    t.match(await call(older, 'batch', batch), { error: { code: 'invalid_argument', field: 'ordered' } });
    const results = publishes.map((_, n) => ({ position: new RegExp(`:${n + 1}$`) }));
    for (const node of [first, second]) t.match(await call(node, 'batch', batch), { results });
  }
});
