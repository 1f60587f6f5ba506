/** Uses the board example in two browser contexts that are connected to different nodes of `lumesh demo`. */
import { spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import type { Locator, Page } from 'playwright-core';
import t from 'tap';
import { Running } from '../../cli/running.js';
import { claimPorts } from '../../support/ports.js';
import { LONG_TIMEOUTS, MAIN, NODE } from '../../support/program.js';
import { until } from '../../support/until.js';
import { browserPath, startBrowser } from '../console/browser.js';

const cwd = fileURLToPath(new URL('../../../', import.meta.url));

const isAt = (element: Locator, x: number, y: number): Promise<void> =>
  until(async () => {
    const box = await element.boundingBox();
    return box?.x === x && box.y === y;
  }, `an element at ${x}, ${y}`);

t.test('Board example', { skip: browserPath === null && 'Chromium is not installed' }, async (t) => {
  // Each node's ports are 10 higher than those of the previous node.
  const [redis, grpc, peers, api, clients, web] = await claimPorts(26);
  const env = {
    ...LONG_TIMEOUTS,
    PATH: process.env.PATH,
    PORT: String(web),
    LUMESH_API_REDISPORT: String(redis),
    LUMESH_API_GRPCPORT: String(grpc),
    LUMESH_CLUSTER_PORT: String(peers),
    LUMESH_API_PORT: String(api),
    LUMESH_SERVERS_0_PORT: String(clients),
  };
  const [demo, server] = [[MAIN, 'demo', 'examples/board/lumesh.yaml'], ['examples/board/serve.mjs']].map(
    (args) => new Running(spawn(NODE, args, { cwd, env }), false),
  );
  const browser = await startBrowser();
  t.teardown(async () => {
    await browser.close();
    for (const running of [demo, server]) if (!running.isOver) running.signal('SIGINT');
    await Promise.all([demo.ended, server.ended]);
  });
  await until(() => demo.output.includes('Ctrl-C') && server.output.includes('Open'));

  const open = async (name: string, node: number): Promise<Page> => {
    const page = await (await browser.newContext({ viewport: { width: 800, height: 450 } })).newPage();
    page.on('pageerror', (error) => t.fail(`the page threw ${error.message}`));
    await page.goto(`http://127.0.0.1:${web}/?name=${name}&node=${node}`);
    await page.getByText(`${name} on node ${node}`).waitFor();
    return page;
  };
  const note = (page: Page, text: string): Locator => page.locator('.note', { hasText: text });
  const add = async (page: Page, text: string): Promise<void> => {
    await page.getByLabel('Note').fill(text);
    await page.keyboard.press('Enter');
    await note(page, text).waitFor();
  };
  const notesOf = (page: Page): Promise<string[]> => page.locator('.note span').allTextContents();

  const ann = await open('Ann', 1);
  await add(ann, '<b>Plan</b>');
  const bob = await open('Bob', 2);
  const cursor = bob.locator('.cursor', { hasText: 'Ann' });

  await t.test('shows earlier and new notes as text', async (t) => {
    await note(bob, 'Plan').waitFor();
    await add(bob, 'Ship');
    await note(ann, 'Ship').waitFor();
    for (const page of [ann, bob]) t.strictSame(await notesOf(page), ['<b>Plan</b>', 'Ship']);
    t.equal(await bob.getByRole('status').textContent(), 'Bob on node 2');
  });

  await t.test("shows a dragged note and the other user's cursor", async (t) => {
    await ann.mouse.move(50, 150);
    await ann.mouse.down();
    await ann.mouse.move(350, 300);
    await ann.mouse.up();
    await isAt(note(bob, 'Plan'), 324, 234);
    await until(() => ann.mouse.move(560, 200).then(() => cursor.isVisible()));
    await isAt(cursor, 560, 200);
    if (process.env.SCREENSHOT) await bob.screenshot({ path: process.env.SCREENSHOT });
    // Bob's cursor may be visible, because the browser can send pointer events to a page that the test does not touch.
    const own = ann.locator('.cursor:visible', { hasText: 'Ann' });
    t.equal(await own.count(), 0, 'a user does not see their own cursor');
  });

  await t.test('keeps the text of a note until the note is saved', async (t) => {
    const page = await browser.newPage();
    await page.routeWebSocket(/websocket/, () => {});
    await page.goto(`http://127.0.0.1:${web}/`);
    await page.getByLabel('Note').fill('Unsaved');
    await page.keyboard.press('Enter');
    t.equal(await page.getByLabel('Note').inputValue(), 'Unsaved');
    await page.close();
  });

  await t.test('removes a note, and the cursor of a user who has left', async (t) => {
    await note(ann, 'Ship').getByLabel('Remove').click();
    await note(bob, 'Ship').waitFor({ state: 'detached' });
    await ann.close();
    await cursor.waitFor({ state: 'detached' });
    await bob.reload();
    await isAt(note(bob, 'Plan'), 324, 234);
    t.strictSame(await notesOf(bob), ['<b>Plan</b>']);
  });
});
