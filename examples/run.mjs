/**
 * Runs an example: its backend, one lumesh node, and a demo that acts as the clients.
 *
 *   npm run example message-center
 *
 * The node and the backend keep running until Ctrl-C. `--once` exits after the demo, and `--free` uses free ports
 * instead of the default ones.
 */
import { fork } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const here = dirname(fileURLToPath(import.meta.url));
const main = join(here, '..', 'dist', 'main.js');

/** Forks a program and waits until it sends `{ kind: 'ready', … }` over its IPC channel. */
async function started(children, name, file, args, env) {
  const child = fork(file, args, { env: { ...process.env, ...env }, stdio: ['ignore', 'inherit', 'inherit', 'ipc'] });
  children.push(child);
  return new Promise((resolve, reject) => {
    child.once('exit', (code, signal) => reject(new Error(`${name} exited before it was ready (${code ?? signal})`)));
    child.on('message', (report) => {
      if (report.kind === 'ready') resolve(report);
    });
  });
}

/** Starts the backend and the node. Returns their addresses and a `stop` function that terminates both. */
export async function startExample(name, { free = false } = {}) {
  const folder = join(here, name);
  const config = readFileSync(join(folder, 'lumesh.yaml'), 'utf8');
  // Each run starts with an empty data directory.
  const data = /^storage:/m.test(config) ? mkdtempSync(join(tmpdir(), 'lumesh-example-')) : null;
  const children = [];
  const stop = async () => {
    const ends = children
      .filter((child) => child.exitCode === null && child.signalCode === null)
      .map((child) => new Promise((resolve) => child.once('exit', resolve)));
    for (const child of children) child.kill('SIGTERM');
    await Promise.all(ends);
    if (data !== null) rmSync(data, { recursive: true, force: true });
  };
  try {
    const backend = await started(children, 'the backend', join(folder, 'backend.mjs'), [], free ? { PORT: '0' } : {});
    const ports = [
      'cluster.port=0',
      'api.port=0',
      'api.grpcPort=0',
      'api.redisPort=0',
      'servers.0.port=0',
      'drainSeconds=0',
    ];
    const set = [
      ...(config.includes('options:') ? [`servers.0.options.0.value=http://127.0.0.1:${backend.port}`] : []),
      ...(data === null ? [] : [`storage.directory=${data}`]),
      // A low limit avoids a startup warning on machines that allow few open files.
      'servers.0.maxConnections=500',
      ...(free ? ports : []),
    ];
    const args = ['start', '--config', join(folder, 'lumesh.yaml'), ...set.flatMap((flag) => ['--set', flag])];
    const node = await started(children, 'lumesh', main, args, { LUMESH_LOGGING_LEVEL: 'warn' });
    const lumesh = `http://${node.addresses.api}`;
    const clients = node.addresses.clients[0].replace(/^.*:/, '127.0.0.1:');
    children[0].send({ kind: 'lumesh', url: lumesh, clients });
    return { backend: `http://127.0.0.1:${backend.port}`, lumesh, clients, stop };
  } catch (error) {
    await stop();
    throw error;
  }
}

async function run([name, ...flags]) {
  const names = readdirSync(here).filter((entry) => existsSync(join(here, entry, 'demo.mjs')));
  if (!names.includes(name)) {
    console.error(`usage: npm run example NAME\nNAME is one of ${names.join(', ')}; see examples/README.md`);
    return 2;
  }
  if (!existsSync(main)) {
    console.error('lumesh is not built; run npm run build');
    return 2;
  }
  const example = await startExample(name, { free: flags.includes('--free') });
  const ended = new Promise((resolve) => process.once('SIGINT', resolve).once('SIGTERM', resolve));
  try {
    console.log(`clients: ${example.clients}, backend: ${example.backend}, lumesh API: ${example.lumesh}\n`);
    const { demo } = await import(`./${name}/demo.mjs`);
    await demo(example, (line) => console.log(line));
    if (!flags.includes('--once')) {
      console.log(
        '\nThe node and the backend are still running. Try the commands in the README, or press Ctrl-C to stop.',
      );
      await ended;
    }
  } finally {
    await example.stop();
  }
  return 0;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) process.exitCode = await run(process.argv.slice(2));
