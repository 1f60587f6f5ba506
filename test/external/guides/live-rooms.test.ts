/** Tests examples/live-comments, which docs/guides/live-rooms.md explains. */
import { readFileSync } from 'node:fs';
import t from 'tap';
import { packagePath } from '../../../src/runtime/package-path.js';
import { lumesh } from '../../testing/run-command.js';
import { browserPath, startBrowser } from '../console/browser.js';

const folder = packagePath('examples/live-comments');
const skip = browserPath === null && 'Chromium is not installed';

t.test('Live room: the example passes its Lua tests', async (t) => {
  t.match(lumesh(folder, 'test', '--timeout', '60'), { status: 0, stdout: '# 6 passed, 0 failed' });
});

t.test("Live room: the guide quotes the example's code", async (t) => {
  const source = ['entry', 'room'].map((name) => readFileSync(`${folder}/lua/${name}.lua`, 'utf8')).join('');
  const blocks = [...readFileSync(packagePath('docs/guides/live-rooms.md'), 'utf8').matchAll(/```lua\n(.*?)```/gs)];
  t.equal(blocks.length, 3);
  for (const [, code] of blocks) t.match(source, code);
});

t.test('Live room: a guest logs in, takes part, reconnects and is banned', { skip }, async (t) => {
  const { startExample } = await import(packagePath('examples/run.mjs'));
  const example = await startExample('live-comments', { free: true });
  t.teardown(() => example.stop());
  const browser = await startBrowser();
  t.teardown(() => browser.close());
  const [host, viewer] = [await browser.newPage(), await browser.newPage()];
  const errors = [];
  for (const page of [host, viewer]) page.on('pageerror', (error) => errors.push(error));
  const shows = (page, text) => page.getByText(text, { exact: true }).waitFor();
  const press = (page, name) => page.getByRole('button', { name, exact: true }).click();
  await host.goto(`${example.backend}/?name=Ann`);
  await viewer.goto(example.backend);
  await shows(viewer, '2 watching');

  await viewer.getByLabel('Your name').fill('Bob');
  await press(viewer, 'Log in');
  await press(viewer, 'Send a gem');
  await shows(host, 'Bob sent a gem');
  await viewer.getByLabel('Your comment').fill('<b>Goal</b>');
  await press(viewer, 'Send');
  await press(host, 'Host tools');
  await press(host, 'Start a one-minute poll');
  await press(viewer, 'Blue 0%');
  await shows(host, 'Blue 100%');

  const replaced = viewer.waitForEvent('websocket');
  await fetch(`${example.lumesh}/v2/connections.close`, { method: 'POST', body: '{"user":"Bob"}' });
  await replaced;
  await shows(viewer, 'Live');
  t.equal(await viewer.locator('#comments li').textContent(), 'Bob<b>Goal</b>');

  await press(host, 'Bob');
  await press(host, 'Ban');
  await shows(viewer, 'Banned');
  t.strictSame(errors, []);
});
