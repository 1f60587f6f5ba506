/** Callbacks that return a failure or a malformed refusal, on a real node. */
import { connect as connectTcp } from 'node:net';
import t from 'tap';
import { connect, scripted, urlOf } from '../../adapters/centrifuge/servers.js';
import { Client, quietLog, startNode } from '../../node/cluster.js';
import { until } from '../../support/until.js';

const RUN = 'local function run(code) return assert(load("return " .. code))() end';
const CENTRIFUGO = `${RUN}
function on_call(request) return run(request.method) end
function on_rpc(request) return run(request.method) end
function on_publish(request) return run(mix.json_decode(request.data)) end`;
const WEBSOCKET = `${RUN}
function on_handshake(_, _, server) return run(mix.parse_url(server.RequestUri).query.code or "") end
function on_sse() return nil, "no session" end
function on_message(msg) return run(msg.data) end
function on_close() return nil, "not saved" end`;
const TCP = `
function on_connect() return false end
function protocol_input() return 1 end
function protocol_decode(packet) if packet == "a" then return nil, "bad packet" end return packet end
function on_message(packet)
  if packet == "b" then return nil, "bad command" end
  return mix.mesh[packet == "c" and "publish" or "publish_nowait"]("no spaces", "x")
end`;

const lines: { level: string; message: string; fields?: unknown }[] = [];
const servers = [
  scripted(t, CENTRIFUGO),
  scripted(t, WEBSOCKET, { protocol: 'websocket' }),
  scripted(t, TCP, { protocol: 'socket' }),
];
const node = await startNode('node-1', { servers }, quietLog(lines));
t.teardown(() => node.close());
t.beforeEach(() => void lines.splice(0));

const problems = (): string[] =>
  lines.flatMap(({ level, fields }) => {
    const { callback, error } = (fields ?? {}) as Record<string, string>;
    return callback === undefined ? [] : [`${level}: ${error}`];
  });
const logged = (text: string) => until(() => problems().some((line) => line.includes(text)), `the log has "${text}"`);

const DENIED = { code: 103, message: 'permission denied' };
for (const [code, error, expected] of [
  ['nil, "db is down"', { code: 100, message: /^internal server error$/ }, [/^error: .*db is down/]],
  ['false, "too low"', DENIED, [/^warn: .*"too low".*return false, code, reason/]],
  ['false, 0.5', DENIED, [/^warn: .*0\.5/]],
  ['false, 400, {}', { code: 400 }, [/^warn: .*a table/]],
  ['false, 400, "x", "temp"', { code: 400 }, [/^warn: .*"temp"/]],
  ['false', DENIED, []],
  ['false, 400, "too low", "temporary"', { code: 400, message: 'too low' }, []],
  ['nil, 404, "gone"', { code: 404, message: 'gone' }, []],
] as const)
  t.test(`Centrifugo callbacks: return ${code}`, async (t) => {
    const client = connect(t, urlOf(node), { timeout: 60_000 });
    t.match(await client.rpc(code, {}).catch((error) => error), error);
    t.match(await client.publish('news', code).catch((error) => error), error);
    t.match(problems(), [...expected, ...expected]);
  });

t.test('Centrifugo callbacks: a string is a reply of on_rpc, and causes a warning elsewhere', async (t) => {
  const client = connect(t, urlOf(node), { timeout: 60_000 });
  await client.rpc('"1"', {});
  await client.publish('news', '"denied"');
  t.match(problems(), [/^warn: on_publish returned "denied", which allows/]);
});

t.test('WebSocket callbacks: failures and malformed refusals are logged', async (t) => {
  const address = node.addresses.clients[1];
  const response = await fetch(`http://${address}/sse?channel=news`);
  t.equal(response.status, 500);
  t.notMatch(await response.text(), 'no session');
  for (const code of ['false, "banned"', 'false, 4401'])
    await t.rejects(Client.open(address, `/?code=${encodeURIComponent(code)}`), /403/);
  t.match(problems(), [/^error: on_sse .*no session/, /^warn: .*"banned".*false, status, body/, /^warn: .*4401/]);

  const client = await Client.open(address);
  await client.request(
    'mix.connection():send("{}"), "not stored", mix.timer.after(0, function() return nil, "late" end)',
  );
  client.close();
  for (const text of ['on_message returned nil, "not stored"', 'timer returned nil, "late"', 'not saved'])
    await logged(text);
});

t.test('TCP callbacks: failures and an ignored refusal are logged', async (t) => {
  const socket = connectTcp(Number(node.addresses.clients[2].split(':')[1]), '127.0.0.1').end('cdab');
  t.teardown(() => socket.destroy());
  await logged('bad command');
  t.match(problems(), [
    /on_connect .*conn:close/,
    /on_message .*failed publish/,
    /on_message .*failed publish/,
    /protocol_decode .*bad packet/,
    /on_message .*bad command/,
  ]);
});

const call = async (method) => {
  const body = JSON.stringify({ method });
  const headers = { 'content-type': 'application/json' };
  return (await fetch(`http://${node.addresses.api}/v2/scripts.call`, { method: 'POST', headers, body })).json();
};

for (const name of ['publish', 'publish_nowait']) {
  const code = `mix.mesh.${name}("no spaces", "x")`;

  t.test(`A failed ${name} fails a call and an RPC, and its error is not sent`, async (t) => {
    t.match(await call(code), { error: { code: 'script_failed' } });
    const client = connect(t, urlOf(node), { timeout: 60_000 });
    t.match(await client.rpc(code, {}).catch((error) => error), { code: 100 });
    t.match(problems(), [/^error: on_call returned .*channel/, /^error: on_rpc returned .*failed publish/]);
  });

  t.test(`A failed ${name} is logged, but does not refuse a client`, async (t) => {
    const client = await Client.open(node.addresses.clients[1], `/?code=${encodeURIComponent(code)}`);
    await client.request(`(function() mix.connection():send("{}") return ${code} end)()`);
    t.match(problems(), [/^warn: on_handshake .*failed publish, which allows/, /^warn: on_message .*failed publish$/]);
    client.close();
    await logged('not saved');
  });
}

t.test('A string is the result of a call unless it is the error of the same callback', async (t) => {
  const { data } = await call('{ mix.mesh.publish_nowait("no spaces", "x") }');
  t.match(await call(JSON.stringify(data[0])), { data: data[0] });
  t.match(await call('mix.mesh.publish_nowait("no spaces", "x") and "queued"'), { data: 'queued' });
});
