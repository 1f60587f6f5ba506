/** Type-checks the React example, and uses it in a browser on the three nodes of `lumesh demo`. */
import { spawn, spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { Page } from 'playwright-core';
import t from 'tap';
import { childrenOf, Running } from '../cli/running.js';
import { browserPath, startBrowser } from '../console/browser.js';
import { Client } from '../node/cluster.js';
import { claimPorts } from '../ports.js';
import { LONG_TIMEOUTS, MAIN, NODE } from '../program.js';
import { until } from '../until.js';

const cwd = fileURLToPath(new URL('../../', import.meta.url));

t.test('React example: has no type errors', async (t) => {
  const args = ['node_modules/typescript-7/bin/tsc', '-p', 'examples/react-chat'];
  t.hasStrict(spawnSync(NODE, args, { cwd, encoding: 'utf8' }), { status: 0, stdout: '' });
});

t.test('React example', { skip: browserPath === null && 'Chromium is not installed' }, async (t) => {
  // Each node's ports are 10 higher than those of the previous node.
  const [redis, grpc, peers, api, clients, web] = await claimPorts(26);
  const env = {
    ...LONG_TIMEOUTS,
    PATH: process.env.PATH,
    PORT: String(web),
    // A token must still be valid when it reaches a node on a busy machine.
    TOKEN_SECONDS: '6',
    LUMESH_API_REDISPORT: String(redis),
    LUMESH_API_GRPCPORT: String(grpc),
    LUMESH_CLUSTER_PORT: String(peers),
    LUMESH_API_PORT: String(api),
    LUMESH_SERVERS_0_PORT: String(clients),
  };
  const [demo, backend] = [[MAIN, 'demo', 'examples/react-chat/lumesh.yaml'], ['examples/react-chat/backend.mjs']].map(
    (args) => new Running(spawn(NODE, args, { cwd, env }), false),
  );
  const browser = await startBrowser();
  t.teardown(async () => {
    await browser.close();
    for (const running of [demo, backend]) if (!running.isOver) running.signal('SIGINT');
    await Promise.all([demo.ended, backend.ended]);
  });
  await until(() => demo.output.includes('Ctrl-C') && backend.output.includes('Open'));
  t.match(
    demo.output,
    `([${clients}, ${clients + 10}, ${clients + 20}])`,
    "the demo's sample page uses the shared port",
  );

  const url = `http://127.0.0.1:${web}`;
  const signIn = async (user: string): Promise<Page> => {
    const page = await (await browser.newContext()).newPage();
    page.on('pageerror', (error) => t.fail(`the page threw ${error.message}`));
    await page.goto(url);
    await page.getByLabel('Name').fill(user);
    await page.getByRole('button').click();
    return page;
  };
  const send = async (page: Page, text: string): Promise<void> => {
    await page.getByLabel('Message').fill(text);
    await page.getByRole('button', { name: 'Send' }).click();
    await page.getByRole('listitem').getByText(text).waitFor();
  };
  const sees = (page: Page, text: string): Promise<void> => page.getByText(text, { exact: true }).waitFor();
  const messagesOf = (page: Page): Promise<string[]> => page.getByRole('listitem').allTextContents();

  const ann = await signIn('ann');
  await sees(ann, 'Online: ann');
  await send(ann, '<b>Hello</b>');
  const bob = await signIn('bob');

  await t.test('shows earlier messages and online users', async (t) => {
    for (const page of [ann, bob]) await sees(page, 'Online: ann, bob');
    await bob.getByRole('listitem').waitFor();
    t.strictSame(await messagesOf(bob), ['ann: <b>Hello</b>']);
  });

  await t.test('renews its token without reconnecting', async (t) => {
    let connections = 0;
    ann.on('websocket', () => connections++);
    for (let i = 0; i < 2; i++) await ann.waitForResponse(`${url}/token`);
    t.equal(connections, 0);
  });

  await t.test('recovers the messages that it missed while its node was down', async (t) => {
    // Bob cannot reconnect until the messages have been published.
    await bob.context().setOffline(true);
    const isFirst = (pid: number): boolean => readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes('node.id=node-1');
    const frames: string[] = [];
    bob.on('websocket', (socket) => socket.on('framereceived', ({ payload }) => frames.push(String(payload))));
    process.kill(childrenOf(demo.child).find(isFirst)!, 'SIGKILL');
    await sees(bob, 'Connecting…');
    await sees(ann, 'Online: ann');
    for (const text of ['first', 'second']) await send(ann, text);
    t.equal((await messagesOf(bob)).length, 1);

    await bob.context().setOffline(false);
    for (const page of [ann, bob]) await sees(page, 'Online: ann, bob');
    t.strictSame(await messagesOf(bob), ['ann: <b>Hello</b>', 'ann: first', 'ann: second']);
    t.match(frames.join(), /"recovered":true/);
  });

  await t.test('lets no client publish, and signs a user out', async (t) => {
    const token = await (await bob.request.get(`${url}/token`)).text();
    const own = await Client.open(`127.0.0.1:${clients + 10}`, `/?token=${token}`);
    t.match(await own.request({ op: 'publish', channel: 'chat:lobby', data: { user: 'ann' } }), { code: 'forbidden' });
    await bob.getByRole('button', { name: 'Sign out' }).click();
    await bob.getByRole('heading', { name: 'Sign in' }).waitFor();
    await sees(ann, 'Online: ann');
    t.match(await (await fetch(`http://127.0.0.1:${api + 10}/v1/tokens/revocations`)).text(), /"user":"bob"/);
  });
});
