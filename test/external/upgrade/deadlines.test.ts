/** Two nodes of the previous release and a current node poll one durable map of deadlines. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { Client } from '../../node/cluster.js';
import { DurableCluster } from '../../processes/durable-cluster.js';
import { temporaryDirectory } from '../../support/directories.js';
import { until } from '../../support/until.js';
import { baselineMissing, buildBaseline } from './baseline.js';

/** Each message is Lua code. A handler records its data under its key, and "retried" fails after a publish at first. */
const SCRIPT = `
deadlines = require("deadlines")("deadlines", function(name, data, key)
  mix.mesh.publish("hall", name, "text", { idempotency_key = key })
  if data == "retried" and deadlines.get(name).attempts == 1 then return nil, "down" end
  return mix.map.set("runs", key, name .. " " .. data)
end)
function on_message(msg) mix.connection():send(mix.json_encode { (assert(load(msg.data))()) }) end`;

t.test('Upgrade: nodes of both releases run each other’s deadlines', { skip: baselineMissing }, async (t) => {
  const entry = join(temporaryDirectory(t), 'app.lua');
  writeFileSync(entry, SCRIPT);
  const cluster = new DurableCluster(t, [
    'storage.bootstrap=3',
    'history=[{channels: [deadlines, runs], durable: true, map: {}}]',
    `servers=[{port: 0, bind: 127.0.0.1, entry: ${JSON.stringify(entry)}}]`,
  ]);
  const nodes = await cluster.add(3);
  for (const node of nodes.slice(1)) node.program = buildBaseline();
  await cluster.start();
  await cluster.settled();
  const clients = await Promise.all(nodes.map(({ addresses }) => Client.open(addresses.clients[0])));
  const lua = async (node: number, code: string) => (await clients[node].request(code))[0];
  const entriesOf = (map: string) => lua(0, `local map = mix.map.get("${map}") return map and map.entries`);
  await until(async () => (await entriesOf('deadlines')) && (await entriesOf('runs')), 'the maps are available');

  // The times are spread over two polls, so that the nodes of both releases claim some of them.
  const expected: string[] = [];
  for (let i = 0; i < 60; i++) {
    const data = i % 4 === 0 ? 'retried' : 'once';
    await lua(i % 3, `assert(deadlines.set("d${i}", ${i / 30}, "${data}"))`);
    expected.push(`d${i} ${data}`);
  }
  await lua(0, 'assert(deadlines.set("new", 1000, "é"))');
  await lua(1, 'assert(deadlines.set("old", 1000, "é"))');
  for (const name of ['new', 'old']) {
    const code = `return deadlines.get("${name}")`;
    for (const older of [1, 2]) t.strictSame(await lua(0, code), await lua(older, code));
    t.match(await lua(0, code), { attempts: 0, data: 'é' });
  }
  await until(async () => (await entriesOf('deadlines'))?.length === 2, 'the due deadlines have finished');
  t.strictSame((await entriesOf('runs')).map(({ data }) => data).sort(), expected.sort());

  // After a rollback, the baseline runs what the current one has stored.
  await lua(0, 'assert(deadlines.set("rollback", 2, "retried"))');
  await nodes[0].end('SIGTERM');
  await until(() => lua(2, 'local deadline, err = deadlines.get("rollback") return not deadline and not err'));
  t.equal((await lua(2, 'return mix.map.get("runs").entries')).at(-1).data, 'rollback retried');
});
