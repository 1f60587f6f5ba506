/** A script that omits a step of a bundled script still loads if the omission lets no client in. */
import t, { type Test } from 'tap';
import { loadScript, RUN_ENTRY } from '../scripting/harness.js';

const PROXY = 'http://127.0.0.1:1/unused';
const KEY = { token_hmac_secret: 'a secret that is long enough for HS256' };
const RPC_ONLY = 'require "proxies" function on_rpc() end';
const SSE = 'local access = require "access" on_sse = access.sse function on_call() mix.mesh.publish("a", "b") end';

type Files = Parameters<typeof loadScript>[1];

/** Loads a script and returns its log as text. */
async function logOf(t: Test, protocol: 'centrifuge' | 'websocket', files: Files, given: object): Promise<string> {
  const options = Object.entries(given).map(([name, value]) => ({ name, value }));
  const { host } = await loadScript(t, files, { protocol, options });
  return JSON.stringify(host.lines);
}

for (const [kind, others] of Object.entries({
  refresh: {},
  sub_refresh: {},
  connect: KEY,
  subscribe: { subscribe: '' },
}))
  t.test(`Centrifugo script: loads with a warning if no client can bypass its unused ${kind} proxy`, async (t) => {
    const log = await logOf(t, 'centrifuge', RPC_ONLY, { ...others, [`${kind}_proxy`]: PROXY });
    t.match(log, `option ${kind}_proxy is not enforced`);
  });

t.test('Centrifugo script: is refused if a client can bypass its unused proxy', async (t) => {
  for (const options of [
    { ...KEY, allow_anonymous_connect_without_token: true, connect_proxy: PROXY },
    { ...KEY, subscribe: 'news', subscribe_proxy: PROXY },
  ])
    await t.rejects(logOf(t, 'centrifuge', RPC_ONLY, options), { message: /_proxy is not enforced/ });
});

t.test('Centrifugo script: warns of the settings that an outdated proxies.lua ignores', async (t) => {
  const options = { rpc_proxy: PROXY, proxy_static_headers: 'X-Key: 1', rpc_proxy_timeout: 5 };
  const outdated = { 'entry.lua': RPC_ONLY, 'proxies.lua': 'mix.server.option("rpc_proxy")' };
  const log = await logOf(t, 'centrifuge', outdated, options);
  t.match(log, 'option proxy_static_headers has no effect');
  t.match(log, 'option rpc_proxy_timeout has no effect');
  t.notMatch(await logOf(t, 'centrifuge', RPC_ONLY, options), 'has no effect');
});

t.test('Centrifugo script: is refused if it ignores an option that selects a proxy', async (t) => {
  const outdated = { 'entry.lua': RPC_ONLY, 'proxies.lua': 'mix.server.option("rpc_proxy")' };
  const subscribes = `${RPC_ONLY} function on_subscribe() end`;
  for (const [files, name, options] of [
    [outdated, 'rpc_proxy_methods', { rpc_proxy: PROXY, rpc_proxy_methods: 'shop:*' }],
    [RPC_ONLY, 'rpc_3_proxy', { rpc_proxy: PROXY, rpc_3_proxy: PROXY }],
    [subscribes, 'user_limited_channels', { subscribe_proxy: PROXY, user_limited_channels: false }],
  ] as const)
    await t.rejects(logOf(t, 'centrifuge', files, options), { message: `option ${name} has no effect` });
  await t.rejects(logOf(t, 'centrifuge', RPC_ONLY, { rpc_proxy: PROXY, rpc_proxy_methods: '' }), {
    message: 'option rpc_proxy_methods: expected true, false or patterns',
  });
});

t.test('SSE script: loads with one warning, and its on_message can respond but reaches no data', async (t) => {
  const options = [{ name: 'token_hmac_secret', value: KEY.token_hmac_secret }];
  const lua = `${SSE} ${RUN_ENTRY} function on_close() mix.mesh.publish("left", "") end`;
  const { host, script, run, connect } = await loadScript(t, lua, { options });
  t.match(host.lines, [{ level: 'warn', message: /only for server-sent events.*access\.enforce/ }]);
  t.equal(run('mix.connection():send("pong")'), 'pong|nil');
  t.equal(run('return mix.connection():subscribe("a")'), 'log in first');
  t.equal(run('return mix.mesh.publish_nowait("a", "b")'), 'log in first');
  t.equal(run('return select(2, mix.queue.push("a", "b"))'), 'log in first');
  t.match(run('mix.connection():set_user("ann")'), /^error: .*may not choose its user/);
  t.strictSame([host.subscriptions, host.published, host.pushed], [[], [], []]);
  script.closed(connect(), null);
  t.match(host.published, [{ channel: 'left' }], 'its other callbacks are unchanged');
});

t.test('SSE script: loads if on_message uses the key itself', async (t) => {
  const check = 'msg.data == mix.hmac_sha256(mix.server.option("token_hmac_secret"), "a")';
  const lua = `${SSE} function on_message(msg) if ${check} then mix.websocket():subscribe("a") end end`;
  t.notMatch(await logOf(t, 'websocket', lua, KEY), 'is enforced only');
});
