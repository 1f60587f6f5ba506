/** Scripts that send to and subscribe a client in `on_sse`, on a real node. */
import t from 'tap';
import { scripted } from '../../adapters/centrifuge/servers.js';
import { quietLog, startNode } from '../../node/cluster.js';
import { until } from '../../support/until.js';

const SCRIPT = `
function on_sse(id, request)
  local conn, query = mix.connection(id), mix.parse_url(request.uri).query
  conn:set_user("ann")
  assert(conn:send("welcome") == nil)
  assert(conn:subscribe(query.own, { since = query.own_since }) == nil)
  for _, channel in ipairs({ query.own, request.channels[1] }) do mix.mesh.publish(channel, "early " .. channel) end
  return query.refuse == nil, 401
end
function on_close(id) mix.log(mix.INFO, "on_close ran") end`;

const lines = [];
const servers = [scripted(t, SCRIPT, { protocol: 'websocket' })];
const node = await startNode('node-1', { servers, history: [{ channels: ['h.*'], size: 100 }] }, quietLog(lines));
t.teardown(() => node.close());

async function api(method, params) {
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(params) };
  return (await fetch(`http://${node.addresses.api}/v2/${method}`, request)).json();
}

/** Returns the response, and a function that reads until `end` and returns the data of the messages so far. */
async function open(t, query) {
  const response = await fetch(`http://${node.addresses.clients[0]}/sse?${query}`);
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  t.teardown(() => reader.cancel());
  let text = '';
  const read = async (end) => {
    while (!text.includes(end)) {
      const { value, done } = await reader.read();
      if (done) break;
      text += value;
    }
    return text.match(/(?<=^data: )[^{].*/gm) ?? [];
  };
  return { status: response.status, read };
}

t.test('on_sse: a refusal keeps its status, sends no message and leaves no subscription', async (t) => {
  const { status, read } = await open(t, 'channel=staff&own=refused&refuse=1');
  t.equal(status, 401);
  t.strictSame(await read('early'), []);
  t.match(await api('publish', { channel: 'refused', data: 'x' }), { delivered: 0 });
  t.notMatch(JSON.stringify(lines), 'on_close ran');
});

t.test('on_sse: a refusal closes a response that a long replay has started', async (t) => {
  for (let i = 0; i < 30; i++) await api('publish', { channel: 'h.long', data: 'x'.repeat(60_000) });
  const { status, read } = await open(t, 'channel=staff&own=h.long&own_since=-30&refuse=1');
  t.equal(status, 200);
  t.notMatch((await read('refused by on_sse')).join(), 'staff');
});

t.test('on_sse: conn:send and conn:subscribe work, and the requested channel starts after the decision', async (t) => {
  const { read } = await open(t, 'channel=news&own=inbox');
  t.strictSame(await read('event: ready'), ['welcome', 'early inbox']);
  for (const channel of ['inbox', 'news']) await api('publish', { channel, data: `late ${channel}` });
  t.strictSame((await read('late news')).slice(2), ['late inbox', 'late news']);
});

t.test('on_sse: a client keeps its replay if the script subscribes it to the same channel', async (t) => {
  const { position } = await api('publish', { channel: 'h.room', data: 'seen' });
  await api('publish', { channel: 'h.room', data: 'missed' });
  const { read } = await open(t, `channel=h.room&since=${position}&own=h.room`);
  t.strictSame(await read('event: ready'), ['welcome', 'missed', 'early h.room', 'early h.room']);
});

t.test('on_sse: on_close runs for the accepted clients', async (t) => {
  const count = () => JSON.stringify(lines).split('on_close ran').length - 1;
  await until(() => count() >= 2);
  t.equal(count(), 2);
});
