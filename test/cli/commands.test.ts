/** Runs each main command once as a process. test/slow/cli covers their options and failures. */
import { spawn } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { Lumesh } from 'lumesh-client';
import t from 'tap';
import { temporaryDirectory } from '../support/directories.js';
import { claimPorts } from '../support/ports.js';
import { MAIN, NODE } from '../support/program.js';
import { until } from '../support/until.js';
import { lumesh } from '../testing/run-command.js';
import { ALONE, Running, run } from './running.js';

t.test('lumesh demo: starts nodes that form a cluster, and stops them', async (t) => {
  const [peers] = await claimPorts(11);
  const names = ['API', 'API_GRPC', 'API_REDIS', 'SERVERS_0', 'SERVERS_1'];
  const env = { LUMESH_CLUSTER_PORT: peers, ...Object.fromEntries(names.map((name) => [`LUMESH_${name}_PORT`, '0'])) };
  const demo = new Running(spawn(NODE, [MAIN, 'demo', '--nodes', '2'], { env }), false);
  t.teardown(() => demo.child.kill('SIGKILL'));
  await until(() => demo.output.includes('Ctrl-C') || demo.isOver);
  const client = new Lumesh({ url: demo.output.match(/(?<=API )http\S+/g) });
  t.equal((await client.call('nodes.list', {})).nodes.length, 2);
  demo.signal('SIGINT');
  t.equal(await demo.ended, 0);
});

t.test('lumesh test: runs a Lua test against a node', async (t) => {
  const folder = t.testdir({
    'lumesh.yaml': 'servers: [{ port: 6790 }]',
    test: {
      'news_test.lua': `require("lumesh.test")("delivers", function(t)
        local client = assert(t:sse { channels = { "news" } })
        t:publish("news", "Hello")
        client:expect "Hello"
      end)`,
    },
  });
  t.match(lumesh(folder, 'test', '--timeout', '60'), { status: 0, stdout: '# 1 passed, 0 failed' });
});

t.test('lumesh sim: runs a seed', async (t) => {
  t.match(lumesh('.', 'sim', '--durable', '--nodes', '3', '--seed', '2'), {
    status: 0,
    stdout: 'no invariant was violated',
  });
});

const skip = process.platform !== 'linux' && '--workers needs Linux';

t.test('lumesh start --workers, and storage backup of one of the workers', { skip }, async (t) => {
  const [root, [port]] = [temporaryDirectory(t), await claimPorts(1)];
  const settings = [
    ...ALONE,
    'cluster.profile=wan',
    `api.port=${port}`,
    `storage={directory: ${join(root, 'data')}, bootstrap: 1, minFreeBytes: 16MiB}`,
    'history=[{channels: [orders], durable: true, size: 100, ttlSeconds: 300}]',
  ];
  const machine = run(t, settings, { args: ['--workers', '2'], group: true });
  await machine.line(({ msg }) => msg.includes('worker processes share'));
  const client = new Lumesh({ url: `http://127.0.0.1:${port}` });
  await until(async () => {
    const { nodes } = await client.call('storage.status', {});
    return nodes.length === 2 && nodes.every(({ state }) => state === 'settled');
  });
  await client.publish('orders', 'first');
  const [{ node }] = (await client.call('nodes.list', {})).nodes;
  const backup = lumesh('.', 'storage', 'backup', join(root, 'backup'), '--node', node, '--api', `127.0.0.1:${port}`);
  t.equal(backup.status, 0, backup.stderr);
  t.ok(readdirSync(join(root, 'backup')).includes('db'));
});
