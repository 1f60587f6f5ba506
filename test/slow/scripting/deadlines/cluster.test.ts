/** Durable deadlines on real processes, with a wrong clock and during a shutdown. */
import { truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { RawClient } from '../../../adapters/centrifuge/proxy-backend.js';
import { SECRET, sign } from '../../../adapters/centrifuge/servers.js';
import { Client } from '../../../node/cluster.js';
import { DurableCluster } from '../../../processes/durable-cluster.js';
import { startService } from '../../../scripting/deadlines/harness.js';
import { temporaryDirectory } from '../../../support/directories.js';
import { until } from '../../../support/until.js';

const HOUR_MS = 3_600_000;

/** Each message is Lua code. A deadline's data is the code of its handler. `polls` counts the seconds of a node. */
const SCRIPT = `
polls, runs = 0, {}
mix.timer.every(1, function() polls = polls + 1 end)
deadlines = require("deadlines")("deadlines", function(name, code)
  runs[name] = (runs[name] or 0) + 1
  return assert(load("local name = ...; " .. (type(code) == "string" and code or "")))(name)
end)
function on_message(msg) mix.connection():send(mix.json_encode { (assert(load(msg.data))()) }) end`;

/** The data of a connect command is the lifetime of the connection in seconds. */
const CENTRIFUGO_SCRIPT = `
require("deadlines")("unused", print)
function on_subscribe() return { expire_at = os.time() + 120 } end
function on_connect(_, request)
  return { expire_at = os.time() + (tonumber(request.data) or 120), channels = { own = on_subscribe() } }
end`;

async function start(t: Test, count: number) {
  const folder = temporaryDirectory(t);
  const [entry, error] = [join(folder, 'app.lua'), join(folder, 'error')];
  const centrifugeEntry = join(folder, 'centrifuge.lua');
  writeFileSync(entry, SCRIPT);
  writeFileSync(centrifugeEntry, CENTRIFUGO_SCRIPT);
  // The size of a file, minus 2, is the error of the first node's clock in hours.
  const setError = (hours: number) => truncateSync(error, hours + 2);
  writeFileSync(error, '');
  setError(0);
  const cluster = new DurableCluster(t, [
    `storage.bootstrap=${count}`,
    'lua.shutdownGraceSeconds=60',
    'history=[{channels: [deadlines, unused], durable: true, map: {}}]',
    `servers=${JSON.stringify([
      { port: 0, bind: '127.0.0.1', entry },
      { port: 0, bind: '127.0.0.1', protocol: 'centrifuge', entry: centrifugeEntry },
    ])}`,
  ]);
  const nodes = await cluster.add(count);
  nodes[0].preload = `import { statSync } from 'node:fs'; const { now } = Date; Date.now = () => now() + ${HOUR_MS} * (statSync('${error}').size - 2);`;
  const lua = async (node: number, code: string) => {
    const client = await Client.open(nodes[node].addresses.clients[0]);
    const result = (await client.request(code))[0];
    client.close();
    return result;
  };
  const boot = async () => {
    await cluster.start();
    await cluster.settled();
    await until(() => lua(0, 'return mix.map.get("deadlines") ~= nil'), 'the map is available');
  };
  await boot();
  return { cluster, nodes, lua, boot, setError };
}

const three = await start(t, 3);

t.test('Deadlines: three nodes move one deadline at once, with idempotency keys and without conflicts', async (t) => {
  const { nodes, lua } = three;
  const moves = `applied, left = 0, 150
    for _ = 1, left do
      mix.timer.after(0, function()
        local result = deadlines.set("moved", 100000, nil, { idempotency_key = mix.uuid() })
        if result and result.applied and not result.started then applied = applied + 1 end
        left = left - 1
      end)
    end`;
  await Promise.all(nodes.map((_, i) => lua(i, moves)));
  for (const [i, { addresses }] of nodes.entries()) {
    await until(() => lua(i, 'return left == 0'));
    t.equal(await lua(i, 'return applied'), 150);
    const metrics = await (await fetch(`http://${addresses.api}/metrics`)).text();
    t.strictSame(metrics.match(/(?<=^lumesh_map_writes_total.*=")(applied|suppressed|failed)(?=".* [1-9])/gm), [
      'applied',
    ]);
  }
});

t.test('Deadlines: a node whose clock is two hours ahead runs none and stores the right time', async (t) => {
  const { nodes, lua, setError } = three;
  const afterTwoPolls = async () => {
    const polls = await lua(0, 'return polls');
    await until(async () => (await lua(0, 'return polls')) >= polls + 2);
  };
  await lua(1, 'assert(deadlines.set("early", 3600))');
  await afterTwoPolls();
  setError(2);
  await lua(0, 'assert(deadlines.set("skewed", 1800))');
  await afterTwoPolls();
  t.has(await lua(1, 'return deadlines.get("early")'), { attempts: 0 });
  t.ok((await lua(1, 'return deadlines.get("skewed").at')) < Date.now() + HOUR_MS);
  t.equal(nodes[0].logged('runs no deadlines').length, 1);

  await lua(0, 'assert(deadlines.set("due", 0))');
  await until(() => lua(1, 'return deadlines.get("due") == nil'), 'another node has run a due deadline');
  setError(0);
  await until(() => nodes[0].logged('runs deadlines again').length === 1);
});

t.test('Deadlines: expiry times agree with os.time on a node whose clock is wrong', async (t) => {
  const { nodes, lua, setError } = three;
  const address = nodes[0].addresses.clients[1];
  for (const hours of [1, -1]) {
    setError(hours);
    const [valid, expired] = await Promise.all(
      [1, 2].map(() => RawClient.open(`ws://${address}/connection/websocket`)),
    );
    t.equal(await expired.outcome('connect', { data: -120 }), 'error 110');
    t.equal(await valid.outcome('connect', { data: 120 }), 'ok');
    t.equal(await valid.outcome('subscribe', { channel: 'news' }), 'ok');
    const sse = await fetch(`http://${address}/sse?channel=own`);
    t.equal(sse.status, 200);
    await sse.body.cancel();
    const token = await sign({ exp: Math.floor(Date.now() / 1000) - 120 });
    t.equal(await lua(0, `return select(2, mix.jwt_verify("${token}", "${SECRET}"))`), 'the token has expired');
  }
});

t.test('Deadlines: a node that starts with a slow clock stores the time that its script computes', async (t) => {
  const { nodes, lua, setError, cluster } = three;
  await nodes[0].end('SIGTERM');
  setError(-2);
  await cluster.start([nodes[0]]);
  const endsAt = Date.now() + HOUR_MS;
  await lua(0, `delays = { (${endsAt} - mix.now_ms()) / 1000, ${endsAt / 1000} - os.time(), 3600 }`);
  await cluster.settled();
  for (const i of [1, 2, 3]) {
    const at = await lua(0, `assert(deadlines.set("lot", delays[${i}])) return deadlines.get("lot").at`);
    t.ok(Math.abs(at - endsAt) < HOUR_MS / 2, `delay ${i}`);
  }
});

t.test('Deadlines: a job that only one node declares keeps running there', async (t) => {
  const { lua } = three;
  await lua(1, 'deadlines.every("job", 1)');
  await until(() => lua(1, 'return (runs.job or 0) >= 3'));
  t.equal(await lua(2, 'return runs.job'), undefined);
});

t.test('Deadlines: a handler finishes while the only node shuts down', async (t) => {
  const service = await startService(t);
  const { nodes, lua, boot } = await start(t, 1);
  await lua(0, `assert(deadlines.set("a", 0, [[${service.handler}]]))`);
  await service.received(1);
  const ended = nodes[0].end('SIGTERM');
  await until(() => nodes[0].logged('leaving the cluster').length > 0);
  service.respond();
  await ended;
  await boot();
  t.equal(await lua(0, 'return deadlines.get("a")'), undefined);
  t.strictSame(service.names, ['a']);
});
