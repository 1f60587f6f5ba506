/** Uses the AI chat example in a browser, with its own configuration and packages. */
import { spawn } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { lacksPackages, packagesOf } from '../adapters/durable-streams/packages.js';
import { Running, status } from '../cli/running.js';
import { browserPath, startBrowser } from '../console/browser.js';
import { claimPorts } from '../ports.js';
import { MAIN, NODE } from '../program.js';
import { until } from '../until.js';

const skip = browserPath === null ? 'Chromium is not installed' : lacksPackages('ai-chat');

t.test('AI chat example: an answer continues after a reload, and is complete', { skip }, async (t) => {
  const cwd = mkdtempSync(join(tmpdir(), 'lumesh-ai-chat-'));
  const filter = (path: string): boolean => !/\/ai-chat\/(node_modules|data)$/.test(path);
  cpSync(new URL('../../examples/ai-chat', import.meta.url), cwd, { recursive: true, filter });
  symlinkSync(`${packagesOf('ai-chat')}node_modules`, join(cwd, 'node_modules'));
  const [web, streams, api] = await claimPorts(3);
  const env = {
    PORT: String(web),
    STREAMS_URL: `http://127.0.0.1:${streams}/v1/stream`,
    LUMESH_SERVERS_0_PORT: String(streams),
    LUMESH_API_PORT: String(api),
    LUMESH_API_GRPCPORT: '0',
    LUMESH_API_REDISPORT: '0',
    LUMESH_CLUSTER_PORT: '0',
  };
  const processes = [[MAIN, 'start', 'lumesh.yaml'], ['backend.mjs']].map(
    (args) => new Running(spawn(NODE, args, { cwd, env }), false),
  );
  const browser = await startBrowser();
  t.teardown(async () => {
    await browser.close();
    for (const running of processes) if (!running.isOver) running.signal('SIGKILL');
    await Promise.all(processes.map(({ ended }) => ended));
    rmSync(cwd, { recursive: true, force: true });
  });
  await until(
    async () => processes[1].output.includes('Open') && (await status(`127.0.0.1:${api}`, '/readyz')) === 200,
  );

  const page = await browser.newPage();
  page.on('pageerror', (error) => t.fail(`the page threw ${error.message}`));
  await page.goto(`http://127.0.0.1:${web}/`);
  await page.getByLabel('Question').fill('Count, please');
  await page.getByRole('button').click();
  await page.waitForSelector('.assistant:has-text(" 10")');
  const resumed = page.waitForResponse((response) => response.url().startsWith(env.STREAMS_URL));
  await page.reload();
  const { pathname } = new URL((await resumed).url());
  t.equal(await status(`127.0.0.1:${streams}`, pathname), 401, 'the stream needs a token');

  const expected = ['Count, please', `Counting: ${Array.from({ length: 200 }, (_, i) => i + 1).join(' ')}`];
  for (const moment of ['during', 'after']) {
    await page.waitForSelector('.assistant:has-text(" 200")');
    await page.waitForSelector('[role=status]:text-is("ready")');
    t.strictSame(await page.getByRole('listitem').allTextContents(), expected, `reload ${moment} the answer`);
    await page.reload();
  }
});
