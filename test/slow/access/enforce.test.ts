/** Tests `access.enforce` with real nodes and clients. */
import { readFileSync } from 'node:fs';
import t from 'tap';
import { RawClient } from '../../adapters/centrifuge/proxy-backend.js';
import { scripted, urlOf } from '../../adapters/centrifuge/servers.js';
import { Client, post, startMesh, startNode } from '../../node/cluster.js';
import { openWith, TOKEN_SECRET, tokenOf } from '../../node/tokens.js';
import { enforcing } from '../../scripting/permissions/harness.js';

const token = { hmacSecret: TOKEN_SECRET };
const publish = async (node, channel: string, data = 'hello') =>
  JSON.parse(await post(node, '/v2/publish', { channel, data }));

t.test("The manual's script delivers to one user's devices on three nodes, and refuses everyone else", async (t) => {
  const [, lua] = /## Authenticate clients.*?```lua\n(.*?)```/s.exec(readFileSync('docs/scripting.md', 'utf8'));
  // The response to a message shows that on_handshake has finished.
  const server = scripted(t, `${lua} function on_message() mix.connection():send("{}") end`, { protocol: 'websocket' });
  const nodes = await startMesh(3, { servers: [server], clients: { token, subscribe: ['user:{user}'] } });
  t.teardown(() => Promise.all(nodes.map((node) => node.close())));
  const devices = await Promise.all(nodes.map(async (node) => openWith(node, await tokenOf('ann'))));
  const bob = await openWith(nodes[0], await tokenOf('bob'));
  for (const client of [...devices, bob]) await client.request({ op: 'subscribe', channel: 'user:ann' });
  await publish(nodes[0], 'user:ann');
  await publish(nodes[0], 'user:bob', 'only this');
  for (const device of devices) t.equal(await device.text(), 'hello');
  t.equal(await bob.text(), 'only this');
  await t.rejects(Client.open(nodes[1].addresses.clients[0]), /401/);
  await t.rejects(openWith(nodes[2], await tokenOf('ann', { exp: 1 })), /401/);
});

t.test('enforce: a renewed token removes the patterns that only its predecessor allowed', async (t) => {
  const node = await startNode('node-1', {
    servers: [scripted(t, enforcing(), { protocol: 'websocket' })],
    clients: { token, subscribe: ['org:{claims.orgs}:*'] },
  });
  t.teardown(() => node.close());
  const ann = await openWith(node, await tokenOf('ann', { orgs: ['a', 'b'] }));
  const renewed = await tokenOf('ann', { orgs: ['b'] });
  ann.send(
    `local conn = mix.connection() return conn:psubscribe("org:a:*", "org:b:*") or access.login(conn, "${renewed}")`,
  );
  t.equal(await ann.text(), 'nil');
  for (const org of ['a', 'b']) await publish(node, `org:${org}:news`, org);
  t.equal(await ann.text(), 'b');
});

const CARELESS = `
local access = require("access").enforce()
function on_connect(_, request)
  local conn = mix.connection()
  if request.name == "renamed" then
    access.as_server(conn.set_user, conn, "renamed")
    assert(not access.as_server(conn.subscribe, conn, "plan:gold"))
  end
  return { channels = request.channels, user = request.name }
end
function on_subscribe() end
function on_publish() end
function on_rpc(request)
  local channel = mix.json_decode(request.data)
  local calls = {
    subscribe = function() return mix.connection():subscribe(channel) end,
    history = function() return select(2, mix.mesh.history(channel)) end,
    publish = function() return mix.mesh.publish_nowait(channel, "1") end,
  }
  if calls[request.method]() then return false, 403, "denied" end
  return {}
end`;

t.test('enforce: applies the rules and conventions to every callback of a Centrifugo script', async (t) => {
  const node = await startNode('node-1', {
    servers: [scripted(t, CARELESS)],
    clients: { token, subscribe: ['*news*'] },
    history: [{ channels: ['*'], size: 1 }],
  });
  t.teardown(() => node.close());
  const [ann, impostor, renamed] = await Promise.all([1, 2, 3].map(() => RawClient.open(urlOf(node))));
  const connect = { token: await tokenOf('ann'), name: 'ann', subs: { news: {}, secret: {}, 'news#bob': {} } };
  const channelsOf = (reply: string) => Object.keys(JSON.parse(reply).connect.subs).sort();
  t.strictSame(channelsOf(await ann.call('connect', connect)), ['news']);
  t.equal(await impostor.outcome('connect', { ...connect, name: 'bob' }), 'error 100 temporary');
  t.strictSame(channelsOf(await renamed.call('connect', { ...connect, name: 'renamed' })), ['news', 'plan:gold']);
  for (const channel of ['secret', '$news', 'news#bob']) {
    t.equal(await ann.outcome('subscribe', { channel }), 'error 103', channel);
    for (const method of ['subscribe', 'history'])
      t.equal(await ann.outcome('rpc', { method, data: channel }), 'error 403', `${method} ${channel}`);
  }
  t.equal(await ann.outcome('rpc', { method: 'publish', data: 'news' }), 'error 403');
  t.equal(await ann.outcome('publish', { channel: 'news', data: 1 }), 'error 103');
  t.equal(
    await ann.outcome('subscribe', { channel: '$news', token: await tokenOf('ann', { channel: '$news' }) }),
    'ok',
  );
  for (const data of ['news#ann', '$news']) t.equal(await ann.outcome('rpc', { method: 'history', data }), 'ok', data);
});
