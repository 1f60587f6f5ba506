/** Runs the console and the browser transports through the nginx configuration of docs/proxies.md. */
import t from 'tap';
import { status } from '../../cli/running.js';
import { luaFolder, startNode } from '../../node/cluster.js';
import { temporaryDirectory } from '../../support/directories.js';
import { missing } from '../../support/missing.js';
import { claimPorts } from '../../support/ports.js';
import { browserPath, startBrowser } from '../console/browser.js';
import { startFront } from '../proxies.js';
import { configureProxy } from './manual.js';

const skip = missing('nginx', '-v') || (browserPath === null && 'Chromium is not installed');
const browser = skip ? null : await startBrowser();
t.teardown(() => browser?.close());

const admin = { username: 'admin', password: 'the password of the admin' };

/** Starts a node behind nginx, and returns the base URLs of its client listener and its API. */
async function startBehindNginx(t, prefix: string) {
  const options = [{ name: 'path', value: prefix || '/' }];
  const node = await startNode('one', {
    access: { users: [admin] },
    clients: { subscribe: ['news'] },
    servers: [{ port: 0, bind: '127.0.0.1', entry: `${luaFolder}entry.websocket.lua`, centrifuge: true, options }],
  });
  t.teardown(() => node.close());
  const [clients, api, grpc] = (await claimPorts(3)).map((port) => `127.0.0.1:${port}`);
  const rewrite = (text: string) =>
    text
      .replace(/10\.0\.0\.\d:(\d+)/g, (_, port) => (port === '6790' ? node.addresses.clients[0] : node.addresses.api))
      .replace('listen 80', `listen ${clients}`)
      .replace('10.0.1.1:6789', api)
      .replace('10.0.1.1:6787', grpc)
      .replace('location /', `location ${text.includes('lumesh_api') ? `${prefix}/` : prefix || '/'}`)
      .replace('http://lumesh_api', prefix ? '$&/' : '$&');
  const command = configureProxy('nginx', temporaryDirectory(t), { backends: true, rewrite });
  await startFront(t, command, async () => (await status(api, '/')) !== 0);
  return { clients: `http://${clients}${prefix}`, api: `http://${api}${prefix}` };
}

/** Subscribes over each transport, and stores a promise of the first message of each in `messages`. */
const subscribeAll = (url: string): string => `{
  const url = '${url}';
  const next = (target, name) => new Promise((resolve) => (target.on ?? target.addEventListener).call(target, name, resolve));
  const events = new EventSource(url + '/sse?channel=news');
  const subscriptions = ['websocket', 'http_stream', 'sse'].map((transport) => {
    const endpoint = (transport === 'websocket' ? url.replace('http', 'ws') : url) + '/connection/' + transport;
    const client = new Centrifuge([{ transport, endpoint }], { emulationEndpoint: url + '/emulation' });
    const subscription = client.newSubscription('news');
    client.on('connected', () => subscription.subscribe()).connect();
    return subscription;
  });
  const received = [next(events, 'message'), ...subscriptions.map((one) => next(one, 'publication'))];
  messages = Promise.all(received).then((all) => all.map(({ data }) => String(data)));
  Promise.all([next(events, 'ready'), ...subscriptions.map((one) => next(one, 'subscribed'))]).then(() => true);
}`;

for (const prefix of ['', '/live'])
  t.test(`Documented nginx: the console publishes to browser clients at ${prefix}/`, { skip }, async (t) => {
    const { clients, api } = await startBehindNginx(t, prefix);
    const [page, client] = [await browser!.newPage({ httpCredentials: admin }), await browser!.newPage()];
    t.teardown(() => Promise.all([page.close(), client.close()]));
    page.setDefaultTimeout(120_000);
    const failures: string[] = [];
    page.on(
      'response',
      (response) => response.status() > 401 && failures.push(`${response.status()} ${response.url()}`),
    );
    const called = page.waitForResponse((response) => response.status() > 401 || response.url().includes('/v2/'));
    await Promise.all([called, page.goto(`${api}#live/news`)]);
    if (!t.strictSame(failures, [], 'the console loads')) return;

    await client.goto(`${clients}/other`);
    await client.addScriptTag({ url: `${api}/centrifuge.js` });
    await client.evaluate(subscribeAll(clients));
    await page.click('#listen-button');
    await page.getByText(/^Listening/).waitFor();
    await page.fill('#publish-data', '42');
    await page.click('#publish button');
    await page.getByText('Delivered to 5 subscribers.').waitFor();
    t.strictSame(await client.evaluate('messages'), Array(4).fill('42'));
    for (const link of await page.evaluate<string[]>(
      '[...document.querySelectorAll(".links a")].map(({ href }) => href)',
    ))
      t.equal((await page.request.get(link)).status(), 200, link);
    t.strictSame(failures, []);
  });
