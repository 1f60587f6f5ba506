/** Tests the published Python and Go clients, and centrifuge-js in a browser over each transport. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import t from 'tap';
import { shipped, urlOf } from '../../../adapters/centrifuge/servers.js';
import { startMesh } from '../../../node/cluster.js';
import { missing } from '../../../support/missing.js';
import { browserPath, startBrowser } from '../../console/browser.js';
import { goBuild } from '../../go.js';

const history = [{ channels: ['keep.*'], size: 100, ttlSeconds: 300, presence: true }];
const [one, two] = await startMesh(2, {
  servers: [shipped({ client_publish: true })],
  clients: { subscribe: ['*'] },
  history,
});
t.teardown(() => Promise.all([one.close(), two.close()]));

const run = promisify(execFile);
const PYTHON = `
import asyncio, json, sys
from centrifuge import Client, SubscriptionEventHandler
async def main():
    binary = sys.argv[1] == "protobuf"
    pack = (lambda value: json.dumps(value).encode()) if binary else (lambda value: value)
    unpack = json.loads if binary else (lambda value: value)
    client = Client(sys.argv[2], use_protobuf=binary)
    got = asyncio.Queue()
    class Handler(SubscriptionEventHandler):
        async def on_publication(self, context): await got.put(context.pub)
    subscription = client.new_subscription("keep.py-" + sys.argv[1], events=Handler())
    await client.connect()
    await subscription.subscribe()
    await subscription.publish(pack({"from": "python"}))
    publication = await got.get()
    stored = await subscription.history(limit=10)
    present = await subscription.presence()
    print(json.dumps([unpack(publication.data), publication.offset, len(stored.publications), len(present.clients)]))
    await client.disconnect()
asyncio.run(main())
`;

const noPython = missing('python3', '-c', 'import centrifuge');
const noGo = missing('go', 'version');
const goClient = join(t.testdir(), 'client');
if (noGo === false) {
  const [build, ...how] = goBuild(fileURLToPath(new URL('go', import.meta.url)), './client', goClient);
  await run(build, how);
}

for (const format of ['json', 'protobuf']) {
  t.test(`centrifuge-python: subscribes, publishes and reads history (${format})`, { skip: noPython }, async (t) => {
    const { stdout } = await run('python3', ['-c', PYTHON, format, urlOf(one)]);
    t.strictSame(JSON.parse(stdout), [{ from: 'python' }, 1, 1, 1]);
  });

  t.test(`centrifuge-go: subscribes, publishes and reads history (${format})`, { skip: noGo }, async (t) => {
    const { stdout } = await run(goClient, [format, urlOf(two)]);
    t.strictSame(JSON.parse(stdout), ['{"from":"go"}', 1, 1, true]);
  });
}

/** Runs in the page: subscribes over one transport, publishes, and resolves with the received publication. */
const FOLLOW = `({ transport, endpoint, emulationEndpoint }) => new Promise((resolve, reject) => {
  const client = new Centrifuge([{ transport, endpoint }], { emulationEndpoint });
  client.on('disconnected', ({ code, reason }) => reject(new Error(code + ' ' + reason)));
  let over;
  client.on('connected', (context) => { over = context.transport; });
  const subscription = client.newSubscription('keep.' + transport);
  subscription.on('publication', ({ data, offset }) => resolve([over, data, offset]));
  subscription.on('subscribed', () => subscription.publish({ from: 'a page' }));
  subscription.subscribe();
  client.connect();
})`;

t.test(
  'centrifuge-js: works in Chromium over WebSocket, HTTP streaming and SSE',
  { skip: browserPath === null && 'no browser is installed' },
  async (t) => {
    const browser = await startBrowser();
    t.teardown(() => browser.close());
    const page = await browser.newPage();
    await page.addScriptTag({ url: `http://${one.addresses.api}/centrifuge.js` });
    const [here, there] = [one.addresses.clients[0], two.addresses.clients[0]];
    for (const [transport, scheme] of [
      ['websocket', 'ws'],
      ['http_stream', 'http'],
      ['sse', 'http'],
    ]) {
      const endpoint = `${scheme}://${here}/connection/${transport}`;
      const emulationEndpoint = `http://${there}/emulation`;
      const browserEvents = await page.evaluate(
        `(${FOLLOW})(${JSON.stringify({ transport, endpoint, emulationEndpoint })})`,
      );
      t.strictSame(browserEvents, [transport, { from: 'a page' }, 1], transport);
    }
  },
);
