import { once } from 'node:events';
import { request } from 'node:http';
import t from 'tap';
import { until } from '../../support/until.js';
import { accessOf, live } from '../live.js';

const NEWS = { channels: ['news'] };
const loginAs = (name: string) => ({ authorization: `Basic ${btoa(`${name}:right`)}` });
const ann = { username: 'ann', password: 'right', roles: ['read'] };

async function subscribe(t, url: string, params: object = NEWS, method = 'subscribe') {
  const sent = request(`${url}/console/${method}`, { method: 'POST', headers: loginAs('ann') });
  t.teardown(() => sent.destroy());
  const [response] = await once(sent.end(JSON.stringify(params)), 'response');
  const stream = { response, text: '', ended: new Promise((resolve) => response.on('close', resolve)) };
  response.setEncoding('utf8').on('data', (text) => (stream.text += text));
  await until(() => stream.text.endsWith('"id":1}\n\n'));
  return stream;
}

t.test('Console stream: sends messages and heartbeats, and unsubscribes when the client leaves', async (t) => {
  let now = 0;
  const { url, post, api, mesh } = await live(t, { now: () => now });
  const stream = await subscribe(t, url, { patterns: ['n*'] }, 'subscribePatterns');
  await post('/v2/publish', { channel: 'news', data: 'ä\n\ndata: b' });
  now += 5000;
  await until(() => stream.text.includes('\n:\n') && stream.text.includes('news'));
  const events = stream.text.match(/(?<=^data: ).*/gm)!.map((line) => JSON.parse(line));
  t.match(events, [{ id: 1 }, { method: 'message', params: { channel: 'news', data: 'ä\n\ndata: b' } }]);
  stream.response.destroy();
  await until(() => api.connections().get('websocket') === 0);
  t.strictSame(
    [...mesh.subscribers.values()].flatMap((set) => [...set]),
    [],
  );
});

t.test("Console stream: needs the console's rights, a valid body and a free connection", async (t) => {
  const users = [ann, { ...ann, username: 'bob', roles: ['publish'] }, { ...ann, username: 'eve', channels: ['a'] }];
  const { url, answer } = await live(t, { users, api: { maxConnections: 1 } });
  const statusOf = async (headers, body: unknown = NEWS) => (await answer('/console/subscribe', body, headers))[0];
  t.equal(await statusOf({}), 401);
  for (const name of ['bob', 'eve']) t.equal(await statusOf(loginAs(name)), 403, name);
  t.equal(await statusOf({ ...loginAs('ann'), origin: 'https://other.example' }), 403);
  t.equal(await statusOf(loginAs('ann'), '{},"method":"publish"'), 400);
  t.match((await subscribe(t, url, { channels: ['a b'] })).text, /"error".*white space/);
  t.equal(await statusOf(loginAs('ann')), 429);
});

for (const [cause, act] of [
  ['its password changes', (api) => api.reloadAccess(accessOf({ users: [{ ...ann, password: 'new' }] }))],
  ['the node drains', (api) => api.drain()],
] as const)
  t.test(`Console stream: ends when ${cause}`, async (t) => {
    const { url, api, mesh } = await live(t, { users: [ann] });
    const { ended } = await subscribe(t, url);
    act(api);
    t.equal(mesh.subscribers.get('news')!.size, 0);
    await ended;
  });

t.test('Console stream: disconnects a client that does not read', async (t) => {
  let now = 0;
  const { url, answer, api, mesh } = await live(t, { now: () => now, api: { maxBackpressureBytes: 2 ** 21 } });
  (await subscribe(t, url)).response.pause();
  const message = { channel: 'news', data: 'x'.repeat(500_000) };
  for (let i = 0; i < 100 && mesh.subscribers.get('news')!.size > 0; i++) await answer('/v2/publish', message);
  t.equal(mesh.subscribers.get('news')!.size, 0);
  await until(() => {
    now += 120_000;
    return api.connections().get('websocket') === 0;
  });
});
