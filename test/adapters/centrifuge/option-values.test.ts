/** The spellings of a Centrifugo listener's options, and options that a script uses for its own purposes. */
import t, { type Test } from 'tap';
import { quietLog, startNode } from '../../node/cluster.js';
import { ProxyBackend, RawClient } from './proxy-backend.js';
import { SECRET, scripted, shipped, sign, urlOf } from './servers.js';

const listed = (options: Record<string, string | boolean>) =>
  Object.entries(options).map(([name, value]) => ({ name, value }));

const backend = await new ProxyBackend().listen();
const SERVERS = {
  own: scripted(
    t,
    `local greeting = mix.server.option("subscribe_channels")
     function on_rpc() return { greeting, mix.server.option("presence"), mix.server.option("join_leave") } end`,
    { options: listed({ subscribe_channels: 'a,b', presence: 'redis', join_leave: '' }) },
  ),
  sharedPort: scripted(t, 'local lobby = mix.server.option("subscribe_channels") function on_message() end', {
    protocol: 'websocket',
    centrifuge: true,
    centrifugeEntry: shipped().entry,
    options: listed({ subscribe_channels: 'lobby' }),
  }),
  mentioned: scripted(t, '-- option("subscribe_channels")\nfunction on_rpc() return "subscribe_channels" end', {
    options: listed({ subscribe_channels: 'lobby' }),
  }),
  spelled: shipped({
    client_publish: true,
    publish_requires_subscription: 'yes',
    ...backend.options('rpc'),
    rpc_proxy_methods: 'True',
  }),
  noProxy: scripted(t, 'require("access").enforce { timers = "client" } require "proxies" function on_publish() end', {
    options: listed({ publish_proxy: false, token_hmac_secret: SECRET }),
  }),
  unscoped: scripted(t, 'local p = require "proxies" function on_subscribe(r) return p.decide("subscribe", {}) end', {
    options: listed({ ...backend.options('subscribe'), subscribe_proxy_channels: 'asks:*' }),
  }),
};
const lines: { level: string; message: string }[] = [];
const history = [{ channels: ['*'], size: 0, presence: true }];
const node = await startNode('node-1', { servers: Object.values(SERVERS), history }, quietLog(lines));
t.teardown(async () => {
  await node.close();
  backend.close();
});

async function open(t: Test, server: keyof typeof SERVERS, request = {}): Promise<RawClient> {
  const client = await RawClient.open(urlOf(node, Object.keys(SERVERS).indexOf(server)));
  t.teardown(() => client.socket.terminate());
  await client.call('connect', request);
  return client;
}

const isLogged = (text: string): boolean => lines.some(({ message }) => message.includes(text));

t.test('Centrifugo options: a script keeps the options that it reads', async (t) => {
  const client = await open(t, 'own');
  t.equal(await client.outcome('subscribe', { channel: 'news' }), 'ok');
  t.equal(await client.outcome('presence', { channel: 'news' }), 'ok');
  t.strictSame(JSON.parse(await client.call('rpc', { method: 'any' })).rpc.data, ['a,b', 'redis', '']);
  t.ok(isLogged('does not apply the option presence'));
});

t.test('Centrifugo options: the WebSocket script of a shared port keeps its options too', async (t) => {
  t.equal(await (await open(t, 'sharedPort')).outcome('subscribe', { channel: 'news' }), 'ok');
});

t.test('Centrifugo options: an option applies if the script only mentions its name', async (t) => {
  t.equal(await (await open(t, 'mentioned')).outcome('subscribe', { channel: 'news' }), 'error 103');
});

t.test('Centrifugo options: other spellings of a boolean are not channel patterns', async (t) => {
  const client = await open(t, 'spelled');
  t.equal(await client.outcome('publish', { channel: 'news', data: {} }), 'error 103');
  t.equal(await client.outcome('rpc', { method: 'any', data: {} }), 'ok');
});

t.test('Centrifugo options: after access.enforce, "publish_proxy: false" does not replace a rule', async (t) => {
  const client = await open(t, 'noProxy', { token: await sign({ sub: 'ann' }) });
  t.equal(await client.outcome('publish', { channel: 'news', data: {} }), 'error 103');
});

t.test('Centrifugo options: the log explains why a script cannot ask a limited proxy', async (t) => {
  t.equal(await (await open(t, 'unscoped')).outcome('subscribe', { channel: 'news' }), 'error 108');
  t.ok(isLogged('subscribe_proxy_channels does not include the channel'));
});
