/** Follows docs/guides/html.md in a browser, through a shutdown and a crash of the pages' node. */
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { missing } from '../../support/missing.js';
import { browserIsMissing, openGuide, waitForText } from './guide.js';
import { LIBRARIES, librariesAreMissing, withLocalLibraries } from './html/libraries.js';

const PAGES = ['htmx', 'htmx4', 'turbo', 'datastar'];

const skip = browserIsMissing || missing('curl', '--version') || missing('python3', '--version') || librariesAreMissing;

t.test('Guide html: every page shows each message once, through restarts of its node', { skip }, async (t) => {
  const guide = await openGuide(t, 'html', { rewrite: withLocalLibraries });
  symlinkSync(LIBRARIES, join(guide.folder, 'libraries'));
  const [demo] = await Promise.all([guide.startDemo(), guide.startBackend('http.server')]);
  const tabs = [];
  for (const page of PAGES) {
    const tab = await guide.openTab('/');
    const subscribed = tab.waitForResponse((response) => response.url().includes('/sse?'));
    await Promise.all([subscribed, tab.goto(`${tab.url()}${page}.html`)]);
    tabs.push(tab);
  }

  let published = 0;
  const publish = async (): Promise<void> => {
    for (const channel of ['news', 'turbo', 'datastar'])
      t.match(JSON.parse(await guide.run(`"channel":"${channel}"`)), { position: `:${published + 1}` });
    published++;
  };
  const checkLists = async (): Promise<void> => {
    for (const [i, tab] of tabs.entries()) {
      await tab.waitForSelector(`#news li:nth-child(${published})`);
      t.strictSame(await tab.locator('#news > *').allTextContents(), Array(published).fill('We are open'), PAGES[i]);
    }
  };

  await guide.run('"channel":"price"');
  await waitForText(tabs[0], '#price b', '42 EUR');
  await publish();
  await checkLists();
  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    await guide.restartNode(demo, 1, signal, publish);
    await checkLists();
  }
  await publish();
  await checkLists();
  t.equal(await tabs[0].locator('#price').innerHTML(), '<b>42 EUR</b>', 'htmx tells the channels apart');
});
