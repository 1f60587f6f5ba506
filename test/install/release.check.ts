/** Uses the files that scripts/release.mjs has built in release/. That script runs these tests. */
import { spawn } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { Running, status } from '../cli/running.js';
import { Client } from '../node/cluster.js';
import { temporaryDirectory } from '../support/directories.js';
import { claimPorts } from '../support/ports.js';
import { until } from '../support/until.js';
import { env, root, run } from './commands.js';

const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
const built = (name: string): string => join(root, 'release', name);
const { IMAGE_REPOSITORY = 'lumesh', GITHUB_REPOSITORY } = process.env;
const image = `${IMAGE_REPOSITORY}:${version}`;

const project = temporaryDirectory(t);
writeFileSync(join(project, 'package.json'), '{}');
await run(project, 'npm', 'install', built(`lumesh-${version}.tgz`), built(`lumesh-client-${version}.tgz`));
const wheel = readdirSync(built('.')).find((name) => name.endsWith('.whl'))!;
await run(project, 'python3', '-m', 'pip', 'install', '--no-compile', '--target', '.', built(wheel));

/** Connects one of a user's devices to each listener, and publishes to them with both backend clients. */
async function reachesEveryDevice(t: Test, api: string, listeners: string[]): Promise<void> {
  const devices = await Promise.all(listeners.map((address) => Client.open(address)));
  for (const device of devices) {
    t.teardown(() => device.socket.terminate());
    t.match(await device.request({ op: 'subscribe', channel: 'user:1001' }), { success: true });
  }
  const javascript = `const { Lumesh } = require('lumesh-client');
new Lumesh({ url: 'http://${api}' }).publish('user:1001', 'from Node.js').then(({ delivered }) => console.log('%s', delivered));`;
  const python = `from lumesh_client import Lumesh
print(Lumesh("http://${api}").publish("user:1001", "from Python").delivered)`;
  t.equal(await run(project, 'node', '-e', javascript), String(devices.length));
  t.equal(await run(project, 'python3', '-c', python), String(devices.length));
  for (const device of devices)
    t.strictSame([await device.text(), await device.text()], ['from Node.js', 'from Python']);
}

t.test('Release: three nodes of the package deliver to a device on each node', async (t) => {
  const command = join(project, 'node_modules/.bin/lumesh');
  t.equal(await run(project, command, '--version'), version);
  const [port] = await claimPorts(21);
  const settings = { cluster: { port }, api: { port: 0, grpcPort: 0, redisPort: 0 }, servers: [{ port: 0 }] };
  writeFileSync(join(project, 'lumesh.yaml'), JSON.stringify(settings));
  const demo = new Running(spawn(command, ['demo'], { cwd: project, env }), false);
  t.teardown(() => demo.child.kill() && demo.ended);
  await until(() => demo.output.includes('Ctrl-C') || demo.isOver);
  t.match(demo.output, '3 nodes are ready');
  const [api] = /(?<=API http:..)\S+/.exec(demo.output)!;
  await reachesEveryDevice(t, api, demo.output.match(/(?<=clients ws:..)\S+/g)!);
});

t.test('Release: the saved image delivers messages', async (t) => {
  const docker = (...args: string[]) => run(project, 'docker', ...args);
  t.match(await docker('load', '--input', built(`lumesh-image-${version}.tar`)), image);
  const ports = ['--publish', '127.0.0.1::6789', '--publish', '127.0.0.1::6790'];
  const settings = ['--set', 'api.bind=0.0.0.0', '--set', 'api.insecure=true', '--set', 'clients.insecure=true'];
  const id = await docker('run', '--detach', ...ports, image, 'start', ...settings);
  t.teardown(() => docker('rm', '--force', id));
  t.equal(await docker('exec', id, 'lumesh', '--version'), version);
  const api = await docker('port', id, '6789');
  await until(async () => (await status(api, '/readyz')) === 200);
  await reachesEveryDevice(t, api, [await docker('port', id, '6790')]);
});

t.test('Release: the chart deploys that image', async (t) => {
  const secrets =
    'secrets.cluster=a,secrets.api=b,secrets.clientToken=c,secrets.metrics=d,config.clients.subscribe={news}';
  const manifest = await run(project, 'helm', 'template', built(`lumesh-chart-${version}.tgz`), '--set', secrets);
  t.strictSame([...new Set(manifest.match(/(?<= image: ).*/g))], [image]);
});

t.test('Release: the npm packages name the repository that publishes them', async (t) => {
  for (const name of ['lumesh', 'lumesh-client']) {
    const { repository } = JSON.parse(readFileSync(join(project, 'node_modules', name, 'package.json'), 'utf8'));
    t.equal(repository?.url, GITHUB_REPOSITORY && `git+https://github.com/${GITHUB_REPOSITORY}.git`, name);
  }
});
