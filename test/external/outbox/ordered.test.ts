/** Checks that the relay keeps the order of a channel when it sends several of its rows in one batch. */
import t, { type Test } from 'tap';
import { CENTRIFUGO_FORMAT } from '../../../src/outbox/formats/centrifugo.js';
import { startProxy } from '../../clients/http-proxy.js';
import { startNode } from '../../node/cluster.js';
import { createOutbox, historyOf, numbers, post, runCommand } from './fixture.js';
import { postgresIsMissing, startPostgres } from './postgres.js';

const test = (name: string, run: (t: Test) => Promise<void>) =>
  t.test(`Outbox: ${name}`, { skip: postgresIsMissing }, run);

const postgres = postgresIsMissing ? null : await startPostgres();
const history = [
  { channels: ['stored:*'], size: 1000, ttlSeconds: 3600 },
  { channels: ['map:*'], map: {} },
];
const node = await startNode('node-1', { history });
const api = `http://${node.addresses.api}`;
t.teardown(() => Promise.all([postgres?.stop(), node.close()]));

const sizesOf = ({ calls }): number[] => calls.map(({ params }) => params.publishes?.length ?? 1);

test('sends several rows of a channel only after it has returned a position', async (t) => {
  const outbox = await createOutbox(t, postgres.url);
  await outbox.fill(4, "'live'");
  await outbox.fill(20, "'stored:' || n % 2");
  const proxy = await startProxy(t, api);
  outbox.relay([proxy.url]);
  await outbox.drained();
  t.strictSame(sizesOf(proxy), [3, 19, 1, 1]);
  t.strictSame(
    proxy.calls.map(({ params }) => params.ordered),
    [undefined, true, undefined, undefined],
  );
  t.strictSame(await historyOf(api, 'stored:0'), numbers(10, 2, 2));
});

test('a failed row of an ordered batch gets an error, and the later rows follow without a retry', async (t) => {
  const outbox = await createOutbox(t, postgres.url);
  await outbox.fill(30, "'stored:failing'");
  await outbox.sql(`UPDATE $table SET payload = payload || '{"ordered": true}' WHERE id = 10;
    UPDATE $table SET payload = payload || '{"ifPosition": "0"}' WHERE id = 20;
    UPDATE $table SET method = 'broadcast', payload = '{"channels": ["stored:failing"], "data": 25}' WHERE id = 25`);
  const relay = outbox.relay([api]);
  await outbox.drained('error IS NULL');
  await relay.stop();
  t.strictSame(await outbox.ids(), [10, 20]);
  t.strictSame(await historyOf(api, 'stored:failing'), [...numbers(9), ...numbers(9, 11), ...numbers(10, 21)]);
  t.strictSame(relay.attempts, { confirmed: 28, retry: 0, failed: 2, dropped: 0 });
});

test("Centrifugo's format sends publishes and small broadcasts in ordered batches", async (t) => {
  const outbox = await createOutbox(t, postgres.url, CENTRIFUGO_FORMAT);
  await outbox.fill(20, "'stored:centrifugo'");
  await outbox.sql(`UPDATE $table SET method = 'broadcast',
    payload = '{"channels": ["stored:centrifugo", "stored:copy"], "channel": "ignored", "data": 20}' WHERE id = 20`);
  const proxy = await startProxy(t, api);
  proxy.faults.push(undefined, 'reset');
  outbox.relay([proxy.url, api]);
  await outbox.drained();
  t.match(proxy.calls, [
    { params: { commands: { length: 1 } } },
    { params: { ordered: true, commands: { length: 20 } } },
  ]);
  t.strictSame(await historyOf(api, 'stored:centrifugo'), numbers(20));
  t.strictSame(await historyOf(api, 'stored:copy'), ['20']);
});

test('a batch of broadcasts keeps the digits of numbers, and accepts no row that fails alone', async (t) => {
  const outbox = await createOutbox(t, postgres.url);
  const broadcast = (more: string) => outbox.insert(`{"channels": ["stored:x", "stored:y"], ${more}}`, 'broadcast');
  for (const data of ['1', '12345678901234567890', '"[3]"']) await broadcast(`"data": ${data}`);
  for (const field of ['"channel": "stored:z"', '"ifPosition": "0"', '"channels": ["stored:x", null]']) {
    await broadcast(`"data": 0, ${field}`);
    await broadcast('"data": 4, "idempotencyKey": "once"');
    await broadcast('"data": 5, "idempotencyKey": "once"');
  }
  const proxy = await startProxy(t, api);
  outbox.relay([proxy.url]);
  await outbox.drained('error IS NULL');
  t.strictSame(sizesOf(proxy).slice(0, 2), [1, 4]);
  t.strictSame(await outbox.ids(), [4, 7, 10]);
  t.strictSame(await historyOf(api, 'stored:y'), ['1', '12345678901234567890', '[3]', '4']);
});

test('the second half of a split batch does not overtake a first half that has failed', async (t) => {
  const outbox = await createOutbox(t, postgres.url);
  await outbox.fill(20, "'stored:split'");
  const proxy = await startProxy(t, api);
  proxy.faults.push(undefined, { status: 413, body: '' }, { status: 502, body: '' }, undefined, 'reset');
  outbox.relay([proxy.url]);
  await outbox.drained();
  t.strictSame(await historyOf(api, 'stored:split'), numbers(20));
});

test('another relay repeats the batch of a killed one without duplicates', async (t) => {
  const outbox = await createOutbox(t, postgres.url);
  await outbox.fill(1000, "'stored:killed'");
  const proxy = await startProxy(t, api);
  const killed = runCommand(t, ['--database', postgres.url, '--table', outbox.name, '--api', proxy.url]);
  const release = await proxy.holdCall('batch', 2);
  killed.signal('SIGKILL');
  release();
  outbox.relay([api]);
  await outbox.drained();
  t.strictSame(await historyOf(api, 'stored:killed'), numbers(1000));
});

test('a retry does not apply a map write that was suppressed', async (t) => {
  const outbox = await createOutbox(t, postgres.url);
  const set = (key: string, data: string, more = {}) =>
    outbox.insert({ channel: 'map:1', key, data, ...more }, 'map.set');
  await set('a', 'first');
  await set('b', 'second');
  await set('c', 'suppressed', { only: 'exists', idempotencyKey: 'own' });
  await set('c', 'last');
  const proxy = await startProxy(t, api);
  proxy.faults.push(undefined, 'reset');
  outbox.relay([proxy.url]);
  await outbox.drained();
  t.match(proxy.calls[1].params, { ordered: true, mapWrites: [{}, { set: { data: 'suppressed' } }] });
  const { entries } = await post(`${api}/v2/map.get`, { channel: 'map:1' });
  t.strictSame(
    entries.map(({ data }) => data),
    ['first', 'second', 'last'],
  );
});
