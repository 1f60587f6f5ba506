/** A script that omits a step of a bundled script still loads if the omission lets no client in. */
import t, { type Test } from 'tap';
import { loadScript } from '../scripting/harness.js';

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

for (const [name, lua] of Object.entries({
  'is empty': `${SSE} function on_message(msg)\n  -- Only SSE is in use.\nend`,
  'only closes the connection': `${SSE} function on_message() mix.websocket():close(1008, "use SSE") end`,
  'reaches no channel': 'on_sse = require("access").sse function on_message() mix.websocket():send("pong") end',
  'only responds': `${SSE} function on_message(msg) if msg.data == "ping" then mix.websocket():send("pong") end end`,
  'sends a constant': `${SSE} local PONG = "pong" function on_message() mix.websocket():send(PONG) end`,
  'prints its client': `${SSE} function on_message(msg) print(mix.websocket():client_id(), msg.data:gsub("a", "")) end`,
  'closes an outer connection': `${SSE} function on_message() conn:close(code, "use SSE") end`,
  'responds with JSON and logs': `${SSE}
    on_message = function(msg)
      local conn = mix.websocket()
      local ok, data = pcall(mix.json_decode, msg.data)
      if not ok then return conn:close(1003, "expected JSON") end
      mix.log(mix.DEBUG, "message " .. tostring(data.id))
      conn:send(mix.json_encode({ id = data.id, time = os.time() }))
    end
    function on_close() mix.mesh.publish("a", "b") end`,
}))
  t.test(`SSE script: loads with a warning if on_message ${name}`, async (t) => {
    t.match(await logOf(t, 'websocket', lua, KEY), 'is enforced only for server-sent events');
  });

t.test('SSE script: loads if on_message uses the key itself', async (t) => {
  const check = 'msg.data == mix.hmac_sha256(mix.server.option("token_hmac_secret"), "a")';
  const lua = `${SSE} function on_message(msg) if ${check} then mix.websocket():subscribe("a") end end`;
  t.notMatch(await logOf(t, 'websocket', lua, KEY), 'is enforced only');
});

for (const [name, body] of Object.entries({
  publishes: 'mix.websocket():close() mix.mesh.publish("a", msg.data)',
  'subscribes after a block': 'if msg.data == [[ end ]] then return end mix.websocket():subscribe("a")',
  'subscribes without a method call': 'local conn = mix.websocket() conn.subscribe(conn, "a")',
  'calls a function of the script': 'route(msg)',
  'calls it through a local of the same name': 'local route = route route(msg)',
  'calls it through one of several locals': 'local a, route = 1, route route(msg)',
  'calls it through pcall': 'pcall(route, msg)',
  'calls it in a concatenation': 'mix.websocket():send(""..route(msg))',
  'reads a table of the script': 'mix.websocket():send(cache[msg.data])',
  'reads it through a local': 'local conn, cache = mix.websocket(), cache conn:send(cache[msg.data])',
  'reads a table with a name in capitals': 'mix.websocket():send(CACHE[msg.data])',
  'publishes between long strings': 'print([[a --b]])\nmix.mesh.publish("a", msg.data)\nprint([[c]])',
  'is replaced by a second definition': 'end function on_message(msg) mix.mesh.publish("a", msg.data)',
  'is replaced by an assignment': 'end on_message = on_call do',
  'writes to a variable of the script': 'local a; a, pending = 1, msg.data',
  'sets the user': 'mix.websocket():set_user(msg.data)',
}))
  t.test(`SSE script: is refused if on_message ${name}`, async (t) => {
    const lua = `${SSE} function on_message(msg) ${body} end`;
    await t.rejects(logOf(t, 'websocket', lua, KEY), { message: /is enforced only for server-sent events/ });
  });
