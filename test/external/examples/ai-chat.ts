/** Starts the AI chat example with its own configuration and packages, on three nodes, and opens it in a browser. */
import { spawn } from 'node:child_process';
import { cpSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import { Running, status } from '../../cli/running.js';
import { temporaryDirectory } from '../../support/directories.js';
import { claimPorts } from '../../support/ports.js';
import { LONG_TIMEOUTS, MAIN, NODE } from '../../support/program.js';
import { until } from '../../support/until.js';
import { lacksPackages, packagesOf } from '../adapters/durable-streams/packages.js';
import { browserPath, startBrowser } from '../console/browser.js';

export const skip = browserPath === null ? 'Chromium is not installed' : lacksPackages('ai-chat');
export const ANSWER = `Counting: ${Array.from({ length: 200 }, (_, i) => i + 1).join(' ')}`;

export async function startExample(t: Test) {
  const cwd = temporaryDirectory(t);
  const filter = (path: string): boolean => !/\/ai-chat\/(node_modules|data)$/.test(path);
  cpSync(new URL('../../../examples/ai-chat', import.meta.url), cwd, { recursive: true, filter });
  symlinkSync(`${packagesOf('ai-chat')}node_modules`, join(cwd, 'node_modules'));
  const ports = await claimPorts(9);
  const [streams, apis, peers] = [0, 3, 6].map((start) => ports.slice(start, start + 3));
  const run = (args: string[], env: NodeJS.ProcessEnv) => new Running(spawn(NODE, args, { cwd, env }), false);
  const nodes = streams.map((port, i) =>
    run([MAIN, 'start', 'lumesh.yaml'], {
      ...LONG_TIMEOUTS,
      LUMESH_NODE_ID: `node-${i}`,
      LUMESH_SERVERS_0_PORT: String(port),
      LUMESH_API_PORT: String(apis[i]),
      LUMESH_API_GRPCPORT: '0',
      LUMESH_API_REDISPORT: '0',
      LUMESH_CLUSTER_PORT: String(peers[i]),
      LUMESH_CLUSTER_SEEDS: peers.map((peer) => `127.0.0.1:${peer}`).join(),
      LUMESH_STORAGE_DIRECTORY: `data-${i}`,
      LUMESH_STORAGE_BOOTSTRAP: '3',
    }),
  );
  const STREAMS_URL = streams.map((port) => `http://127.0.0.1:${port}/v1/stream`).join();
  const backends: Running[] = [];
  const startBackend = async (env: NodeJS.ProcessEnv = {}) => {
    const [port] = await claimPorts(1);
    const backend = run(['backend.mjs'], { PORT: String(port), STREAMS_URL, TOKEN_SECONDS: '4', ...env });
    backends.push(backend);
    await until(() => backend.output.includes('Open'), 'the backend listens');
    return { backend, url: `http://127.0.0.1:${port}` };
  };
  const browser = await startBrowser();
  t.teardown(async () => {
    if (!t.passing()) {
      for (const page of browser.contexts().flatMap((context) => context.pages()))
        t.comment(await page.locator('main').innerText());
      for (const { output } of backends) t.comment(output);
    }
    await browser.close();
    for (const running of [...backends, ...nodes]) if (!running.isOver) running.signal('SIGKILL');
    await Promise.all([...backends, ...nodes].map(({ ended }) => ended));
  });
  const { backend, url } = await startBackend();
  for (const api of apis) await until(async () => (await status(`127.0.0.1:${api}`, '/readyz')) === 200);
  const openTab = async () => {
    const page = await browser.newPage();
    page.setDefaultTimeout(120_000);
    page.on('pageerror', (error) => t.fail(`the page threw ${error.message}`));
    // The page must repeat its first request if that fails.
    await page.route(/\/api\/messages/, (route) => route.abort(), { times: 1 });
    await page.goto(url);
    return page;
  };
  const nodeAt = (port: string) => nodes[streams.indexOf(Number(port))];
  return { cwd, backend, url, streamsUrl: STREAMS_URL.split(',')[0], startBackend, openTab, nodeAt };
}
