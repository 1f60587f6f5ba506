/** Tests how the console and the command line describe a map. Set SCREENSHOTS to a directory to save the page. */
import t from 'tap';
import { channel as describeChannel } from '../../../src/cli/remote/api-commands.js';
import { storedChannels } from '../../../src/cli/remote/list-commands.js';
import { post, startNode } from '../../node/cluster.js';
import { temporaryDirectory } from '../../support/directories.js';
import { until } from '../../support/until.js';
import { browserPath, startBrowser } from './browser.js';

t.test('Console: shows the rule and the keys of a map', { skip: browserPath === null && 'no Chromium' }, async (t) => {
  const map = { keyTtlSeconds: 3600, clients: ['set', 'remove'], clientKey: 'user' };
  const node = await startNode('node-1', { history: [{ channels: ['board:*'], size: 500, map }] });
  const browser = await startBrowser();
  t.teardown(() => Promise.all([browser.close(), node.close()]));
  const set = (key: string, data: unknown) => post(node, '/v2/map.set', { channel: 'board:1', key, data });
  await Promise.all(Array.from({ length: 120 }, (_, i) => set(`user-${i}`, { x: i, y: 2 * i })));
  await set('<b>key</b>', `<img src=x>${' word'.repeat(1000)}`);

  const page = await browser.newPage({ viewport: { width: 1280, height: 1100 } });
  page.on('pageerror', (error) => t.fail(String(error)));
  const url = `http://${node.addresses.api}`;
  await page.goto(`${url}/#channels/board%3A1`);
  await page.getByText('Map with 121 keys').waitFor();
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/map.png` });
  const column = (title: string) => page.locator(`#channels td[data-label="${title}"]`).allTextContents();
  const [keys, values] = [await column('Key'), await column('Value')];
  t.strictSame([keys.length, keys[0], values[0].length], [100, '<b>key</b>', 500 + 'Show all 5,011 characters'.length]);
  t.match(values[0], /^<img src=x>/);
  t.match(await column('Limits'), [/^10,000 keys, .* 500 changes for reconnects; keys expire after 1 h$/]);
  t.strictSame(await column('Clients'), ['Can set and remove the key of their user ID']);

  const lines: string[] = [];
  await describeChannel({ api: url }, 'board:1', (line) => lines.push(line));
  t.match(
    lines.join('\n'),
    /^Map rule: board:\*; up to 10000 keys and 1048576 bytes, in memory; keys expire .*500 changes/m,
  );
});

t.test(
  'Console: does not count the log of a map as messages',
  { skip: browserPath === null && 'no Chromium' },
  async (t) => {
    const node = await startNode('node-1', {
      storage: { directory: temporaryDirectory(t), bootstrap: 1 },
      history: [
        { channels: ['board'], durable: true, map: {} },
        { channels: ['orders'], durable: true },
      ],
    });
    const browser = await startBrowser();
    t.teardown(() => Promise.all([browser.close(), node.close()]));
    await until(() => node.mesh.storage.status()?.state === 'settled');
    for (const data of [1, 2, 3]) {
      await post(node, '/v2/map.set', { channel: 'board', key: 'a', data });
      await post(node, '/v2/publish', { channel: 'orders', data });
    }

    const page = await browser.newPage({ viewport: { width: 1280, height: 700 } });
    page.on('pageerror', (error) => t.fail(String(error)));
    const url = `http://${node.addresses.api}`;
    await page.goto(`${url}/#storage`);
    await page.getByRole('link', { name: 'orders' }).waitFor();
    if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/map-storage.png` });
    const column = (title: string) => page.locator(`#storage td[data-label="${title}"]`).allInnerTexts();
    // The log of the map starts with a snapshot.
    t.strictSame(await column('Messages'), ['Map\n4 log entries', '3']);
    t.strictSame(await column('Log entries'), ['7']);

    const lines: string[] = [];
    await storedChannels({ api: url, limit: 10 }, (line) => lines.push(line));
    t.match(lines.join('\n'), /^board +map \(log entries: 4\) .*\norders +3 /m);
  },
);
