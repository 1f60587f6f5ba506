/** Proxies that are limited to some channels. The tests of `lumesh migrate` compare the generated patterns with Centrifugo. */
import t from 'tap';
import { startNode } from '../../node/cluster.js';
import { ProxyBackend, RawClient } from './proxy-backend.js';
import { SECRET, scripted, shipped, sign, urlOf } from './servers.js';

const backend = await new ProxyBackend().listen();
const PATTERNS = {
  '* !*:* a:*': ['x', 'a:x', 'ab', 'abb', 'a:b', 'a:b:b', '!x'],
  'a*b*b !x': ['abb', 'a:b:b', '!x'],
  'x a:*:b': ['x', 'a:b:b'],
};
const NAMES = ['x', 'a:x', 'b:x', 'ab', 'abb', 'a:b', 'a:b:b', '!x'];
const enforcing = { ...backend.options('publish'), publish_proxy_channels: 'asks:*', token_hmac_secret: SECRET };
const servers = [
  ...Object.keys(PATTERNS).map((list) =>
    shipped({ ...backend.options('rpc'), rpc_proxy_methods: list, subscribe_channels: list }),
  ),
  scripted(t, 'require("access").enforce { timers = "client" } require "proxies" function on_publish() end', {
    options: Object.entries(enforcing).map(([name, value]) => ({ name, value })),
  }),
];
const node = await startNode('node-1', { servers });
t.teardown(async () => {
  await node.close();
  backend.close();
});

for (const [server, [list, expected]] of Object.entries(PATTERNS).entries())
  t.test(`Centrifugo options: the node and the script select the same names with "${list}"`, async (t) => {
    const client = await RawClient.open(urlOf(node, server));
    t.teardown(() => client.socket.terminate());
    await client.call('connect');
    const [methods, channels]: string[][] = [[], []];
    for (const name of NAMES) {
      if ((await client.outcome('rpc', { method: name, data: {} })) === 'ok') methods.push(name);
      if ((await client.outcome('subscribe', { channel: name })) === 'ok') channels.push(name);
    }
    t.strictSame({ methods, channels }, { methods: expected, channels: expected });
  });

t.test('Centrifugo options: after access.enforce, a channel outside the publish proxy needs a rule', async (t) => {
  const client = await RawClient.open(urlOf(node, servers.length - 1));
  t.teardown(() => client.socket.terminate());
  await client.call('connect', { token: await sign({ sub: 'ann' }) });
  t.equal(await client.outcome('publish', { channel: 'asks:a', data: {} }), 'ok');
  t.equal(await client.outcome('publish', { channel: 'other', data: {} }), 'error 103');
});
