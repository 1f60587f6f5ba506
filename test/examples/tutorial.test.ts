/** Creates the files of docs/tutorial.md, runs its commands, and uses its first two applications in a browser. */
import { type ChildProcess, execSync, spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Browser, Page } from 'playwright-core';
import t, { type Test } from 'tap';
import { childrenOf, Running, status } from '../cli/running.js';
import { browserPath, startBrowser } from '../console/browser.js';
import { missing } from '../missing.js';
import { Client } from '../node/cluster.js';
import { claimPorts } from '../ports.js';
import { MAIN, NODE } from '../program.js';
import { until } from '../until.js';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));

// The demo uses ports 6786 to 6811, and the backends use 3001 to 3003.
const freePorts = await claimPorts(29);
const portOf = (documented: number): number =>
  freePorts[documented < 6786 ? documented - 3001 + 26 : documented - 6786];
const tutorial = readFileSync(join(ROOT, 'docs/tutorial.md'), 'utf8').replace(/\b(300[123]|6[78]\d\d)\b/g, (port) =>
  String(portOf(Number(port))),
);
const blocksOf = (language: string): string[] =>
  [...tutorial.matchAll(new RegExp(`^\`\`\`${language}\\n(.*?)\\n\`\`\`$`, 'gms'))].map(([, text]) => text);

const directory = mkdtempSync(join(tmpdir(), 'lumesh-tutorial-'));
symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'));
for (const [, name, text] of tutorial.matchAll(/`([\w.]+)`:\n\n```(?:yaml|js|html)\n(.*?)^```$/gms))
  writeFileSync(join(directory, name), text);

const env = {
  PATH: process.env.PATH,
  LUMESH_API_REDISPORT: String(portOf(6786)),
  LUMESH_API_GRPCPORT: String(portOf(6787)),
  LUMESH_CLUSTER_PORT: String(portOf(6788)),
  LUMESH_API_PORT: String(portOf(6789)),
};

/** Starts a command of the tutorial, which begins with `node` or `npx lumesh`, and stops it when the test ends. */
function start(t: Test, command: string): Running {
  const [program, ...words] = command.split(' ');
  const args = program === 'npx' ? [MAIN, ...words.slice(1)] : words;
  const running = new Running(spawn(NODE, args, { cwd: directory, env }), false);
  t.teardown(async () => {
    if (!running.isOver) running.signal('SIGINT');
    await running.ended;
  });
  return running;
}

async function startBackend(t: Test, command: string, port: number): Promise<void> {
  const backend = start(t, command);
  await until(async () => backend.isOver || (await status(`127.0.0.1:${portOf(port)}`, '/')) === 200);
  t.equal(backend.output, '', `${command} starts without errors`);
}

async function openTab(t: Test, browser: Browser, port: number, user: string): Promise<Page> {
  const tab = await browser.newPage();
  t.teardown(() => tab.close());
  tab.on('pageerror', (error) => t.fail(`the page threw ${error.message}`));
  await tab.goto(`http://127.0.0.1:${portOf(port)}/?user=${user}`);
  return tab;
}

const waitForText = (tab: Page, selector: string, text: string): Promise<unknown> =>
  tab.waitForSelector(`${selector}:text-is("${text}")`);

function firstNodePid(demo: ChildProcess): number {
  const isFirst = (pid: number): boolean => readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes('node.id=node-1');
  return childrenOf(demo).find(isFirst)!;
}

t.teardown(() => rmSync(directory, { recursive: true, force: true }));

const skip = browserPath === null ? 'Chromium is not installed' : missing('curl', '--version');

t.test('Tutorial', { skip }, async (t) => {
  const [demoCommand, notificationsCommand, chatCommand] = blocksOf('sh');
  const demo = start(t, demoCommand);
  const browser = await startBrowser();
  t.teardown(() => browser.close());
  await until(() => demo.output.includes('Ctrl-C') || demo.isOver);
  t.notOk(demo.isOver, 'the demo starts with the configuration');

  await t.test('notifications: reach only the tabs of their user and are recovered after a crash', async (t) => {
    await startBackend(t, notificationsCommand, 3001);
    const users = ['ann', 'ann', 'bob'];
    const tabs = await Promise.all(users.map((user) => openTab(t, browser, 3001, user)));
    for (const [i, tab] of tabs.entries()) await waitForText(tab, '#state', `Connected as ${users[i]}`);

    const [curl, output] = blocksOf('console')[0].slice('$ '.length).split('\n');
    const ship = (): string => execSync(curl, { encoding: 'utf8', stdio: 'pipe' }).trim();
    t.equal(ship(), output);

    const token = await (await fetch(`http://127.0.0.1:${portOf(3001)}/token?user=bob`)).text();
    t.equal(await status(`127.0.0.1:${portOf(6790)}`, `/sse?channel=user:ann&token=${token}`), 403);
    t.equal(await status(`127.0.0.1:${portOf(6790)}`, '/sse?channel=user:ann'), 401);

    process.kill(firstNodePid(demo.child), 'SIGKILL');
    await until(async () => {
      const response = await fetch(`http://127.0.0.1:${portOf(6809)}/v1/channels/user:ann`);
      const text = await response.text();
      return response.ok && !text.includes('node-1');
    });
    t.match(ship(), /\b0\b/, 'no tab is connected while the node is down');
    demo.child.stdin?.write('1\n');
    for (const tab of tabs.slice(0, 2)) await tab.waitForSelector('li:nth-child(2)');
    t.strictSame(await Promise.all(tabs.map((tab) => tab.locator('li').count())), [2, 2, 0]);
  });

  await t.test('chat: shows earlier messages, live messages and online users', async (t) => {
    await startBackend(t, chatCommand, 3002);
    const send = async (tab: Page, text: string): Promise<void> => {
      await tab.fill('input', text);
      await tab.click('button');
    };
    const ann = await openTab(t, browser, 3002, 'ann');
    await waitForText(ann, '#online', 'ann');
    await send(ann, '<b>Hello</b>');
    await ann.waitForSelector('li');

    const bob = await openTab(t, browser, 3002, 'bob');
    for (const tab of [ann, bob]) await waitForText(tab, '#online', 'ann, bob');
    const token = await (await fetch(`http://127.0.0.1:${portOf(3002)}/token?user=eve`)).text();
    const eve = await Client.open(`127.0.0.1:${portOf(6790)}`, `/?token=${token}`);
    for (const data of ['{"text":"hi"}', '{"text":"hi","info":{"user":"ann"}}'])
      t.match(
        await eve.request({ op: 'publish', channel: 'chat:lobby', data }),
        { success: 2 },
        'has no verified sender',
      );
    eve.close();
    await send(bob, 'Hi');
    for (const tab of [ann, bob]) {
      await waitForText(tab, 'li', 'bob: Hi');
      t.strictSame(await tab.locator('li').allTextContents(), ['ann: <b>Hello</b>', 'bob: Hi']);
    }
    await bob.close();
    await waitForText(ann, '#online', 'ann');
  });
});
