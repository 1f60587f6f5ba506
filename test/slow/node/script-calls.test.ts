/** Calls `on_call` on real nodes through every interface. */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { call as callCommand } from '../../../src/cli/remote/call.js';
import { createHandle } from '../../../src/library/node-handle.js';
import { lumeshClient } from '../../api/grpc/lumesh-client.js';
import { failure } from '../../library/embedded.js';
import { Client, joiningNode, quietLog, startNode } from '../../node/cluster.js';
import { temporaryDirectory } from '../../support/directories.js';
import { until } from '../../support/until.js';

const SCRIPT = `
  local methods, runs = {}, 0
  function methods.echo(request) return request.data end
  function methods.user(request) return request.user end
  function methods.runs() return runs end
  function methods.version() return "old" end
  function methods.returns(request) return table.unpack(request.data, 1, 4) end
  function methods.refuse() return false, 404, "no such lot" end
  function methods.raise() error("the secret is 42") end
  function methods.fail() return nil, "the secret is 42" end
  function methods.publish() return mix.mesh.publish("no spaces", "x") end
  function methods.unencodable() return { print } end
  function methods.spin() while true do end end
  function methods.nested() return { select(2, mix.api.call("scripts.call", { method = "refuse" })) } end
  function methods.wait(request)
    assert(mix.http.request("GET", request.data.url, { timeout = 600 }))
    runs = runs + 1
    return "old"
  end
  function on_call(request) return methods[request.method](request) end`;

async function start(t, settings = {}, scripts = { 'app.lua': SCRIPT }, startWith = startNode) {
  const folder = temporaryDirectory(t);
  const servers = Object.entries(scripts).map(([name, source]) => {
    writeFileSync(join(folder, name), source);
    return { port: 0, bind: '127.0.0.1', entry: join(folder, name) };
  });
  const lines = [];
  const lua = { dialect: 'lua54', callTimeoutSeconds: 600, ...settings.lua };
  const node = await startWith('node-1', { servers, ...settings, lua }, quietLog(lines));
  t.teardown(() => node.close());
  const post = async (body: string, user?: string) => {
    const headers = { 'content-type': 'application/json', ...(user && { authorization: `Bearer ${user}:password` }) };
    const response = await fetch(`http://${node.addresses.api}/v2/scripts.call`, { method: 'POST', headers, body });
    const text = await response.text();
    return { status: response.status, text, ...JSON.parse(text) };
  };
  const call = (method: string, params = {}, user?: string) => post(JSON.stringify({ method, ...params }), user);
  const logged = (message: string) => lines.filter((line) => line.message === message).map(({ fields }) => fields);
  return { node, folder, post, call, logged };
}

/** Starts a server that holds its responses, so that a test decides when the method `wait` continues. */
async function startGate(t) {
  const held = [];
  const server = createServer((_, response) => held.push(response));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => void server.close().closeAllConnections());
  return {
    data: { url: `http://127.0.0.1:${server.address().port}/` },
    holds: (count: number) => until(() => held.length === count),
    open: () => held.splice(0).map((response) => response.end()),
  };
}

t.test('scripts.call: passes JSON values in both directions without rounding', async (t) => {
  const { post, call } = await start(t);
  for (const json of ['{"id":9007199254740993}', '[]', '{}', '[1,null,2.5]', '"Grüße"', '"{}"', '0', 'true', 'null'])
    t.equal((await post(`{"method":"echo","data":${json}}`)).text, `{"data":${json}}`);
  t.equal((await call('echo')).text, '{"data":null}');
  t.equal((await call('user')).data, '');
  const invalid = { code: 'invalid_argument', executed: false };
  t.has((await post('{"method":"echo","data":1e999}')).error, invalid);
  t.has((await post('{"data":1}')).error, { ...invalid, field: 'method' });
  t.has((await call('echo', { idempotencyKey: 'k' })).error, { ...invalid, field: 'idempotencyKey' });
});

t.test('scripts.call: every interface returns the result and the code of a refusal', async (t) => {
  const { node, call } = await start(t);
  const refusal = { code: 'script_refused', message: 'no such lot', retry: false, scriptCode: 404 };
  const { status, error } = await call('refuse');
  t.strictSame([status, error], [422, refusal]);

  const socket = await Client.open(node.addresses.api, '/ws/v2');
  t.teardown(() => socket.close());
  const rpc = (params) => socket.request({ jsonrpc: '2.0', id: 1, method: 'scripts.call', params });
  t.strictSame((await rpc({ method: 'echo', data: [1] })).result, { data: [1] });
  t.strictSame((await rpc({ method: 'refuse' })).error.data, refusal);

  const client = lumeshClient(node.addresses.grpc);
  t.teardown(() => client.close());
  const grpc = promisify(client.CallScript).bind(client);
  const trailers = async (request) => {
    const { code, metadata } = await failure(grpc(request));
    return [code, ...['error', 'script-code', 'executed'].map((name) => metadata.get(`lumesh-${name}`)[0])];
  };
  t.strictSame(await grpc({ method: 'echo', data: ' [9007199254740993] ' }), { data: '[9007199254740993]' });
  t.strictSame(await grpc({ method: 'echo' }), { data: 'null' });
  t.strictSame(await trailers({ method: 'refuse' }), [9, 'script_refused', '404', undefined]);
  t.strictSame(await trailers({ method: 'raise' }), [2, 'script_failed', undefined, undefined]);
  for (const data of ['vase', '['.repeat(50_000) + ']'.repeat(50_000)])
    t.strictSame(await trailers({ method: 'echo', data }), [3, 'invalid_argument', undefined, 'false']);

  const command = (json: string) => callCommand({ api: `http://${node.addresses.api}` }, 'scripts.call', json);
  t.equal(await command('{"method":"echo","data":[1]}'), '{"data":[1]}');
  await t.rejects(command('{"method":"refuse"}'), { code: 1, message: 'script_refused 404: no such lot' });

  const library = createHandle(node, 1000);
  t.strictSame(await library.callScript('echo', { lot: 'vase' }), { lot: 'vase' });
  await t.rejects(library.callScript('refuse'), { kind: 'script_refused', scriptCode: 404, message: 'no such lot' });
  await t.rejects(library.callScript('echo', 1, { scirpt: 'a' }), { message: /did you mean "script"/ });

  t.strictSame((await call('nested')).data, ['no such lot', 'script_refused', 'unknown', 404]);
});

t.test('scripts.call: a refusal has defaults, and a malformed one is logged', async (t) => {
  const { call, logged } = await start(t);
  const errorOf = async (...data) => (await call('returns', { data })).error;
  t.has(await errorOf(false), { scriptCode: 400, message: 'the script refused the call' });
  const { retry, executed } = await errorOf(false, 503, 'try again', 'temporary');
  t.strictSame([retry, executed], [true, undefined]);
  t.strictSame(logged('script warning'), []);
  t.has(await errorOf(false, 'too low'), { code: 'script_refused', scriptCode: 400 });
  t.match(logged('script warning'), [{ error: /^on_call returned false, "too low"; to refuse a call/ }]);
});

t.test('scripts.call: the text of an error goes only to the log', async (t) => {
  const { call, logged } = await start(t, { lua: { cpuLimitMs: 500 } });
  const causes = {
    raise: /app.lua:\d+: the secret is 42\nstack traceback/,
    fail: /returned nil, "the secret is 42"/,
    publish: /returned 0, 0, "/,
    unencodable: /cannot be sent/,
    spin: /cpuLimitMs/,
  };
  const message = "on_call failed and may have done part of its work; see the node's log";
  for (const [method, error] of Object.entries(causes)) {
    const response = await call(method);
    t.strictSame([response.status, response.error], [500, { code: 'script_failed', message, retry: false }], method);
    t.match(logged('script error').at(-1), { callback: 'on_call', error }, method);
  }
});

t.test('scripts.call: needs the role "call" or "write" for all channels', async (t) => {
  const allowed = { caller: { roles: ['call'] }, writer: { roles: ['write'] } };
  const denied = {
    others: { roles: ['read', 'publish', 'consume', 'sessions', 'metrics'] },
    tenant: { roles: ['write', 'call'], channels: ['a.*'] },
  };
  const users = Object.entries({ ...allowed, ...denied }).map(([username, user]) => ({
    username,
    password: 'password',
    ...user,
  }));
  const { call } = await start(t, { access: { users } });
  for (const name in allowed) t.equal((await call('user', {}, name)).data, name);
  for (const name in denied) t.has((await call('user', {}, name)).error, { code: 'forbidden', executed: false }, name);
  t.equal((await call('user')).status, 401);
});

t.test('scripts.call: the caller names the script only if several define on_call', async (t) => {
  const returning = (name: string) => `function on_call() return "${name}" end`;
  const none = await start(t, {}, { 'a.lua': 'on_call = 1' });
  t.has((await none.call('x')).error, { code: 'no_such_method', executed: false });
  const one = await start(t, {}, { 'a.lua': '', 'b.lua': returning('b') });
  t.equal((await one.call('x')).data, 'b');
  const invalid = { code: 'invalid_argument', field: 'script', executed: false };
  t.has((await one.call('x', { script: join(one.folder, 'a.lua') })).error, invalid);
  const two = await start(t, {}, { 'a.lua': returning('a'), 'b.lua': returning('b') });
  t.match((await two.call('x')).error, { ...invalid, message: /expected one of .*a\.lua, .*b\.lua$/ });
  t.equal((await two.call('x', { script: join(two.folder, 'b.lua') })).data, 'b');
  t.equal((await two.call('x', { script: 'servers.0.entry' })).data, 'a');
});

t.test('scripts.call: a call that is running finishes in the old version after a reload', async (t) => {
  const [{ call, folder }, { data, holds, open }] = [
    await start(t, { lua: { reloadSeconds: 0.02 } }),
    await startGate(t),
  ];
  const waiting = call('wait', { data });
  await holds(1);
  writeFileSync(join(folder, 'app.lua'), 'function on_call() return "new" end');
  await until(async () => (await call('version')).data === 'new');
  open();
  t.equal((await waiting).data, 'old');
});

t.test('scripts.call: after a timeout, the function continues and still counts toward the limit', async (t) => {
  const { call, logged } = await start(t, { lua: { callTimeoutSeconds: 0.01, waitingCallbacks: 2 } });
  const { data, holds, open } = await startGate(t);
  const { status, error } = await call('wait', { data });
  t.strictSame([status, error.code, error.retry, error.executed], [504, 'script_timeout', false, undefined]);
  t.match(logged('script error'), [{ error: /lua.callTimeoutSeconds.*"wait"/ }]);
  t.match((await call('runs')).error, { code: 'overloaded', executed: false, message: /lua.waitingCallbacks/ });
  await holds(1);
  open();
  await until(async () => (await call('runs')).data === 1);
});

t.test("scripts.call: waiting calls can fill only a part of the script's memory", async (t) => {
  const [{ call }, gate] = [await start(t, { lua: { memoryLimitMb: 16 } }), await startGate(t)];
  const data = { ...gate.data, padding: 'x'.repeat(900_000) };
  const waiting = call('wait', { data });
  await gate.holds(1);
  t.match((await call('echo', { data })).error, { code: 'overloaded', executed: false, message: /memoryLimitMb/ });
  gate.open();
  await waiting;
  t.strictSame((await call('echo', { data })).data, data);
});

t.test('scripts.call: waits in the admission queue while the cluster is saturated', async (t) => {
  const { node, call } = await start(t);
  const { requests } = node.admission;
  const operations = [];
  while (requests.isOpen) operations.push(requests.begin(`channel-${operations.length}`));
  const wait = t.capture(requests, 'wait', (waiter) => waiter.refuse());
  t.has((await call('version')).error, { code: 'overloaded', executed: false });
  t.equal(wait().length, 1);
  for (const operation of operations) requests.discard(operation);
  t.equal((await call('version')).data, 'old');
});

t.test('scripts.call: is not executed on a node that has not joined', async (t) => {
  const cluster = { seeds: ['node.invalid:1'], bootstrap: 'never' };
  const names = { resolve: () => {} };
  const { call } = await start(t, { cluster }, undefined, (...args) => joiningNode(...args, names));
  t.has((await call('version')).error, { code: 'not_ready', retry: true, executed: false });
});

t.test('scripts.call: a shutdown refuses new calls and waits for those that are running', async (t) => {
  const [{ node, call }, { data, holds, open }] = [
    await start(t, { lua: { shutdownGraceSeconds: 600 } }),
    await startGate(t),
  ];
  const waiting = call('wait', { data });
  await holds(1);
  const closed = node.close();
  await until(() => node.mesh.phase === 'leaving');
  await t.rejects(createHandle(node, 1000).callScript('version'), { kind: 'not_ready', executed: false });
  open();
  t.equal((await waiting).data, 'old');
  await closed;
});

t.test('scripts.call: a call that a shutdown abandons has an unknown outcome', async (t) => {
  const [{ node }, { data, holds }] = [await start(t, { lua: { shutdownGraceSeconds: 0 } }), await startGate(t)];
  const waiting = failure(createHandle(node, 1000).callScript('wait', data));
  await holds(1);
  await node.close();
  const { kind, executed } = await waiting;
  t.strictSame([kind, executed], ['script_failed', undefined]);
});
