/** Tests the traffic that a node records for the console's charts. Set SCREENSHOTS to a directory to save the page. */
import t from 'tap';
import { startNodeWithClock } from '../manual-clock.js';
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
