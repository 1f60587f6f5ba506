/** Runs the script of the page that `lumesh demo` serves, with centrifuge-js and a real node. */
import { runInNewContext } from 'node:vm';
import { Centrifuge } from 'centrifuge';
import { Lumesh } from 'lumesh-client';
import t from 'tap';
import WebSocket from 'ws';
import { instructions } from '../../src/cli/demo/instructions.js';
import { signClientToken } from '../../src/node/clients/client-token.js';
import { loadSettings, startNode } from '../node/cluster.js';
import { until } from '../support/until.js';

const TOKENS = { token: { hmacSecret: 'a-secret-that-only-this-test-uses' }, subscribe: ['user:{user}'] };
const PATH = [{ name: 'path', value: '/live' }];

async function openPage(t, { clients = {}, server = {}, user = '1001', ttlSeconds = 600, cancel = false }) {
  const settings = { clients, servers: [{ port: 0, bind: '127.0.0.1', protocol: 'centrifuge', ...server }] };
  const [loaded, node] = [loadSettings('node-1', settings), await startNode('node-1', settings)];
  t.teardown(() => node.close());
  const token = clients === TOKENS && (await signClientToken(loaded.config, { listener: 0, user, ttlSeconds }));
  const text = await instructions([node.addresses], [1], loaded);
  const html = await (await fetch(/http\S+messages\.html/.exec(text)![0])).text();
  const shown: string[] = [];
  const opened: Centrifuge[] = [];
  t.teardown(() => {
    for (const client of opened) client.disconnect();
  });
  runInNewContext(/<script>(.*)<\/script>/s.exec(html)![1], {
    prompt: () => (cancel ? null : token),
    document: { createElement: () => null, body: { append: (value) => shown.push(value) } },
    Centrifuge: class extends Centrifuge {
      constructor(url, options) {
        super(url, { ...options, websocket: WebSocket });
        opened.push(this);
      }
    },
  });
  return { text, shown, opened, lumesh: new Lumesh({ url: `http://${node.addresses.api}` }) };
}

for (const [condition, options] of Object.entries({
  'without tokens': {},
  'with tokens': { clients: TOKENS },
  'under a path': { server: { options: PATH } },
  'on a combined listener': { server: { protocol: 'websocket', centrifuge: true, options: PATH } },
}))
  t.test(`Demo: the sample page shows a message ${condition}`, async (t) => {
    const { text, shown, opened, lumesh } = await openPage(t, options);
    t.equal(text.includes('npx lumesh token --sub 1001 --listener 0'), 'clients' in options);
    await opened[0].getSubscription('user:1001')!.ready(30_000);
    await lumesh.publish('user:1001', { order: 7 });
    await until(() => shown.length > 0, 'the page shows the message');
    t.strictSame(shown, ['{"order":7}']);
  });

t.test('Demo: offers no page that the origins of the listener would refuse', async (t) => {
  const settings = {
    servers: [{ port: 0, bind: '127.0.0.1', protocol: 'centrifuge', origins: ['http://localhost:3000'] }],
  };
  const node = await startNode('node-1', settings);
  t.teardown(() => node.close());
  t.notMatch(await instructions([node.addresses], [1], loadSettings('node-1', settings)), 'messages.html');
});

for (const [options, reason] of [
  [{ user: '1002' }, 'permission denied'],
  [{ ttlSeconds: -3600 }, 'token expired'],
  [{ cancel: true }, 'a token is required'],
] as const)
  t.test(`Demo: the sample page shows the refusal "${reason}"`, async (t) => {
    const { shown, opened } = await openPage(t, { clients: TOKENS, ...options });
    await until(() => shown.length > 0, 'the page shows the refusal');
    t.match(shown[0], reason);
    t.equal(opened.length, 1, 'the page tries no other node');
  });
