/** Follows a new user's first steps with the released program. This file must also pass on macOS and Windows. */
import { exec, fork } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { promisify } from 'node:util';
import { Lumesh } from 'lumesh-client';
import t, { type Test } from 'tap';
import { stopGracefully } from '../../../src/runtime/platform.js';
import { Running, status } from '../../cli/running.js';
import { temporaryDirectory } from '../../support/directories.js';
import { claimPorts } from '../../support/ports.js';
import { RELEASED_MAIN } from '../../support/program.js';
import { until } from '../../support/until.js';

const LUMESH = `node "${RELEASED_MAIN}"`;
const FREE_PORTS = Object.fromEntries(
  ['CLUSTER', 'API', 'API_GRPC', 'API_REDIS', 'SERVERS_0'].map((name) => [`LUMESH_${name}_PORT`, '0']),
);

async function shell(cwd: string, command: string, env = {}): Promise<string> {
  return (await promisify(exec)(command, { cwd, env: { ...process.env, ...env } })).stdout;
}

/** Starts a Node.js program, and waits until it has printed `ready`. */
async function start(t: Test, cwd: string, [file, ...args]: string[], env: object, ready: string): Promise<Running> {
  const running = new Running(fork(file, args, { cwd, env: { ...process.env, ...env }, silent: true }), false);
  t.teardown(() => kill(running));
  await until(() => running.output.includes(ready) || running.isOver);
  if (running.isOver) throw new Error(running.output);
  return running;
}

function kill(running: Running): Promise<void> {
  running.child.kill('SIGKILL');
  return until(() => running.isOver);
}

t.test('Quick start: the command that the demo prints reaches a subscriber on another node', async (t) => {
  const [peers] = await claimPorts(21);
  const env = { ...FREE_PORTS, LUMESH_SERVERS_1_PORT: '0', LUMESH_CLUSTER_PORT: peers };
  const demo = await start(t, '.', [RELEASED_MAIN, 'demo'], env, 'Ctrl-C');
  const events = await fetch(`http://${/(?<=connect ws:..)\S+/.exec(demo.output)}/sse?channel=user:1001`);
  await shell('.', `${LUMESH} ${/(?<=npx lumesh )publish.*/.exec(demo.output)}`);
  let received = '';
  for await (const chunk of events.body!.pipeThrough(new TextDecoderStream())) {
    received += chunk;
    if (received.includes('Hello')) break;
  }
  t.match(received, 'data: Hello');
  await kill(demo);
  for (const api of demo.output.match(/(?<=API http:..)\S+/g)!)
    await until(async () => (await status(api, '/readyz')) === 0, 'the nodes stop with the demo');
});

t.test('Quick start: the orders template, in a path with a space and non-ASCII letters', async (t) => {
  const app = join(temporaryDirectory(t), 'Zoë 商店');
  await shell('.', `${LUMESH} init "${app}" --template orders`);
  t.match(await shell(app, 'npx --offline --no -- lumesh test --timeout 60'), /# [1-9]\d* passed/);

  await t.test('keeps an order through a crash and a graceful restart', async (t) => {
    const [port] = await claimPorts(1);
    const url = `http://127.0.0.1:${port}`;
    const startNode = () =>
      start(t, app, [RELEASED_MAIN, 'start'], { ...FREE_PORTS, LUMESH_API_PORT: port }, '"ready"');
    const first = await startNode();
    const backend = await start(t, app, [join(app, 'backend.mjs')], { PORT: '0', API_URLS: url }, '\n');
    const request = { method: 'POST', headers: { cookie: `guest=${'a'.repeat(36)}`, connection: 'close' } };
    const post = async (path: string) =>
      (await fetch(`http://127.0.0.1:${/(?<=localhost:)\d+/.exec(backend.output)}${path}`, request)).json();
    const { id } = await post('/place?id=1&item=Teapot');
    await t.rejects(shell(app, `${LUMESH} storage verify`), /in use by a running node/);
    await kill(first);

    const second = await startNode();
    t.match(await post(`/ship?id=${id}`), { item: 'Teapot', status: 'shipped' });
    stopGracefully(second.child);
    await until(() => second.isOver);
    t.equal(second.child.exitCode, 0);
    t.match(await shell(app, `${LUMESH} storage verify --json`), /"messages": ?1,/);

    await startNode();
    const password = readFileSync(join(app, 'secrets/backend'), 'utf8').trim();
    const { user } = await post('/session');
    const { messages } = await new Lumesh({ url, user: 'backend', password }).history(`inbox:${user}`);
    t.match(JSON.stringify(messages), 'Shipped: Teapot');
  });

  await t.test('lumesh-client/testing finds the command, and its node deletes its data', async (t) => {
    const program = `import { startNode } from '${new URL('../../../clients/typescript/dist/testing.js', import.meta.url)}';
      const node = await startNode({ settings: { 'clients.publish': ['a&b%PATH%'] } });
      console.log((await fetch(node.url + '/healthz')).status);
      await node.stop();`;
    writeFileSync(join(app, 'check.mjs'), program);
    const scratch = temporaryDirectory(t);
    const PATH = [join(app, 'node_modules/.bin'), process.env.PATH].join(delimiter);
    t.match(await shell(app, 'node check.mjs', { PATH, TMPDIR: scratch, TEMP: scratch }), '200');
    t.strictSame(readdirSync(scratch), []);
  });
});
