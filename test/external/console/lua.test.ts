/** The console's reports of Lua scripts. Set SCREENSHOTS to a directory to save the pages. */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import t from 'tap';
import { WebSocket } from 'ws';
import { post, startNode } from '../../node/cluster.js';
import { until } from '../../support/until.js';
import { browserPath, startBrowser } from './browser.js';

const APP = `require("deadlines")("deadlines:orders", function() return nil, "the order service is down" end)
function on_message() end`;
/** A deadline that has been failing for about five minutes and is due again. */
const FAILING = `{"at":${Date.now()},"key":"0f-1e","attempts":        5,"data":null}`;

t.test(
  'Console: warns about scripts and deadlines',
  { skip: !browserPath && 'Chromium is not installed' },
  async (t) => {
    const folder = t.testdir({ 1: { shop: { 'app.lua': APP } }, 2: { shop: { 'app.lua': APP } } });
    const start = async (number: number, seeds: string[]) => {
      const node = await startNode(`node-${number}`, {
        cluster: { profile: 'wan', seeds },
        lua: { reloadSeconds: 0.1 },
        history: [{ channels: ['deadlines:*'], map: {} }],
        servers: [
          { port: 0, bind: '127.0.0.1', centrifuge: true },
          { port: 0, bind: '127.0.0.1', entry: `${folder}/${number}/shop/app.lua` },
        ],
      });
      t.teardown(() => node.close());
      return node;
    };
    const node = await start(1, []);
    await start(2, [node.addresses.peers]);
    const browser = await startBrowser();
    t.teardown(() => browser.close());
    const page = await browser.newPage();
    const show = (name: string) => page.goto(`http://${node.addresses.api}/#${name}`);
    await show('overview');
    await page.getByText('2 nodes, all healthy.').waitFor();

    await post(node, '/v2/map.set', { channel: 'deadlines:orders', key: '<b>lot-7', data: FAILING });
    writeFileSync(`${folder}/1/shop/app.lua`, `${APP} -- changed`);
    writeFileSync(`${folder}/2/shop/app.lua`, `${APP} oops`);
    const overdue = /deadlines:orders has 1 overdue deadline; <b>lot-7 is .* late after \d attempts/;
    const differing = /Nodes run different versions of shop\/app\.lua: \w+ on node-1; \w+ on node-2/;
    const expected = {
      overview: [overdue, differing, /node-2: shop\/app\.lua does not load/],
      lua: [overdue, differing, /reload failed on node-2/, /the order service is down/],
    };
    for (const [name, texts] of Object.entries(expected)) {
      await show(name);
      for (const text of texts) await page.locator(`#${name}`).getByText(text).first().waitFor();
      for (const width of [1440, 360]) {
        await page.setViewportSize({ width, height: 900 });
        t.equal(await page.evaluate('document.documentElement.scrollWidth'), width, `${name} fits in ${width} pixels`);
        if (process.env.SCREENSHOTS)
          await page.screenshot({ path: `${process.env.SCREENSHOTS}/scripts-${name}-${width}.png`, fullPage: true });
      }
    }
    t.strictSame((await page.locator('#lua h2').allTextContents()).slice(0, 2), [
      'shop/app.lua (websocket)',
      'Bundled scripts',
    ]);
    t.equal(await page.locator('#lua details table:visible').count(), 0);
    await page.getByText('lua/entry.centrifuge.lua').click();
    t.equal(await page.locator('#lua details table:visible').count(), 1);
  },
);

const STUCK = `function on_call()
  while true do end
end
function on_message()
  mix.websocket():wait_context_value("never")
end`;

t.test(
  'Console: shows slow lines and the suspended callbacks of a replaced version',
  { skip: !browserPath && 'Chromium is not installed' },
  async (t) => {
    const entry = `${t.testdir({ '<b>app.lua': STUCK })}/<b>app.lua`;
    const node = await startNode('node-1', {
      lua: { reloadSeconds: 0.1, cpuLimitMs: 200 },
      servers: [{ port: 0, bind: '127.0.0.1', entry }],
    });
    t.teardown(() => node.close());
    const status = async () => JSON.parse(await post(node, '/v2/scripts.list', {})).scripts[0];
    const client = new WebSocket(`ws://${node.addresses.clients[0]}`);
    t.teardown(() => client.terminate());
    await once(client, 'open');
    client.send('wait');
    await until(async () => (await status()).waiting === 1);
    writeFileSync(entry, `${STUCK} -- changed`);
    await until(async () => (await status()).reloads === 1);
    await post(node, '/v2/scripts.call', { method: 'spin' });

    const browser = await startBrowser();
    t.teardown(() => browser.close());
    const page = await browser.newPage();
    await page.goto(`http://${node.addresses.api}/#lua`);
    const row = (title: string) => page.locator(`#lua h3:text("${title}") + .frame tbody tr`).innerText();
    t.match(await row('Slowest lines'), /^<b>app\.lua:2\s+on_call\s+node-1\s+\w{8}\s+\d+ ms/);
    t.match(await row('Oldest suspended'), /^<b>app\.lua:5\s+on_message\s+node-1\s+\w{8}\s+replaced\s+\d+ s\s+1/);
    for (const width of [1440, 360]) {
      await page.setViewportSize({ width, height: 900 });
      t.equal(await page.evaluate('document.documentElement.scrollWidth'), width, `the page fits in ${width} pixels`);
      if (process.env.SCREENSHOTS)
        await page.screenshot({ path: `${process.env.SCREENSHOTS}/callbacks-${width}.png`, fullPage: true });
    }
  },
);

t.test(
  'Console: names the largest table of a script that fills its memory',
  { skip: !browserPath && 'Chromium is not installed' },
  async (t) => {
    const source = `local seen = {}
function on_call() for i = 1, 1000 do seen[i] = ("x"):rep(10000) .. i end end`;
    const node = await startNode('node-1', {
      lua: { memoryLimitMb: 16 },
      servers: [{ port: 0, bind: '127.0.0.1', entry: `${t.testdir({ 'app.lua': source })}/app.lua` }],
    });
    t.teardown(() => node.close());
    await post(node, '/v2/scripts.call', { method: 'fill' });
    const browser = await startBrowser();
    t.teardown(() => browser.close());
    const page = await browser.newPage();
    await page.goto(`http://${node.addresses.api}/#lua`);
    t.match(await page.locator('#lua .note').innerText(), /^On node-1, .*Largest tables: local seen \(entries: 1000/);
  },
);
