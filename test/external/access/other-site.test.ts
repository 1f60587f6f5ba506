/** A real browser opens a local trial from a local page, from another site's page, and from a sandboxed frame. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import t from 'tap';
import { startNode } from '../../node/cluster.js';
import { browserPath, startBrowser } from '../console/browser.js';

/** Runs in the page, and reports which kinds of connection open. */
async function tryAll([address, tcpAddress]) {
  const opens = (source) =>
    new Promise((resolve) => {
      source.onopen = () => resolve(true);
      source.onerror = () => resolve(false);
    }).finally(() => source.close());
  return [
    await opens(new WebSocket(`ws://${address}/`)),
    await opens(new WebSocket(`ws://${address}/connection/websocket`)),
    await opens(new EventSource(`http://${address}/sse?channel=user:1001`)),
    await opens(new WebSocket(`ws://${tcpAddress}/`)),
  ];
}

const skip = browserPath === null && 'Chromium is not installed';

t.test("Local trial: serves this machine's pages, but not those of another site", { skip }, async (t) => {
  const local = { port: 0, bind: '127.0.0.1' };
  const node = await startNode('trial', {
    servers: [
      { ...local, centrifuge: true },
      { ...local, protocol: 'socket', entry: 'lua/entry.websocket-in-lua.lua' },
    ],
  });
  t.teardown(() => node.close());
  const pages = createServer((_, response) =>
    response.setHeader('content-type', 'text/html').end('<iframe sandbox="allow-scripts" srcdoc="frame"></iframe>'),
  );
  await once(pages.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => pages.close().closeAllConnections());
  // The name leads to this machine, as it does after DNS rebinding.
  const browser = await startBrowser('--host-resolver-rules=MAP other.test 127.0.0.1');
  t.teardown(() => browser.close());
  const page = await browser.newPage();
  const { clients } = node.addresses;
  const none = [false, false, false, false];

  await page.goto(`http://localhost:${pages.address().port}/`);
  t.strictSame(await page.evaluate(tryAll, clients), [true, true, true, true]);
  t.strictSame(await page.frames()[1].evaluate(tryAll, clients), none, 'a sandboxed frame');
  await page.goto(`http://other.test:${pages.address().port}/`);
  t.strictSame(await page.evaluate(tryAll, clients), none, 'another site');
  await page.goto(`http://${clients[0].replace('127.0.0.1', 'other.test')}/healthz`);
  t.equal(await page.evaluate(async () => (await fetch('/sse?channel=user:1001')).status), 403, 'DNS rebinding');
});
