/** Tests `/ws/v2?calls=independent`. test/slow/clients/socket.test.ts covers its admission and its end. */
import t from 'tap';
import { createHeapBudgets } from '../../../src/flow-control/heap-budget.js';
import { until } from '../../support/until.js';
import { live } from '../live.js';

const PATH = '/ws/v2?calls=independent';
const call = async (client, method, params) =>
  JSON.parse(await client.request({ jsonrpc: '2.0', method, params, id: 1 }));

t.test('WebSocket API: refuses an unknown or repeated value of "calls"', async (t) => {
  const { socket } = await live(t);
  for (const query of ['calls=', 'calls=parallel', 'calls=ordered&calls=independent'])
    await t.rejects(socket({}, `/ws/v2?${query}`), /400/);
});

t.test('WebSocket API: calls above the limit of the connection do not use up that of the user', async (t) => {
  const api = { requestsPerSecond: 2, connectionRequestsPerSecond: 1 };
  const { socket, post } = await live(t, { api, now: () => 0 });
  const client = await socket({}, PATH);
  const params = { channel: 'a', data: 'x' };
  await call(client, 'publish', params);
  t.match((await call(client, 'publish', params)).error, { code: -32001, message: 'api.connectionRequestsPerSecond' });
  for (const status of [200, 429]) t.equal((await post('/v2/publish', params)).status, status);
});

t.test('WebSocket API: calls above the limit of the user do not use up that of the connection', async (t) => {
  let time = 0;
  const api = { requestsPerSecond: 2, connectionRequestsPerSecond: 1 };
  const { socket, post } = await live(t, { api, now: () => time });
  const client = await socket({}, '/ws/v2');
  const params = { channel: 'a', data: 'x' };
  await Promise.all([post('/v2/publish', params), post('/v2/publish', params)]);
  time += (await call(client, 'publish', params)).error.data.retryAfterSeconds * 1000;
  t.ok((await call(client, 'publish', params)).result);
});

t.test('WebSocket API: the limits of a user and of an ordered connection have the code -32000', async (t) => {
  for (const [setting, path] of Object.entries({ requestsPerSecond: PATH, connectionRequestsPerSecond: '/ws/v2' })) {
    const { socket } = await live(t, { api: { [setting]: 1 }, now: () => 0 });
    const client = await socket({}, path);
    const publish = () => call(client, 'publish', { channel: 'a', data: 'x' });
    await publish();
    t.match((await publish()).error, { code: -32000, message: `api.${setting}` });
  }
});

t.test('WebSocket API: a draining node refuses new independent calls, and answers the others', async (t) => {
  const { api, mesh, socket } = await live(t);
  const client = await socket({}, PATH);
  mesh.heldChanges = [];
  const params = { client: '6442450944000000001', data: 'x' };
  client.send({ jsonrpc: '2.0', method: 'connections.send', params, id: 2 });
  await until(() => mesh.heldChanges.length > 0);
  api.drain();
  const { error } = await call(client, 'publish', { channel: 'a', data: 'x' });
  t.match(error, { code: -32001, data: { code: 'not_ready', executed: false } });
  mesh.heldChanges[0]();
  t.equal(JSON.parse(await client.next()).id, 2);
  t.equal(await client.closed, 1012);
});

t.test('WebSocket API: only a connection with ordered calls can subscribe', async (t) => {
  const { socket } = await live(t);
  const subscribe = async (path) => call(await socket({}, path), 'subscribe', { channels: ['a'] });
  t.match(await subscribe(PATH), { error: { data: { code: 'no_such_method', message: /calls=independent/ } } });
  t.ok((await subscribe('/ws/v2?calls=ordered')).result);
});

t.test('WebSocket API: independent calls use at most half of the memory for waiting requests', async (t) => {
  const budgets = createHeapBudgets(8_000_000);
  const { socket, mesh } = await live(t, { budgets });
  const client = await socket({}, PATH);
  const publish = () => call(client, 'publish', { channel: 'a', data: 'x' });
  for (const round of [1, 2]) {
    const others = budgets.requests.reserve(budgets.requests.maxBytes / 2);
    t.match((await publish()).error, { code: -32001, data: { code: 'overloaded', executed: false } });
    others.release();
    await publish();
    t.strictSame([mesh.published.length, budgets.requests.usedBytes], [round, 0]);
  }
});
