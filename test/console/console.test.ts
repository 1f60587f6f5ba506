/**
 * The console in a real browser, before a real mesh: one node in this process, and one in its own, which dies and comes back.
 * SCREENSHOTS=folder keeps a picture of every page in three sizes, light and dark.
 */
import type { Browser, Page } from 'playwright-core';
import t, { type Test } from 'tap';
import { consoleAsset } from '../../src/console/static-files.js';
import type { RunningNode } from '../../src/node/running-node.js';
import { accessOf, live } from '../api/live.js';
import { type Running, run } from '../cli/running.js';
import { Client, post, startNode } from '../node/cluster.js';
import { claimPorts } from '../ports.js';
import { until } from '../until.js';
import { browserPath, startBrowser } from './browser.js';

const KEPT = [{ channels: ['kept.*'], presence: true }];
/** How many tables are wider than their place. */
const CUT_OFF =
  "[...document.querySelectorAll('article:not([hidden]) .frame')].filter((f) => f.scrollWidth > f.clientWidth).length";
const PAGES = ['overview', 'nodes', 'channels', 'connections', 'queues', 'lua', 'drops', 'events', 'live'];

/** A script whose clients can make trouble. */
const ENTRY = `
function on_message(msg)
  local conn, request = mix.websocket(), mix.json_decode(msg.data)
  conn:set_user(request.user)
  for _, name in ipairs(request.channels or {}) do conn:subscribe(name) end
  if request.push then mix.queue.push("login", request.push) end
  conn:send("done")
  if request.fail then error(request.fail) end
end`;

t.test('the page and all it asks for are served, and nothing else', async (t) => {
  const asked = new Set(['/']);
  for (const path of asked) {
    const asset = consoleAsset(path);
    t.ok(asset, path);
    const text = String(asset?.body);
    for (const [, next] of text.matchAll(/(?:href|src)="(\/console\/[^"]+)"/g)) asked.add(next!);
    for (const [, next] of text.matchAll(/from '\.\/([^']+)'/g)) asked.add(`/console/${next}`);
  }
  t.ok(asked.size > 15);
  for (const path of ['/console/page.js', '/console/', '/index.html', '/console/../page.ts', '/etc/passwd', '']) {
    t.equal(consoleAsset(path), null, path);
  }
  for (const path of asked) {
    const text = String(consoleAsset(path)?.body);
    t.notMatch(text, /https?:\/\/(?!www\.w3\.org)/, `${path} loads nothing from anywhere else`);
    t.notMatch(text, /innerHTML|outerHTML|insertAdjacentHTML|eval\(|new Function/, `${path} makes no markup of text`);
  }
  t.notMatch(String(consoleAsset('/')?.body), /<script(?![^>]*src=)|\son\w+=|style="/);
});

if (browserPath === null) {
  t.pass('no chromium on this machine, the console was not tried in a browser', { skip: true });
} else {
  const browser = await startBrowser();
  t.teardown(() => browser.close());
  t.test('in a browser', (t) => inBrowser(t, browser));
}

async function inBrowser(t: Test, browser: Browser): Promise<void> {
  const entry = `${t.testdir({ 'entry.lua': ENTRY })}/entry.lua`;
  const node = await startNode('node-1', { servers: [{ port: 0, bind: '127.0.0.1', entry }] as never, history: KEPT });
  t.teardown(() => node.close());
  const [peers, api] = await claimPorts(2);
  const start = (): Running =>
    run(t, [
      'node.id=node-2',
      `cluster.port=${peers}`,
      `cluster.seeds=${node.addresses.peers}`,
      'cluster.profile=local',
      `api.port=${api}`,
      'api.grpcPort=0',
      'api.redisPort=0',
      `servers=[{port: 0, bind: 127.0.0.1, entry: "${entry}"}]`,
      'drainSeconds=0',
      `history=${JSON.stringify(KEPT)}`,
    ]);
  let other = start();
  await other.line(({ msg }) => msg === 'ready');

  /** Opens the console of a node; `complaints` is all that the browser has to say. */
  const open = async (
    t: Test,
    at: string,
    size = { width: 1440, height: 900 },
    colorScheme: 'light' | 'dark' = 'light',
  ) => {
    const context = await browser.newContext({ viewport: size, colorScheme });
    const page = await context.newPage();
    const complaints: string[] = [];
    t.teardown(async () => {
      if (!t.passing()) t.comment(`${page.url()} showed:`, await page.locator('body').innerText(), complaints);
      await context.close();
    });
    page.on('console', (message) => {
      if (message.type() === 'error' || message.type() === 'warning') complaints.push(message.text());
    });
    page.on('pageerror', (error) => complaints.push(String(error)));
    page.on('request', (request) => {
      if (new URL(request.url()).host !== at) complaints.push(`asked for ${request.url()}`);
    });
    await page.goto(`http://${at}/`);
    // A key pressed before the first picture may be lost in the browser.
    await page.locator('#overview h1').waitFor();
    return { page, complaints };
  };

  t.test('every page shows the mesh, and fits the screen, large and small, light and dark', async (t) => {
    // What a machine of a cloud is called by itself.
    const host = await startNode('ip-10-0-112-34.eu-central-1.compute.internal:6788', {
      cluster: { seeds: [node.addresses.peers] },
    });
    const client = await Client.open(node.addresses.clients[0]);
    client.send({ user: 'zoe', channels: ['user:zoe'], push: { a: 1 }, fail: 'out of tea' });
    await client.text();
    const shown: Record<string, string> = {
      overview: 'node-1: error in a script.',
      nodes: 'Round trips',
      channels: 'user:zoe',
      connections: 'zoe',
      queues: 'nobody',
      lua: 'entry.lua:8: out of tea',
      drops: 'every message and connection was served',
      events: 'member joined',
      live: 'Not listening.',
    };
    for (const [width, scheme] of [
      [1030, 'light'],
      [700, 'light'],
      [390, 'dark'],
      ...(process.env.SCREENSHOTS
        ? ([
            [1440, 'light'],
            [1440, 'dark'],
            [1030, 'dark'],
            [390, 'light'],
          ] as const)
        : []),
    ] as const) {
      const { page, complaints } = await open(t, node.addresses.api, { width, height: 844 }, scheme);
      for (const name of PAGES) {
        await page.locator(`nav a[href="#${name}"]`).click();
        await page.locator(`#${name}`).getByText(shown[name]!).first().waitFor();
        t.ok((await page.evaluate<number>('document.documentElement.scrollWidth')) <= width, `${name} at ${width}`);
        t.equal(await page.evaluate(CUT_OFF), 0, `${name} at ${width}: every column is seen`);
        if (process.env.SCREENSHOTS)
          await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${width}-${scheme}.png`, fullPage: true });
      }
      t.same(complaints, []);
    }
    client.close();
    await host.close();
  });

  t.test('ten thousand channels are searched and turned page by page; one is explained', async (t) => {
    await subscribeTo(
      node,
      Array.from({ length: 10_000 }, (_, i) => `many:${String(i).padStart(5, '0')}`),
    );
    const { page, complaints } = await open(t, node.addresses.api);
    const rows = page.locator('#channels tbody tr');
    await page.keyboard.press('3');
    await page.getByText('node-1 10,0').waitFor();
    await page.keyboard.press('/');
    await page.keyboard.type('many:0');
    await rows.first().getByText('many:00000').waitFor();
    t.equal(await rows.count(), 100);
    await page.getByRole('button', { name: 'Next' }).click();
    await rows.first().getByText('many:00100').waitFor();
    await page.getByRole('searchbox').fill('*777*');
    await rows.first().getByText('many:00777').waitFor();
    await page.getByText('many:07770').click();
    await page.locator('#channels h1').getByText('many:07770').waitFor();
    t.match(
      await page.locator('#channels').innerText(),
      /1 subscriber.*node-1\s+1.*has subscribers itself.*no history/s,
    );
    await page.getByRole('link', { name: 'Channels', exact: true }).last().click();
    await rows.first().getByText('many:00777').waitFor();
    t.equal(await page.getByRole('searchbox').inputValue(), '*777*', 'what the list is narrowed by is still seen');
    t.same(complaints, []);
  });

  t.test('a channel with history shows what is kept, by whom, and who is there', async (t) => {
    const client = await Client.open(node.addresses.clients[0]);
    client.send({ user: 'zoe', channels: ['kept.1'] });
    await client.text();
    await post(node, '/v1/mesh/publish', { c: 'kept.1', d: 'remember me' });
    const { page, complaints } = await open(t, `${node.addresses.api}`);
    await page.goto(`http://${node.addresses.api}/#channels/kept.1`);
    await page.locator('#channels').getByText('remember me').waitFor();
    const shown = await page.locator('#channels').innerText();
    t.match(shown, /Kept by node-\d \(1 message, gives the positions\), node-\d \(1 message\); \d+ bytes each/);
    t.match(shown, /1 client there/i);
    t.same(complaints, []);
    client.close();
  });

  t.test('what is published is heard, and what is in it stays text; errors are shown in the API’s words', async (t) => {
    const { page, complaints } = await open(t, node.addresses.api);
    await page.keyboard.press('9');
    await page.fill('#listen-channels', 'news room.*');
    await page.check('#listen-patterns');
    await page.click('#listen-button');
    await page.getByText('Listening to news, room.*. This page counts as a subscriber.').waitFor();
    const evil = '<img src=x onerror="document.title=\'owned\'"><script>document.title="owned"</script>';
    await page.fill('#publish-channel', 'room.7');
    await page.fill('#publish-data', evil);
    await page.getByRole('button', { name: 'Publish' }).click();
    await page.getByText('1 subscriber got it.').waitFor();
    t.equal(await page.locator('#messages pre').innerText(), evil);
    t.equal(await page.title(), 'Live · node-1 · lumesh');
    t.same(complaints, []);
    await page.fill('#publish-channel', 'not a channel');
    await page.getByRole('button', { name: 'Publish' }).click();
    await page.getByText('a channel must not contain white space').waitFor();
  });

  t.test('a page that is come to again shows what its address says, whatever was typed there', async (t) => {
    const { page, complaints } = await open(t, node.addresses.api);
    await page.goto(`http://${node.addresses.api}/#channels/100%`);
    await page.locator('#channels h1').getByText('100%').waitFor();
    for (const [link, field] of [
      ['Its clients', page.getByLabel('Channel')],
      ['Listen and publish', page.locator('#publish-channel')],
    ] as const) {
      for (const typed of ['other', '']) {
        await page.goto(`http://${node.addresses.api}/#channels/news`);
        await page.getByRole('link', { name: link }).click();
        await until(async () => (await field.inputValue()) === 'news');
        await field.fill(typed);
      }
    }
    t.same(complaints, []);
  });

  t.test('all connections of a user are closed with two clicks', async (t) => {
    const clients = await Promise.all([1, 2].map(() => Client.open(node.addresses.clients[0])));
    for (const client of clients) {
      client.send({ user: 'bob' });
      await client.text();
    }
    const { page, complaints } = await open(t, `127.0.0.1:${api}`);
    await page.keyboard.press('4');
    await page.getByLabel('User').fill('bob');
    await page.getByRole('button', { name: 'Close all 2' }).dblclick();
    await page.getByRole('button', { name: 'Really?' }).waitFor();
    await page.getByLabel('Address').fill('127.*');
    await page.getByRole('button', { name: 'Close all 2' }).click();
    await page.getByRole('button', { name: 'Really?' }).click();
    await page.getByText('2 connections closed.').waitFor();
    for (const client of clients) t.match(await client.closed, { code: 1000, reason: 'closed by the operator' });
    t.same(complaints, []);
  });

  t.test(
    'a node that dies is told of, its own page says that it is cut off, and both go on when it is back',
    async (t) => {
      const { page: mine } = await open(t, node.addresses.api);
      const { page: its } = await open(t, `127.0.0.1:${api}`);
      await its.keyboard.press('9');
      await its.fill('#listen-channels', 'after');
      await its.click('#listen-button');
      await its.getByText('Listening to after.').waitFor();
      other.signal('SIGKILL');
      await mine.getByText(/^node-2 died \d+ s ago: /).waitFor();
      await mine.locator('#overview .events').getByText('member dead').waitFor();
      await its.getByText(/^node-2 does not answer since/).waitFor();
      t.equal(
        await its.getByRole('link', { name: 'look from node-1' }).getAttribute('href'),
        `//${node.addresses.api}/#live`,
      );
      other = start();
      await other.line(({ msg }) => msg === 'ready');
      await its.locator('#trouble').waitFor({ state: 'hidden' });
      await its.getByText('Listening to after.').waitFor();
      await publishFrom(mine, 'after', 'Hello again');
      await its.locator('#messages').getByText('Hello again').waitFor();
      await mine.keyboard.press('1');
      await mine.getByText(/^node-2 died/).waitFor({ state: 'hidden' });
    },
  );

  t.test('with users the browser asks for a login, which then holds for the live stream, too', async (t) => {
    const users = [{ username: 'ann', password: 'right', roles: ['read'] }];
    const { url, api } = await live(t, { users, metrics: 'users', asset: consoleAsset });
    const context = await browser.newContext({ httpCredentials: { username: 'ann', password: 'right' } });
    t.teardown(() => context.close());
    const page = await context.newPage();
    await page.clock.install();
    t.equal((await page.goto(`${url}/#live/c`))?.status(), 200);
    await page.click('#listen-button');
    await page.getByText('Listening to c.').waitFor();
    await page.getByRole('button', { name: 'Publish' }).click();
    await page.locator('#published.bad-text').getByText('write').waitFor();
    const named = await browser.newPage();
    t.teardown(() => named.close());
    await named.goto(url.replace('//', '//ann:right@'));
    await named.getByText('1 node, all well.').waitFor();
    const refused = await fetch(url);
    t.equal(refused.status, 401);
    t.match(refused.headers.get('www-authenticate'), /^Basic /, 'so the browser asks');

    api.reloadAccess(accessOf({ users: [{ ...users[0], password: 'new' }] }));
    await page.getByText('Your login is no longer valid.').waitFor();
    await page.locator('#listen-state').getByText('The login is no longer valid.').waitFor();
    let asked = 0;
    page.on('request', () => asked++);
    await page.clock.runFor(60_000);
    t.equal(asked, 0, 'the browser would ask for a login each time');
  });
}

async function publishFrom(page: Page, channel: string, text: string): Promise<void> {
  await page.keyboard.press('9');
  await page.fill('#publish-channel', channel);
  await page.fill('#publish-data', text);
  await page.getByRole('button', { name: 'Publish' }).click();
  await page.getByText('1 subscriber got it.').waitFor();
}

async function subscribeTo({ mesh }: RunningNode, channels: readonly string[]): Promise<void> {
  const subscriber = { id: mesh.newClientId(), onMessage: () => true };
  await Promise.all(
    channels.map((channel) => new Promise<void>((resolve) => mesh.subscribe(subscriber, channel, () => resolve()))),
  );
}
