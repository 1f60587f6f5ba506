/** A script that omits a step of a bundled script still loads if the omission lets no client in. */
import t, { type Test } from 'tap';
import { loadScript } from '../scripting/harness.js';

const PROXY = 'http://127.0.0.1:1/unused';
const KEY = { token_hmac_secret: 'a secret that is long enough for HS256' };
const RPC_ONLY = 'require "proxies" function on_rpc() end';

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
