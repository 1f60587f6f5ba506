/** Tests `access.enforce` with real nodes and clients. */
import { readFileSync } from 'node:fs';
import t from 'tap';
import { RawClient } from '../../adapters/centrifuge/proxy-backend.js';
import { scripted, urlOf } from '../../adapters/centrifuge/servers.js';
import { stopWallClock } from '../../adapters/wall-clock.js';
import { Client, post, startMesh, startNode } from '../../node/cluster.js';
import { openWith, TOKEN_SECRET, tokenOf, unixSeconds } from '../../node/tokens.js';
import { enforcing } from '../../scripting/permissions/harness.js';
import { until } from '../../support/until.js';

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

t.test("enforce: a timer has its client's user and claims after the socket has closed", async (t) => {
  const lua = `require("access").enforce { timers = "client" }
    function on_close()
      mix.timer.after(0, function()
        for _, channel in ipairs { "b:ann", "a:bob", "a:ann" } do mix.mesh.publish(channel, channel, "text", { as_client = true }) end
      end)
    end
    function on_message() mix.connection():send(mix.connection():psubscribe("*") or "{}") end`;
  const node = await startNode('node-1', {
    servers: [scripted(t, lua, { protocol: 'websocket' })],
    clients: { token, publish: ['{claims.org}:{user}'] },
  });
  t.teardown(() => node.close());
  const bob = await openWith(node, await tokenOf('bob'));
  await bob.request({});
  (await openWith(node, await tokenOf('ann', { org: 'a' }))).close();
  t.equal(await bob.text(), 'a:ann');
});

t.test('enforce: a Centrifugo client is not logged in unless on_connect returns a user', async (t) => {
  const lua = `require("access").enforce { login = "script" }
    local sessions = { right = "ann", ended = false }
    function on_connect(_, request) return { user = sessions[request.token], channels = { "news" } } end
    function on_publish() end`;
  const withGuests = { options: [{ name: 'allow_subscribe_for_anonymous', value: true }] };
  const node = await startNode('node-1', {
    servers: [scripted(t, lua), scripted(t, lua, withGuests)],
    clients: { subscribe: ['*'], publish: ['*'] },
  });
  t.teardown(() => node.close());
  async function outcomes(token: string, server = 0) {
    const client = await RawClient.open(urlOf(node, server));
    const { subs = {} } = JSON.parse(await client.call('connect', { token })).connect;
    const sse = await fetch(`http://${node.addresses.clients[server]}/sse?channel=news&token=${token}`);
    await sse.body.cancel();
    const subscribed = await client.outcome('subscribe', { channel: 'a' });
    return [Object.keys(subs), sse.status, subscribed, await client.outcome('publish', { channel: 'b', data: 1 })];
  }
  t.strictSame(await outcomes('right'), [['news'], 200, 'ok', 'ok']);
  for (const token of ['wrong', 'ended'])
    t.strictSame(await outcomes(token), [[], 403, 'error 103', 'error 103'], token);
  t.strictSame(await outcomes('', 1), [['news'], 200, 'ok', 'error 103'], 'the listener allows guests explicitly');
});

t.test("enforce: a callback's expire_at can shorten a token's lifetime, but cannot extend it", async (t) => {
  const callbacks = `function on_subscribe(request) return { expire_at = request.claims.wanted } end
    function on_connect(_, request) return on_subscribe(request) end
    function on_refresh(request) return request.token and on_subscribe(request) or renew("connection") end
    function on_sub_refresh(request) return request.token and on_subscribe(request) or renew("subscription") end
    function renew(name)
      mix.access.as_server(mix.timer.after, 0, function() mix.mesh.publish(name, '"renewed"') end)
      return { expire_at = 0 }
    end`;
  const node = await startNode('node-1', {
    servers: [scripted(t, `require("access").enforce() ${callbacks}`), scripted(t, callbacks)],
    clients: { token, subscribe: ['*'] },
  });
  t.teardown(() => node.close());
  const advance = stopWallClock(t);
  const now = unixSeconds();
  for (const [server, wanted, ttl] of [
    [0, now + 9000, 600],
    [0, 0, 600],
    [0, now + 300, 300],
    [1, now + 9000, 9000],
  ]) {
    const client = await RawClient.open(urlOf(node, server));
    for (const method of ['connect', 'refresh', 'subscribe', 'sub_refresh']) {
      const channel = method.startsWith('sub') ? '$own' : undefined;
      const token = await tokenOf('ann', { exp: now + 600, wanted, channel });
      t.equal(JSON.parse(await client.call(method, { token, channel }))[method].ttl, ttl, `${method} ${wanted}`);
    }
  }

  await t.test(
    'except that a refresh callback renews a grant for which the client cannot send a new token',
    async (t) => {
      const claims = { exp: now + 1, wanted: 0, channels: ['news', 'connection'] };
      const token = await tokenOf('ann', claims);
      const paths = [`sse?channel=news&token=${token}`, `connection/uni_sse?cf_connect=${JSON.stringify({ token })}`];
      const [sse, unidirectional] = await Promise.all(
        paths.map((path) => fetch(`http://${node.addresses.clients[0]}/${path}`)),
      );
      const client = await RawClient.open(urlOf(node));
      await client.call('connect', {
        token: await tokenOf('ann', { wanted: 0, subs: { subscription: { expire_at: now + 1 } } }),
      });
      await until(async () => (await publish(node, 'news', '1')).delivered === 2);
      advance(2);
      t.match(await sse.text(), 'event: ready');
      let received = '';
      for await (const text of unidirectional.body.pipeThrough(new TextDecoderStream())) {
        received += text;
        if (received.includes('renewed')) break;
      }
      t.match(received, 'renewed');
      t.match(await client.line('"channel":"subscription"'), 'renewed');
    },
  );
});
