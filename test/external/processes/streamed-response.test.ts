/**
 * Streams a long response to a page in parts, as a language model does. Chromium reads it with EventSource through
 * nginx while the serving node is killed repeatedly. The text must arrive unchanged.
 */
import type { Page } from 'playwright-core';
import t, { type Test } from 'tap';
import { Cluster } from '../../processes/cluster.js';
import type { NodeProcess } from '../../processes/process.js';
import { missing } from '../../support/missing.js';
import { until } from '../../support/until.js';
import { browserPath, startBrowser } from '../console/browser.js';
import { startNginx } from '../proxies.js';

/** Two kills keep the test short. Set the environment variable `KILLS=10` for the full scenario. */
const KILLS = Number(process.env.KILLS ?? 2);
const PARTS_PER_KILL = 100;
const PARTS = KILLS * PARTS_PER_KILL;
const SETTINGS = ['clients.subscribe=ai.*', 'history=[{channels: ["ai.*"], size: 2000}]'];

const skip = browserPath === null ? 'no chromium here' : missing('nginx', '-v');

t.test(
  `Server-sent events: a page receives all ${PARTS} parts while its node is killed ${KILLS} times`,
  { skip, timeout: 600_000 },
  async (t) => {
    const cluster = await Cluster.start(4, SETTINGS);
    t.teardown(() => cluster.stop());
    const page = await openPage(t, cluster);
    const parts = Array.from({ length: PARTS }, (_, i) => (i % 50 === 49 ? `${i}.\n` : `wörd ${i} `));
    let back: Promise<void> = Promise.resolve();
    for (const [i, part] of parts.entries()) {
      if (i % PARTS_PER_KILL === PARTS_PER_KILL / 2) {
        await back;
        // A node counts the connection before the page has the response, and nginx would repeat that request silently.
        const kills = Math.floor(i / PARTS_PER_KILL);
        await until(async () => (await read(page)).opened > kills, 'the page is connected');
        const node = await serving(cluster);
        await node.end('SIGKILL');
        back = node.start().then(() => cluster.agrees());
      }
      await publish(cluster, part, `part ${i}`);
    }
    await back;
    const fullText = parts.join('');
    await until(
      async () => (await read(page)).text.length >= fullText.length,
      'the page has received the complete text',
    );
    const { text, resets, opened } = await read(page);
    t.equal(text, fullText);
    t.strictSame(resets, []);
    t.equal(opened, KILLS + 1, 'the page reconnects after each kill');
  },
);

interface PageState {
  text: string;
  resets: string[];
  opened: number;
}

async function openPage(t: Test, cluster: Cluster): Promise<Page> {
  const ports = cluster.nodes.map(({ addresses }) => Number(addresses.clients[0].split(':')[1]));
  const location = 'proxy_http_version 1.1; proxy_connect_timeout 1s;';
  const url = await startNginx(t, { ports, location, probe: '/' });
  const browser = await startBrowser();
  t.teardown(() => browser.close());
  const page = await browser.newPage();
  await page.route('**/page', (route) => route.fulfill({ contentType: 'text/html', body: '<title>answer</title>' }));
  await page.goto(`${url}/page`);
  await page.evaluate(() => {
    const shown: PageState = { text: '', resets: [], opened: 0 };
    Object.assign(globalThis, { shown });
    const events = new EventSource('/sse?channel=ai.answer');
    events.onopen = () => shown.opened++;
    events.onmessage = ({ data }) => {
      shown.text += data;
    };
    events.addEventListener('reset', (event) => shown.resets.push((event as MessageEvent).data));
  });
  await until(async () => (await read(page)).opened === 1, 'the page is connected');
  return page;
}

const read = (page: Page): Promise<PageState> =>
  page.evaluate(() => (globalThis as unknown as { shown: PageState }).shown);

/** Waits for a node to serve the page's stream and returns it. */
async function serving(cluster: Cluster): Promise<NodeProcess> {
  let found: NodeProcess | undefined;
  await until(async () => {
    for (const node of cluster.nodes) {
      const metrics = await fetch(`http://${node.addresses.api}/metrics`).then((answer) => answer.text());
      if (/^lumesh_connections{protocol="sse"} 1$/m.test(metrics)) found = node;
    }
    return found !== undefined;
  }, 'a node serves the page');
  return found as NodeProcess;
}

/** Publishes through any available node, with an idempotency key so that retries are safe. */
async function publish(cluster: Cluster, d: string, k: string): Promise<void> {
  let turn = 0;
  await until(async () => {
    const node = cluster.nodes[turn++ % cluster.nodes.length];
    if (!node.isUp) return false;
    const body = JSON.stringify({ c: 'ai.answer', d, k });
    const answer = await fetch(`http://${node.addresses.api}/v1/mesh/publish`, { method: 'POST', body }).then(
      (response) => response.json() as Promise<{ E: unknown }>,
      () => ({ E: 'gone' }),
    );
    return answer.E === null;
  }, `part ${k} is published`);
}
