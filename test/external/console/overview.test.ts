/** Tests the charts and the health banner of the Overview page. Set SCREENSHOTS to a directory to save the page. */
import t from 'tap';
import { scripted } from '../../adapters/centrifuge/servers.js';
import { Client, startNode } from '../../node/cluster.js';
import { startNodeWithClock } from '../../support/manual-clock.js';
import { browserPath, startBrowser } from './browser.js';

t.test(
  'Console: the charts show the 15 minutes before the page was opened',
  { skip: browserPath === null && 'no Chromium' },
  async (t) => {
    const { node, clock } = await startNodeWithClock(t);
    const url = `http://${node.addresses.api}`;
    // The first burst is too old to be kept.
    for (const [count, minutes] of [
      [900, 5],
      [100, 6],
      [500, 5],
    ]) {
      const body = JSON.stringify({ publishes: Array(count).fill({ channel: 'news', data: 'x' }) });
      await (
        await fetch(`${url}/v2/batch`, { method: 'POST', headers: { 'content-type': 'application/json' }, body })
      ).text();
      await clock.advance(minutes * 60_000);
    }
    const [{ samples }] = (await (await fetch(`${url}/v2/nodes.samples`)).json()).nodes;
    t.equal(samples.length, 90);
    t.strictSame(samples.map(({ publishes }) => publishes).filter(Boolean), [100, 500]);

    const browser = await startBrowser();
    t.teardown(() => browser.close());
    const page = await browser.newPage({ viewport: { width: 1280, height: 600 } });
    await page.goto(url);
    t.match(await page.locator('.tile', { hasText: 'Publishes/s' }).innerText(), /15 min ago\s+max 50\s/);
    if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/charts.png` });
  },
);

t.test(
  'Console: a gateway is healthy, is labeled, and reports its samples',
  { skip: browserPath === null && 'no Chromium' },
  async (t) => {
    const first = await startNode('node-1');
    const gateway = await startNode('node-2', {
      node: { role: 'gateway' },
      cluster: { seeds: [first.addresses.peers] },
    });
    const browser = await startBrowser();
    t.teardown(() => Promise.all([browser.close(), first.close(), gateway.close()]));
    const url = `http://${first.addresses.api}`;
    const page = await browser.newPage();
    await page.goto(url);
    await page.getByText('2 nodes, all healthy.').waitFor();
    t.match(await page.locator('#overview .who').allInnerTexts(), [/node-1\s*this node$/, /node-2\s*gateway$/]);
    t.match(await (await fetch(`${url}/v2/nodes.samples`)).json(), { nodes: [{ node: 'node-1' }, { node: 'node-2' }] });
  },
);

t.test(
  'Console: the Overview counts map writes, and names the error of a script',
  { skip: browserPath === null && 'no Chromium' },
  async (t) => {
    const script = `function on_handshake()
      for i = 1, 300 do assert(mix.map.set("board", "key", tostring(i))) end
      error("no <b>lot</b>")
    end`;
    const { node, clock } = await startNodeWithClock(t, {
      servers: [scripted(t, script, { protocol: 'websocket' })],
      history: [{ channels: ['board'], map: {} }],
    });
    await t.rejects(Client.open(node.addresses.clients[0]), /500/);
    await clock.advance(60_000);
    const browser = await startBrowser();
    t.teardown(() => browser.close());
    const page = await browser.newPage({ viewport: { width: 1280, height: 600 } });
    await page.goto(`http://${node.addresses.api}`);
    t.match(await page.locator('.tile', { hasText: 'Publishes/s' }).innerText(), /max 30\s/);
    t.match(await page.locator('.past').innerText(), /script error in on_handshake: .*:3: no <b>lot<\/b>/);
    if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/script-error.png` });
  },
);
