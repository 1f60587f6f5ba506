/** Tests what the console shows about stored channels and an outage. Set SCREENSHOTS to a directory to save the pages. */
import t from 'tap';
import { post, startNode } from '../../node/cluster.js';
import { openWith, TOKEN_SECRET, tokenOf } from '../../node/tokens.js';
import { temporaryDirectory } from '../../support/directories.js';
import { until } from '../../support/until.js';
import { browserPath, startBrowser } from './browser.js';

/** Runs in the browser, and returns the words in tables that are split over two lines. */
function brokenWords(): string[] {
  return [...document.querySelectorAll('article :is(th, td, td *)')]
    .flatMap((element) => [...element.childNodes].filter((node) => node instanceof Text))
    .flatMap((node) =>
      [...node.data.matchAll(/[a-z]+/gi)].flatMap(({ 0: word, index }) => {
        const range = new Range();
        range.setStart(node, index);
        range.setEnd(node, index + word.length);
        return range.getClientRects().length > 1 ? word : [];
      }),
    );
}

t.test('Console: shows stored channels and an outage', { skip: browserPath === null && 'no Chromium' }, async (t) => {
  const directory = temporaryDirectory(t);
  const start = (id: string, seeds: string[] = []) =>
    startNode(id, {
      cluster: { seeds, profile: 'wan' },
      storage: { directory: `${directory}/${id}`, bootstrap: 2 },
      clients: { token: { hmacSecret: TOKEN_SECRET }, subscribe: ['news', 'room', 'user:*'] },
      history: [
        { channels: ['jobs', 'user:*'], durable: true },
        { channels: ['board'], map: {} },
        { channels: ['room'] },
      ],
    });
  let first = await start('node-1');
  let second = await start('node-2', [first.addresses.peers]);
  const stop = () => {
    for (const { mesh } of [first, second]) mesh.stop();
    return Promise.all([first.close(), second.close()]);
  };
  const browser = await startBrowser();
  t.teardown(() => Promise.all([browser.close(), stop()]));
  await until(() => first.mesh.storage.status()?.state === 'settled');
  const users = Array.from({ length: 120 }, (_, i) => `user:${100 + i}`);
  await post(first, '/v2/broadcast', { channels: ['jobs', ...users], data: 'x' });
  await post(first, '/v2/consumers.pull', { channel: 'jobs', consumer: 'workers' });
  await post(first, '/v2/map.set', { channel: 'board', key: 'a', data: 'x' });
  const client = await openWith(first, await tokenOf('ann'));
  for (const channel of ['news', 'room', 'user:219', 'orders:someone-else:2026-03-01'])
    await client.request({ op: 'subscribe', channel });

  const page = await browser.newPage({ viewport: { width: 1200, height: 750 } });
  const open = async (name: string, text: string) => {
    await page.goto(`http://${first.addresses.api}/#${name}`);
    await page.locator(`#${name}`).getByText(text).first().waitFor();
    t.strictSame(await page.evaluate(brokenWords), [], `${name} breaks no words`);
    if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/stored-${name}.png` });
  };
  const column = (title: string) => page.locator(`#channels td[data-label="${title}"]`).allInnerTexts();
  const shows = (channels: string[]) =>
    t.resolves(until(async () => String(await column('Channel')) === String(channels)));

  await open('refusals', 'someone-else');
  await open('channels', 'jobs');
  await shows(['board', 'jobs', 'news', 'room', ...users.slice(0, 96)]);
  t.strictSame((await column('Kind')).slice(0, 5), ['Map', 'Job queue', 'No history', 'History in memory', 'Durable']);
  await page.getByRole('button', { name: 'Next' }).click();
  await shows(users.slice(96));
  await page.getByRole('searchbox').fill('jobs');
  await shows(['jobs']);
  await page.getByRole('searchbox').fill('*:*18');
  await shows(['user:118', 'user:218']);

  await stop();
  first = await start('node-1');
  await open('nodes', 'node-2');
  t.match(await page.locator('#nodes tr.gone').innerText(), /node-2\s+down/);
  await open('events', 'durable channels are unavailable');
  // The Overview page omits a wait in the first minute of a node, so the browser's clock moves the event later.
  await page.clock.setSystemTime(Date.now() - 120_000);
  second = await start('node-2', [first.addresses.peers]);
  await open('overview', 'The outage has ended');
});
