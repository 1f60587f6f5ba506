/** Callbacks that return fields without an effect, on a real node. */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import t from 'tap';
import { ScriptErrors } from '../../../src/scripting/script-errors.js';
import { connect, scripted, shipped, subscribe, urlOf } from '../../adapters/centrifuge/servers.js';
import { Client, quietLog, startNode } from '../../node/cluster.js';
import { until } from '../../support/until.js';
import { FakeHost } from '../fake-host.js';

const RUN = 'local function run(code) return assert(load("return " .. code))() end';
const CENTRIFUGO = `${RUN}
local function run_data(request) return run(mix.json_decode(request.data or '""')) end
function on_connect(_, request) return run_data(request) end
function on_refresh() return { expire_at = 0, expired = true } end
on_subscribe, on_publish, on_rpc = run_data, run_data, run_data`;
const WEBSOCKET = `${RUN}
function on_handshake(_, _, server) return run(mix.parse_url(server.RequestUri).query.code) end
function on_sse() return { expire_at = 1 } end
function on_message(msg) mix.connection():send("{}") return run(msg.data) end
deadlines = require("deadlines")("deadlines", function(_, code) return run(code) end)`;

const backend = createServer((_, response) =>
  response.end(
    '{"result":{"user":"ann","info":{},"meta":{},"expired":false,"version":0,"skip_history":false,"subs":{"own":{"info":1}}}}',
  ),
);
await new Promise<void>((resolve) => backend.listen(0, '127.0.0.1', resolve));
t.teardown(() => void backend.close());
const proxyUrl = `http://127.0.0.1:${(backend.address() as AddressInfo).port}/`;

const lines: { level: string; message: string; fields?: unknown }[] = [];
const servers = [
  scripted(t, CENTRIFUGO),
  scripted(t, WEBSOCKET, { protocol: 'websocket' }),
  shipped({ connect_proxy: proxyUrl, subscribe_proxy: proxyUrl, publish_proxy: proxyUrl, proxy_timeout: '60' }),
];
const history = [{ channels: ['deadlines'], map: {} }];
const node = await startNode('node-1', { servers, history }, quietLog(lines));
t.teardown(() => node.close());
t.beforeEach(() => void lines.splice(0));

const warnings = (): string[] =>
  lines.filter(({ message }) => message.startsWith('script ')).map(({ fields }) => (fields as { error: string }).error);
const clientWith = (t, data?: string) => connect(t, urlOf(node), { data, timeout: 60_000 });

t.test('on_subscribe: a misspelled field is logged once, and the client is subscribed', async (t) => {
  const client = clientWith(t);
  for (const channel of ['a', 'b'])
    await subscribe(client, channel, { data: '{ expires_at = 1, info = { any = 1 } }' });
  t.strictSame(warnings(), [
    'on_subscribe returned the field "expires_at", which is ignored; did you mean "expire_at"? Known fields: info, data, expire_at, override',
  ]);
});

t.test('on_subscribe: a value of the wrong type is logged, but false and null are not', async (t) => {
  const client = clientWith(t);
  await subscribe(client, 'a', { data: '{ expire_at = false }' });
  await subscribe(client, 'b', { data: '{ expire_at = mix.null }' });
  t.strictSame(warnings(), []);
  await subscribe(client, 'c', { data: '{ expire_at = "1" }' });
  t.match(warnings(), [/"expire_at", which is ignored because it must be a number, not a string$/]);
});

t.test('on_connect: nested tables are checked, with one warning for all channels', async (t) => {
  const channels = '{ a = { expires = 1 }, b = { expires = 1 }, c = { override = { presence = { val = true } } } }';
  await clientWith(t, `{ user_id = "ann", channels = ${channels} }`).ready();
  t.match(warnings().sort(), [
    /"channels\.\*\.expires", .*"expire_at"\?/,
    /"channels\.\*\.override\.\*\.val", .*"value"\?/,
    /"user_id", .*"user"\?/,
  ]);
});

t.test('on_refresh: an unknown field is logged', async (t) => {
  clientWith(t, '{ expire_at = os.time() + 2 }');
  await until(() => warnings().length > 0, 'on_refresh has run');
  t.match(warnings(), [/^on_refresh returned the field "expired"/]);
});

t.test('Centrifugo callbacks: valid fields and the reply of an RPC cause no warning', async (t) => {
  const client = clientWith(t, '{ user = "ann", info = { a = 1 }, data = {}, expire_at = 0, channels = { "a" } }');
  await client.publish('news', '{ data = { a = 1 }, tags = { a = "b" }, skip_history = true, idempotency_key = "k" }');
  await client.rpc('any', '{ expires_at = 1 }');
  t.strictSame(warnings(), []);
});

t.test('on_publish: the number and the length of the logged names are limited', async (t) => {
  const client = clientWith(t);
  await client.publish('news', '{ "item" }');
  t.match(warnings(), [/^on_publish returned the field "\[number\]", which is ignored\. Known/]);
  lines.splice(0);
  const fields = Array.from({ length: 20 }, (_, i) => `["${i}" .. ("x"):rep(1000)] = 1`);
  await client.publish('news', `{ ${fields.join(', ')} }`);
  t.equal(warnings().length, 8);
  for (const warning of warnings()) t.match(warning, /field "\w{64}",/);
});

t.test('Default Centrifugo script: the results of proxies cause no warning', async (t) => {
  const client = connect(t, urlOf(node, 2), { timeout: 60_000 });
  await subscribe(client, 'news');
  await client.publish('news', {});
  t.strictSame(warnings(), []);
});

t.test('on_handshake and on_sse: unknown fields are logged, and the client is accepted', async (t) => {
  const address = node.addresses.clients[1];
  (await Client.open(address, `/?code=${encodeURIComponent('{ protocl = "mqtt" }')}`)).close();
  const response = await fetch(`http://${address}/sse?channel=news`);
  t.equal(response.status, 200);
  await response.body?.cancel();
  t.match(warnings(), [/^on_handshake .*"protocl".*"protocol"\?/, /^on_sse .*"expire_at".*return true/]);
});

t.test('Deadlines: only a name that resembles "again" is logged', async (t) => {
  const client = await Client.open(node.addresses.clients[1], '/?code=nil');
  t.teardown(() => client.close());
  await client.request('deadlines.set("a", 0, "{ agian = 5, applied = true }")');
  await until(() => warnings().length > 0, 'the handler has run');
  t.match(warnings(), [/^deadline returned the field "agian".*"again"\?/]);
});

t.test('ScriptErrors: an occasional warning repeats after a minute, and all subjects share a rate limit', async (t) => {
  let now = 0;
  const errors = new ScriptErrors({ log: quietLog(lines), meter: new FakeHost().meter }, () => now);
  for (now of [0, 59_999, 60_000]) errors.warnOccasionally('on_publish', 'a', () => String(now), undefined);
  t.strictSame(warnings(), ['0', '60000']);
  for (let i = 0; i < 1000; i++) errors.warnOccasionally('on_publish', String(i), () => '', undefined);
  t.equal(warnings().length, 101);
});
