/**
 * A browser opens at most six HTTP/1.1 connections to a server, and pages in its back/forward cache keep theirs. This test checks that
 * the manual's pages release their connections, and that they are current when the user returns to them.
 */
import t from 'tap';
import { luaFolder, post, startMesh } from '../../node/cluster.js';
import { until } from '../../support/until.js';
import { fullBrowserIsMissing, startBrowserWithPageCache } from '../console/browser.js';
import { librariesAreMissing } from './html/libraries.js';
import { HISTORY, LIBRARY_PAGES, PAGES, servePages } from './html/pages.js';

const skip = fullBrowserIsMissing || librariesAreMissing;
const PAGES_VISITED = 7;

/** Records the restore in the tab's storage. */
const RECORD_RESTORE = `<script>
  addEventListener('pageshow', ({ persisted }) => persisted && (sessionStorage.restored = location.search), true);
</script>`;

const browser = skip ? null : await startBrowserWithPageCache();
t.teardown(() => browser?.close());

/** Uses the DevTools protocol directly, because Playwright loses track of a page that is restored from the cache. */
async function openTab(t) {
  const page = await browser!.newPage();
  t.teardown(() => page.close());
  const session = await page.context().newCDPSession(page);
  const evaluate = async (expression: string) => (await session.send('Runtime.evaluate', { expression })).result.value;
  // An evaluation fails if the tab navigates meanwhile.
  const waitFor = (expression: string) => until(() => evaluate(expression).catch(() => false), expression);
  const visit = async (url: string): Promise<void> => {
    await page.goto(url);
  };
  const shows = (text: string) => waitFor(`document.body.innerText.includes("${text}")`);
  return { evaluate, waitFor, visit, shows };
}

for (const { name, html, channel, data } of [...PAGES, ...LIBRARY_PAGES]) {
  t.test(`Back/forward cache: ${name} works on every page, and after the user goes back`, { skip }, async (t) => {
    const origin = await servePages(t, () => page);
    const [node] = await startMesh(1, {
      history: HISTORY,
      servers: [{ port: 0, bind: '127.0.0.1', entry: `${luaFolder}entry.websocket.lua`, origins: [origin] }],
    });
    t.teardown(() => node.close());
    const page = html(`http://${node.addresses.clients[0]}`).replace('<!doctype html>', `$&${RECORD_RESTORE}`);
    const publish = (text: string) => post(node, '/v2/publish', { channel, data: data(text) });
    const connections = async () => JSON.parse(await post(node, '/v2/connections.list', {})).connections;
    const tab = await openTab(t);

    const seen = new Set<string>();
    for (let visited = 1; visited <= PAGES_VISITED; visited++) {
      await tab.visit(`${origin}/?${visited}`);
      let open: string[] = [];
      await until(async () => {
        open = (await connections()).map(({ client }) => client);
        return open.length === 1 && !seen.has(open[0]);
      }, `page ${visited} has the only connection`);
      seen.add(open[0]);
      await publish(`live ${visited}.`);
      await tab.shows(`live ${visited}.`);
    }

    await tab.evaluate('history.back()');
    await tab.waitFor(`sessionStorage.restored === "?${PAGES_VISITED - 1}"`);
    await tab.shows(`live ${PAGES_VISITED}.`);
    await publish('after the return.');
    await tab.shows('after the return.');
    const expected = [`live ${PAGES_VISITED - 1}.`, `live ${PAGES_VISITED}.`, 'after the return.'];
    const text: string = await tab.evaluate('document.body.innerText');
    t.strictSame(text.match(/live [67]\.|after the return\./g), expected);
  });
}
