/** Runs examples/auction on three real nodes with its own backend, and checks docs/guides/auction.md against it. */
import { fork, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, type ServerResponse } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { Centrifuge } from 'centrifuge';
import t from 'tap';
import { WebSocket } from 'ws';
import { parse } from 'yaml';
import { packagePath } from '../../../src/runtime/package-path.js';
import { DurableCluster } from '../../processes/durable-cluster.js';
import { temporaryDirectory } from '../../support/directories.js';
import { missing } from '../../support/missing.js';
import { NODE } from '../../support/program.js';
import { until } from '../../support/until.js';
import { lumesh } from '../../testing/run-command.js';
import { browserPath, startBrowser } from '../console/browser.js';

const example = packagePath('examples/auction');
const read = (path: string): string => readFileSync(join(example, path), 'utf8');
const ALERT = 'LumeshDeadlinesOverdue';
const OUTAGE_MINUTES = 10;

async function post(url: string, body: object) {
  const headers = { 'content-type': 'application/json' };
  return (await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) })).json();
}

async function startBackend(t, execArgv: string[] = []) {
  const child = fork(join(example, 'backend.mjs'), { execPath: NODE, execArgv, env: { PORT: '0' } });
  t.teardown(() => child.kill('SIGKILL'));
  const [{ port }] = await once(child, 'message');
  return {
    url: `http://127.0.0.1:${port}`,
    use: (url: string, clients?: string) => child.send({ kind: 'lumesh', url, clients }),
  };
}

/** Stands between the nodes and the order service. Each node calls it under its own ID, as in `/node-1/orders`. */
async function startOrderProxy(t, backend: string) {
  const proxy = { url: '', state: 'down' as 'down' | 'withholding' | 'up', forwarded: [], bodies: new Set() };
  const server = createServer(async (request, response) => {
    const [{ state }, body] = [proxy, await text(request)];
    proxy.bodies.add(JSON.stringify(Object.entries(JSON.parse(body)).sort()));
    if (state === 'down') return response.destroy();
    const { status } = await fetch(`${backend}/orders`, { method: 'POST', body });
    proxy.forwarded.push({ node: request.url.split('/')[1], status });
    return state === 'up' && response.writeHead(status).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => void server.close().closeAllConnections());
  proxy.url = `http://127.0.0.1:${server.address().port}`;
  return proxy;
}

/** An order service that completes 20 requests per second in the order of their arrival, even if the sender has disconnected. */
async function startSlowService(t) {
  const lots: string[] = [];
  const queue: ServerResponse[] = [];
  const server = createServer(async (request, response) => {
    lots.push(JSON.parse(await text(request)).lot);
    queue.push(response);
  });
  const worker = setInterval(() => queue.shift()?.writeHead(201).end(), 50);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => {
    clearInterval(worker);
    server.close().closeAllConnections();
  });
  return { lots, url: `http://127.0.0.1:${server.address().port}` };
}

/** Starts three nodes with the example's settings. `advance` moves their wall clocks, which can otherwise be paused. */
async function startCluster(t, orderService: string, { isPaused = true } = {}) {
  const folder = temporaryDirectory(t);
  const [entry, clock] = [join(folder, 'auction.lua'), join(folder, 'clock')];
  copyFileSync(join(example, 'auction.lua'), entry);
  // The clock is the size of a file in seconds, which changes atomically and for all nodes at once.
  writeFileSync(clock, '');
  const preload = `import { statSync } from 'node:fs'; const { now } = Date; Date.now = () => ${isPaused ? Date.now() : 'now()'} + 1000 * statSync('${clock}').size;`;
  const { servers, clients, lua, history } = parse(read('lumesh.yaml'));
  const settings = Object.entries({ clients, history, lua: { ...lua, reloadSeconds: 0.1 } });
  const cluster = new DurableCluster(
    t,
    settings.map(([name, value]) => `${name}=${JSON.stringify(value)}`),
  );
  for (const node of await cluster.add(3)) {
    const options = [{ name: 'order_service', value: `${orderService}/${node.id}` }];
    const server = { ...servers[0], bind: '127.0.0.1', port: 0, entry, options };
    Object.assign(node, { preload, flags: [...node.flags, `servers=${JSON.stringify([server])}`] });
  }
  await cluster.start();
  await cluster.settled();
  const running = () => cluster.nodes.filter(({ isUp }) => isUp);
  const api = (method: string, params = {}) => post(`http://${running()[0].addresses.api}/v2/${method}`, params);
  return {
    cluster,
    running,
    api,
    entry,
    preload,
    advance: (seconds: number) => appendFileSync(clock, ' '.repeat(seconds)),
  };
}

/** Returns the value of every `lumesh_lua_` series of the nodes, with the label `instance` that Prometheus adds. */
async function scrape(nodes): Promise<Map<string, string>> {
  const samples = new Map<string, string>();
  for (const { id, addresses } of nodes) {
    const page = await (await fetch(`http://${addresses.api}/metrics`)).text();
    for (const [, name, labels, value] of page.matchAll(/^(lumesh_lua_\w+)(?:\{(.*)\})? (\S+)$/gm))
      samples.set(`${name}{instance="${id}"${labels ? `,${labels}` : ''}}`, value);
  }
  return samples;
}

/** Evaluates the shipped rules on one scrape per minute. The alert must fire in exactly the given minutes. */
function checkAlert(t, scrapes: Map<string, string>[], isFiring: (minute: number) => boolean): void {
  const names = new Set(scrapes.flatMap((samples) => [...samples.keys()]));
  const input_series = [...names].map((series) => ({
    series,
    values: scrapes.map((samples, i) => samples.get(series) ?? (scrapes[i - 1]?.has(series) ? 'stale' : '_')).join(' '),
  }));
  const promql_expr_test = scrapes.map((_, minute) => ({
    expr: `count by (map) (ALERTS{alertname="${ALERT}",alertstate="firing"})`,
    eval_time: `${minute}m`,
    exp_samples: isFiring(minute) ? [{ labels: '{map="deadlines:lots"}', value: 1 }] : [],
  }));
  const path = join(temporaryDirectory(t), 'test.yml');
  const rule_files = [packagePath('deploy/prometheus/alerts.yml')];
  writeFileSync(path, JSON.stringify({ rule_files, tests: [{ interval: '1m', input_series, promql_expr_test }] }));
  const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', path], { encoding: 'utf8' });
  t.equal(status, 0, `${ALERT} fires during the outage, and ends after it`, { stdout, stderr });
}

t.test('Example auction: passes its Lua tests', async (t) => {
  t.match(lumesh(example, 'test', '--timeout', '60'), { status: 0, stdout: '# 6 passed, 0 failed' });
});

t.test("Guide auction: shows the example's code", async (t) => {
  const page = readFileSync(packagePath('docs/guides/auction.md'), 'utf8');
  const source = read('auction.lua') + read('test/auction_test.lua');
  for (const [, code] of page.matchAll(/```lua\n(.*?)```/gs)) t.ok(source.includes(code), code.split('\n')[0]);
});

t.test('Example auction: stores one order through a reload, an outage and a killed node', async (t) => {
  const backend = await startBackend(t);
  const proxy = await startOrderProxy(t, backend.url);
  const { cluster, running, api, entry, advance } = await startCluster(t, proxy.url);
  const stored = async (channel: string) => JSON.parse((await api('map.get', { channel })).entries?.[0]?.data ?? '{}');
  const bid = async (user: string, amount: number, { addresses }) => {
    const { token } = await post(`${backend.url}/login`, { user });
    const options = { token, websocket: WebSocket, timeout: 60_000 };
    const client = new Centrifuge(`ws://${addresses.clients[0]}/connection/websocket`, options);
    client.connect();
    await client.rpc('bid', { lot: 'vase', amount }).finally(() => client.disconnect());
  };

  backend.use(`http://${cluster.nodes[0].addresses.api}`);
  await until(async () => !(await post(`${backend.url}/lots`, { lot: 'vase', price: 100, seconds: 60 })).error);
  const { ends_at } = await stored('lot:vase');
  await bid('ann', 150, cluster.nodes[1]);
  appendFileSync(entry, '-- A new version.\n');
  await until(async () => (await api('scripts.list')).scripts.filter(({ reloads }) => reloads === 1).length === 3);
  advance(50);
  await bid('bob', 200, cluster.nodes[2]);
  advance(10);
  await until(async () => (await stored('deadlines:lots')).at === ends_at + 20_000, 'the deadline is extended');
  t.has(await stored('lot:vase'), { status: 'open', ends_at: ends_at + 20_000 });

  advance(20);
  const scrapes = [];
  const overdueSeconds = (samples) =>
    [...samples].filter(([name]) => name.includes('deadline_overdue_seconds')).map(([, value]) => Number(value));
  for (let second = 0; second <= OUTAGE_MINUTES * 60; second += 10) {
    if (second > 0) advance(10);
    const now = ends_at + 20_000 + second * 1000;
    await until(async () => (await stored('deadlines:lots')).at > now, 'a due attempt has begun');
    if (second % 60 === 0) scrapes.push(await scrape(running()));
  }
  t.equal((await stored('lot:vase')).status, 'closed');

  // The service returns and stores the order, but the node is killed before it receives the response.
  proxy.state = 'withholding';
  advance(160);
  await until(() => proxy.forwarded.length > 0, 'the order is sent again');
  const sender = cluster.nodes.find(({ id }) => id === proxy.forwarded[0].node);
  await sender.end('SIGKILL');
  proxy.state = 'up';
  advance(160);
  await until(async () => (await api('map.get', { channel: 'deadlines:lots' })).keys === 0, 'the deadline is finished');
  await until(async () => overdueSeconds(await scrape(running())).every((seconds) => seconds === 0));
  scrapes.push(await scrape(running()));

  t.strictSame(await (await fetch(`${backend.url}/orders`)).json(), [{ lot: 'vase', user: 'bob', price: 200 }]);
  t.ok(
    proxy.forwarded.some(({ node, status }) => node !== sender.id && status === 200),
    'another node has repeated the order',
  );
  t.equal(proxy.bodies.size, 1, 'every attempt has the same order');
  t.equal((await stored('lot:vase')).status, 'sold');
  await t.test('alerts', { skip: missing('promtool', '--version') }, async (t) =>
    checkAlert(t, scrapes, (minute) => minute >= 3 && minute <= OUTAGE_MINUTES),
  );
});

t.test(
  'Example auction: sends each of 600 orders once if the lots end together during a rolling restart',
  async (t) => {
    const service = await startSlowService(t);
    const { cluster, running, api, advance } = await startCluster(t, service.url, { isPaused: false });
    const lots = Array.from({ length: 600 }, (_, i) => `lot-${i}`);
    const open = async (lot: string) => {
      const data = { lot, price: 100, seconds: 600 };
      await until(async () => !(await api('scripts.call', { method: 'open', data })).error, `${lot} is open`);
      // The write stands in for a bid, because each user may bid only 10 times per second.
      const state = JSON.stringify({ status: 'open', bidder: 'ann', price: 150, ends_at: Date.now() });
      await until(async () => (await api('map.set', { channel: `lot:${lot}`, key: 'state', data: state })).applied);
    };
    for (let i = 0; i < lots.length; i += 50) await Promise.all(lots.slice(i, i + 50).map(open));
    advance(600);

    for (const node of cluster.nodes) {
      const sent = service.lots.length;
      await until(() => service.lots.length >= Math.min(sent + 60, lots.length), 'the nodes are sending orders');
      t.comment(`${node.id} restarts after ${service.lots.length} orders`);
      t.equal(await node.end('SIGTERM'), 0);
      await cluster.start([node]);
      await cluster.settled();
    }
    await until(
      async () => (await api('map.get', { channel: 'deadlines:lots' })).keys === 0,
      'all deadlines have finished',
    );
    t.strictSame(service.lots.toSorted(), lots.toSorted());
    t.strictSame(
      running().flatMap((node) => node.logged('script_failed')),
      [],
    );
  },
);

t.test(
  'Example auction: two browsers bid, and see the countdown extend',
  { skip: browserPath === null && 'Chromium is not installed' },
  async (t) => {
    const { cluster, advance, preload } = await startCluster(t, (await startSlowService(t)).url);
    const backend = await startBackend(t, ['--import', `data:text/javascript,${preload}`]);
    const { api, clients } = cluster.nodes[0].addresses;
    backend.use(`http://${api}`, clients[0]);
    const browser = await startBrowser();
    t.teardown(() => browser.close());
    const [ann, bob] = [await browser.newPage(), await browser.newPage({ viewport: { width: 360, height: 640 } })];
    const bothShow = (text: string) =>
      Promise.all([ann, bob].map((page) => page.getByText(text, { exact: true }).first().waitFor()));
    // The clocks of the browsers are decades behind, and are paused like those of the nodes.
    for (const page of [ann, bob]) await page.clock.setFixedTime(0);
    // The page must repeat its first request if that fails.
    await ann.route(/\/login/, (route) => route.abort(), { times: 1 });
    await ann.goto(backend.url);
    await bob.goto(backend.url + (await ann.getByText('Bid as Bob').getAttribute('href')));
    await bothShow('This lot has not been opened yet.');
    await ann.getByText('Start the auction').click();
    await bothShow('Nobody has bid yet.');
    await ann.getByRole('button', { name: 'Bid' }).click();
    await bob.getByText('Ann has the highest bid.').waitFor();
    await ann.locator('.good', { hasText: 'You have the highest bid.' }).waitFor();
    t.equal(await bob.getByRole('spinbutton').inputValue(), '11.00', "a rival's bid does not change the amount");
    t.ok(await bob.getByRole('button', { name: 'Bid' }).isDisabled());
    await bob.getByRole('button', { name: '+$5' }).click();
    t.equal(await bob.getByRole('spinbutton').inputValue(), '16.00');

    advance(15);
    for (const page of [ann, bob]) await page.clock.setFixedTime(15_000);
    await bothShow('0:25');
    await bob.getByRole('spinbutton').fill('20.10');
    await bob.getByRole('button', { name: 'Bid' }).click();
    await bothShow('$20.10');
    await bothShow('The bid added 5 s.');
    await bothShow('0:30');
    t.equal(await bob.evaluate('document.documentElement.scrollWidth'), 360);
    await ann.reload();
    await ann.locator('.bad', { hasText: 'Bob has outbid you.' }).waitFor();
    t.match(await ann.getByRole('row').allTextContents(), [/^Bob.*\$20\.10$/, /^Ann \(you\).*\$11\.00$/]);
    advance(30);
    await Promise.all([ann.getByText('Sold to Bob.').waitFor(), bob.getByText('You have won the lot.').waitFor()]);
    t.equal(await ann.getByText('Next lot').getAttribute('href'), '?lot=lot-2&user=Ann');
  },
);
