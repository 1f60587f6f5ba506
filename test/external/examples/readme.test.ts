/** Runs the README's quick start in a fresh copy of the repository, then kills and restarts a node of the demo. */
import { type ChildProcess, execSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t, { type Test } from 'tap';
import { childrenOf, Running, status } from '../../cli/running.js';
import { Client } from '../../node/cluster.js';
import { missing } from '../../support/missing.js';
import { claimPorts } from '../../support/ports.js';
import { until } from '../../support/until.js';
import { browserPath, startBrowser } from '../console/browser.js';

const ROOT = fileURLToPath(new URL('../../../', import.meta.url));
/** Entries that a fresh clone does not contain. */
const GENERATED = ['.git', '.tap', 'build', 'dist', 'node_modules', 'site'];
/** The range of ports that the three nodes use. */
const [FIRST, LAST] = [6786, 6811];

const free = await claimPorts(LAST - FIRST + 1);
const portOf = (named: number): string => String((free[0] as number) + named - FIRST);
const read = (path: string): string =>
  readFileSync(join(ROOT, path), 'utf8').replace(/\b6[78]\d\d\b/g, (port) => portOf(Number(port)));
const blocksOf = (page: string): string[] => [...page.matchAll(/^```\w*\n(.*?)\n```$/gms)].map(([, text]) => text);
const [startBlock, subscribeBlock, publishBlock] = blocksOf(read('README.md'));
const [backendBlock, pageBlock] = blocksOf(read('docs/installation.md').split('## A first backend and page')[1]);

/** Splits a block that starts with `$ ` into its command and the documented output. */
function parseSession(block: string): { command: string; output: string } {
  const [command, ...output] = block.slice('$ '.length).split('\n');
  return { command, output: output.join('\n') };
}

/** The SSE retry delay is random. */
const withoutRetry = (text: string): string => text.replace(/retry: \d+/, 'retry');

/** Returns a copy of the repository in the state of a clone after `npm ci`. */
function freshCopy(t: Test): string {
  const copy = t.testdir();
  for (const name of readdirSync(ROOT))
    if (!GENERATED.includes(name)) cpSync(join(ROOT, name), join(copy, name), { recursive: true });
  symlinkSync(join(ROOT, 'node_modules'), join(copy, 'node_modules'));
  return copy;
}

/** Runs a shell command in a separate process group, as a terminal does. */
function runCommand(t: Test, folder: string, command: string): Running {
  const env = {
    PATH: process.env.PATH,
    HOME: process.env.HOME,
    // npx caches links by path, so a shared cache could point to the copy of an earlier run.
    npm_config_cache: join(folder, '.npm'),
    npm_config_update_notifier: 'false',
    LUMESH_API_REDISPORT: portOf(6786),
    LUMESH_API_GRPCPORT: portOf(6787),
    LUMESH_CLUSTER_PORT: portOf(6788),
    LUMESH_API_PORT: portOf(6789),
    LUMESH_SERVERS_0_PORT: portOf(6790),
    LUMESH_SERVERS_1_PORT: portOf(6791),
  };
  const running = new Running(spawn('sh', ['-c', `exec ${command}`], { cwd: folder, env, detached: true }), true);
  t.teardown(async () => {
    if (!running.isOver) running.signal('SIGKILL');
    await running.ended;
  });
  return running;
}

/** Returns the process IDs of the nodes, skipping npm and its shell, which have one child each. */
function nodesOf({ child }: Running): number[] {
  let found = childrenOf(child);
  while (found.length === 1) found = childrenOf({ pid: found[0] } as ChildProcess);
  return found;
}

/**
 * Opens each page in a tab. Returns a function that publishes a message until all tabs, or those listed in `only`,
 * show it. Returns null if Chromium is not installed.
 */
async function openPages(t: Test, urls: string[]): Promise<((data: string, only?: number[]) => Promise<void>) | null> {
  if (browserPath === null) {
    t.pass('the pages of the README and the demo receive messages', { skip: 'Chromium is not installed' });
    return null;
  }
  const browser = await startBrowser();
  t.teardown(() => browser.close());
  const tabs = await Promise.all(
    urls.map(async (url) => {
      const tab = await browser.newPage();
      await tab.goto(url);
      return tab;
    }),
  );
  return async (data, only = [...tabs.keys()]) => {
    await until(async () => {
      const body = JSON.stringify({ channel: 'user:1001', data });
      const headers = { 'content-type': 'application/json' };
      await (await fetch(`http://127.0.0.1:${portOf(6809)}/v2/publish`, { method: 'POST', headers, body })).text();
      return (await Promise.all(only.map((index) => tabs[index].content()))).every((content) => content.includes(data));
    });
  };
}

t.test('README: the quick start works in a fresh clone', { skip: missing('curl', '--version') }, async (t) => {
  const folder = freshCopy(t);
  const unbuilt = runCommand(t, folder, 'npx lumesh members');
  t.equal(await unbuilt.ended, 2);
  t.match(unbuilt.output, 'npm run build', 'the command asks for a build first');

  const demo = runCommand(t, folder, startBlock.replace('npm ci && ', ''));
  await until(() => demo.output.includes('Ctrl-C') || demo.isOver);

  const [subscribe, publish] = [subscribeBlock, publishBlock].map(parseSession);
  const runPublish = (): string => execSync(publish.command, { encoding: 'utf8', stdio: 'pipe' }).trim();
  const subscriber = runCommand(t, folder, `${subscribe.command} --silent`);
  await until(() => subscriber.output.endsWith('\n\n') || subscriber.isOver);
  t.equal(runPublish(), publish.output);
  await until(() => subscriber.output.length > subscribe.output.length || subscriber.isOver);
  t.equal(withoutRetry(subscriber.output.trim()), withoutRetry(subscribe.output));

  writeFileSync(join(folder, 'publish.mjs'), backendBlock);
  const backend = runCommand(t, folder, 'node publish.mjs');
  await backend.ended;
  t.equal(backend.output, 'Delivered to 1 subscriber(s)\n');

  const clients = await Promise.all([6800, 6810].map((port) => Client.open(`127.0.0.1:${portOf(port)}`)));
  for (const client of clients)
    t.match(await client.request({ op: 'subscribe', channel: 'user:1001' }), { success: true });
  t.match(JSON.parse(runPublish()), { delivered: 3, failed: 0 });
  for (const client of clients) t.equal(await client.text(), 'Hello');

  const site = createServer((_, response) => response.setHeader('content-type', 'text/html').end(pageBlock));
  await once(site.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => site.close());
  const pages = [`http://127.0.0.1:${site.address().port}`, /http\S+messages\.html/.exec(demo.output)![0]];
  const expectDeliveryToPages = await openPages(t, pages);
  await expectDeliveryToPages?.('before the crash');
  process.kill(nodesOf(demo)[0], 'SIGKILL');
  await until(() => demo.output.includes('SIGKILL'));
  await expectDeliveryToPages?.('after the crash', [1]);
  demo.child.stdin?.write('1\n');
  await until(async () => (await status(`127.0.0.1:${portOf(6789)}`, '/readyz')) === 200);
  await expectDeliveryToPages?.('after the restart');

  const nodes = nodesOf(demo);
  t.equal(nodes.length, 3, 'the demo restarts the killed node');
  demo.signal('SIGINT');
  for (const client of clients) t.equal((await client.closed).code, 1012);
  await demo.ended;
  t.notMatch(demo.output, /lumesh: /, 'the demo reports no error');
  for (const pid of nodes) t.throws(() => process.kill(pid, 0), { code: 'ESRCH' }, 'the node has exited');
});
