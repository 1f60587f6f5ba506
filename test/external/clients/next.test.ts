/** Runs the TypeScript client in a production build of Next.js 14, which caches the responses of `fetch` by default. */
import { spawn } from 'node:child_process';
import { cpSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { Lumesh } from 'lumesh-client';
import t from 'tap';
import { Running, status } from '../../cli/running.js';
import { startNode } from '../../node/cluster.js';
import { missing } from '../../support/missing.js';
import { claimPort } from '../../support/ports.js';
import { until } from '../../support/until.js';

const MODULES = resolve('node_modules/.cache/runtimes/node_modules');
const NEXT = join(MODULES, 'next/dist/bin/next');

/** These settings only shorten the build. */
const CONFIG = `module.exports = {
  outputFileTracing: false,
  experimental: { cpus: 1 },
  webpack: (config) => ({ ...config, cache: false, optimization: { ...config.optimization, minimize: false } }),
};`;

function projectFor(url: string) {
  const client = `import { Lumesh } from '../../client/index.js';
    const lumesh = new Lumesh({ url: ['${url}', '${url}'], timeoutSeconds: 3600 });`;
  const page = `${client}
    export default async () => <p>{(await lumesh.history('news')).messages.map(({ data }) => data).join()}</p>;`;
  const route = `${client}
    export const GET = async () => new Response(await lumesh.purgeHistory('news'));`;
  const layout = 'export default ({ children }) => <html><body>{children}</body></html>;';
  const app = { 'layout.js': layout, news: { 'page.js': page }, purge: { 'route.js': route } };
  return { 'package.json': '{}', 'next.config.js': CONFIG, app };
}

t.test('lumesh-client: Next.js caches no call', { skip: missing('test', '-f', NEXT) }, async (t) => {
  const node = await startNode('node-1', { history: [{ channels: ['news'], size: 10 }] });
  t.teardown(() => node.close());
  const url = `http://${node.addresses.api}`;
  const cwd = t.testdir(projectFor(url));
  symlinkSync(MODULES, join(cwd, 'node_modules'));
  cpSync('clients/typescript/dist', join(cwd, 'client'), { recursive: true });
  const env = { PATH: process.env.PATH, NEXT_TELEMETRY_DISABLED: '1', NEXT_IGNORE_INCORRECT_LOCKFILE: '1' };
  const next = (...args: string[]) => new Running(spawn(process.execPath, [NEXT, ...args], { cwd, env }), false);
  const lumesh = new Lumesh({ url });
  await lumesh.publish('news', 'earlier');
  const build = next('build', '--no-lint');
  if (!t.equal(await build.ended, 0, 'the build succeeds', { output: build.output })) return;
  t.match((await lumesh.history('news')).messages, [{ data: 'earlier' }], 'the build makes no call');
  await lumesh.purgeHistory('news');
  const port = await claimPort();
  const server = next('start', '--hostname', '127.0.0.1', '--port', String(port));
  t.teardown(() => void server.child.kill('SIGKILL'));
  const address = `127.0.0.1:${port}`;
  await until(async () => (await status(address, '/news')) === 200, 'Next.js listens');

  for (const text of ['first', 'second']) {
    await lumesh.publish('news', text);
    t.equal(/<p>(.*?)<\/p>/.exec(await (await fetch(`http://${address}/news`)).text())?.[1], text);
    t.equal(await status(address, '/purge'), 200);
    t.strictSame((await lumesh.history('news')).messages, []);
  }
});
