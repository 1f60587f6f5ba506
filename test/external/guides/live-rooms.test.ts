/** Tests examples/live-comments, which docs/guides/live-rooms.md explains. */
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import t from 'tap';
import { packagePath } from '../../../src/runtime/package-path.js';
import { lumesh } from '../../testing/run-command.js';
import { browserPath, startBrowser } from '../console/browser.js';

const folder = packagePath('examples/live-comments');
const skip = browserPath === null && 'Chromium is not installed';

t.test('Live room: the example passes its Lua tests', async (t) => {
  t.match(lumesh(folder, 'test', '--timeout', '60'), { status: 0, stdout: '# 6 passed, 0 failed' });
});

const ONE_FULL_READ = `
local get, reads = mix.map.get, 0
function mix.map.get(channel, options)
  if not options then reads = reads + 1 end
  assert(reads <= 1, "a request has read all ballots again")
  return get(channel, options)
end
`;

const LATE_VOTES = `
require("lumesh.test")("late votes", function(t)
  local id = string.rep("a", 36)
  for _, key in ipairs { "user:ann", "status", "user:bob" } do
    assert(t:call("map.set", { channel = "ballots:" .. id, key = key, data = key == "status" and "over" or "1" }))
  end
  for _, user in ipairs { "eve", "ann", "bob", "ann" } do
    local client = t:connect { user = user }
    client:send { op = "vote", video = 42, id = id, choice = 1 }
    client:expect { error = user == "ann" and "you have already voted" or "the poll is over" }
  end
end)`;

t.test('Live room: late votes share one read of the ballots', async (t) => {
  const copy = t.testdir({ test: { 'late_test.lua': LATE_VOTES } });
  for (const name of ['lua', 'lumesh.yaml']) cpSync(`${folder}/${name}`, `${copy}/${name}`, { recursive: true });
  writeFileSync(`${copy}/lua/poll.lua`, ONE_FULL_READ + readFileSync(`${folder}/lua/poll.lua`, 'utf8'));
  t.match(lumesh(copy, 'test', '--timeout', '60'), { status: 0, stdout: '# 1 passed, 0 failed' });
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
  await viewer.waitForURL(/name=Bob/);
  await viewer.setViewportSize({ width: 360, height: 640 });
  const [first, last] = await viewer.evaluate(() => {
    document.querySelector('#likes').textContent = '123,456';
    return ['star', 'crown'].map((gift) => document.querySelector(`[data-gift=${gift}]`).getBoundingClientRect());
  });
  t.ok(first.top === last.top && last.right <= 360, 'the gift buttons fit into one row on a phone');
  await press(viewer, 'Send a gem');
  await shows(host, 'Bob sent a gem');
  await viewer.route(/\/gifts/, (route) => route.fetch().then(() => route.abort()), { times: 1 });
  await press(viewer, 'Send a star');
  await viewer.getByText('not confirmed').waitFor();
  const retried = viewer.waitForResponse(/\/gifts/);
  await press(viewer, 'Send a star');
  await retried;
  await press(viewer, 'Send a crown');
  await shows(host, 'Bob sent a crown');
  t.equal(await host.getByText('Bob sent a star').count(), 1, 'a gift whose response was lost is not sent twice');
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
