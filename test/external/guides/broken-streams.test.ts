/** The manual's pages and the console repair the streams that WebKit and Firefox do not. */
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import t from 'tap';
import { luaFolder, post, startNode } from '../../node/cluster.js';
import { until } from '../../support/until.js';
import { firefoxIsMissing, startFirefox } from './html/firefox.js';
import { librariesAreMissing } from './html/libraries.js';
import { HISTORY, PAGES, servePages } from './html/pages.js';
import { startWebKit, webKitIsMissing } from './html/webkit.js';

/** Lets the test expire the page's timers that watch for heartbeats. WebDriver's own timer is longer. */
const MANUAL_TIMERS = `(() => {
  const { setTimeout: set, clearTimeout: clear } = window;
  const timers = new Set();
  window.setTimeout = (action, ms) => (ms >= 15000 && ms <= 25000 ? timers.add(action) && action : set(action, ms));
  window.clearTimeout = (timer) => timers.delete(timer) || clear(timer);
  window.expireTimers = () => [...timers].forEach((action) => timers.delete(action) && action());
})()`;
const CLICK_DOWNLOAD = `document.body.insertAdjacentHTML('beforeend', '<a id=file href=/download data-turbo=false></a>'),
  file.click()`;

/** Starts a TCP proxy that breaks a connection in the middle of the first message with the text "truncated". */
async function startProxy(t, address: string) {
  const upstreams = new Set<Socket>();
  const streams: Socket[] = [];
  let hasTruncated = false;
  const server = createServer((client) => {
    const upstream = connect(Number(address.split(':')[1]), '127.0.0.1');
    upstreams.add(upstream);
    for (const socket of [client, upstream])
      socket.on('error', () => {}).on('close', () => [client.destroy(), upstream.destroy()]);
    client.pipe(upstream).on('data', (bytes) => {
      const at = hasTruncated ? -1 : bytes.indexOf('truncated');
      hasTruncated ||= at >= 0;
      if (at < 0) client.write(bytes);
      else client.end(bytes.subarray(0, at + 'trunc'.length));
    });
    upstream.on('data', (bytes) => bytes.includes('text/event-stream') && streams.push(upstream));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => {
    server.close();
    for (const socket of upstreams) socket.destroy();
  });
  /** Discards all further output of the latest event stream. */
  const silence = () => streams.at(-1)!.removeAllListeners('data').resume();
  return { address: `127.0.0.1:${server.address().port}`, streams, silence };
}

async function checkPages(t, tab): Promise<void> {
  for (const { name, html, channel, data } of PAGES)
    await t.test(`${name} shows each message once`, async (t) => {
      const origin = await servePages(t, () =>
        html(`http://${proxy.address}`).replace('<!doctype html>', `$&<script>${MANUAL_TIMERS}</script>`),
      );
      const servers = [{ port: 0, bind: '127.0.0.1', entry: `${luaFolder}entry.websocket.lua`, origins: [origin] }];
      const node = await startNode('one', { history: HISTORY, servers });
      t.teardown(() => node.close());
      const proxy = await startProxy(t, node.addresses.clients[0]);
      await tab.goto(origin);
      await until(() => proxy.streams.length > 0, 'the page has connected');
      const items = () => tab.evaluate("[...document.querySelectorAll('#news li')].map((one) => one.textContent)");
      const published: string[] = [];
      async function check(text: string): Promise<void> {
        published.push(text);
        await post(node, '/v2/publish', { channel, data: data(text) });
        await until(async () => (await items()).length >= published.length, `the page shows "${text}"`);
        t.strictSame(await items(), published, text);
      }

      await check('first');
      const stream = proxy.streams.at(-1)!;
      await tab.evaluate(CLICK_DOWNLOAD);
      await until(() => stream.destroyed, 'the browser has abandoned the stream');
      await tab.evaluate('expireTimers()');
      await check('after a download');
      proxy.silence();
      await tab.evaluate('expireTimers()');
      await check('after silence');
      await check('truncated');
    });
}

t.test('Broken streams in WebKit', { skip: webKitIsMissing || librariesAreMissing }, async (t) => {
  const tab = await startWebKit(t);
  await checkPages(t, tab);

  await t.test("the console's Live page listens after a login, and replaces a silent stream", async (t) => {
    const node = await startNode('one', { access: { users: [{ username: 'ann', password: 'the-password-of-ann' }] } });
    t.teardown(() => node.close());
    const proxy = await startProxy(t, node.addresses.api);
    const waitFor = (code: string) => until(() => tab.evaluate(`Boolean(${code})`), code);
    await tab.goto(`http://ann:the-password-of-ann@${proxy.address}/#live/news`);
    await waitFor("document.querySelector('#listen-channels')?.value");
    await tab.evaluate(`${MANUAL_TIMERS}, document.querySelector('#listen-button').click()`);
    for (const count of [1, 2]) {
      await waitFor("document.querySelector('#listen-state').textContent.endsWith('counts as a subscriber.')");
      await waitFor("!document.querySelector('#publish button').disabled");
      await tab.evaluate("document.querySelector('#publish button').click()");
      await waitFor(`document.querySelectorAll('#messages pre').length === ${count}`);
      t.equal(proxy.streams.length, count);
      proxy.silence();
      await tab.evaluate('expireTimers()');
    }
  });
});

t.test('Broken streams in Firefox', { skip: firefoxIsMissing || librariesAreMissing }, async (t) => {
  const browser = await startFirefox();
  t.teardown(() => browser.close());
  await checkPages(t, await browser.newPage());
});
