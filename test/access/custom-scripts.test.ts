/**
 * Lists the checks of the bundled scripts. If a user's script does not make the decision to which a check belongs, the node must
 * keep the check or refuse the script.
 */
import t, { type Test } from 'tap';
import { RawClient } from '../adapters/centrifuge/proxy-backend.js';
import { SECRET, scripted, shipped, sign } from '../adapters/centrifuge/servers.js';
import { Client, startNode } from '../node/cluster.js';
import { loadScript } from '../scripting/harness.js';

const listed = (options: object) => Object.entries(options).map(([name, value]) => ({ name, value }));
const KEY = { token_hmac_secret: SECRET };
const PERSONAL = 'function on_connect(_, request) return { channels = { "#" .. request.user } } end';
const PUBLISHER = `
local access = require "access"
function on_message(msg) mix.connection():send(access.refusal(mix.connection(), msg.data, "news") or "allowed") end
`;

const servers = {
  bundled: shipped(KEY),
  personal: scripted(t, PERSONAL, { options: listed(KEY) }),
  deciding: scripted(t, 'function on_subscribe() end', { options: listed(KEY) }),
  anonymous: scripted(t, 'function on_rpc() end'),
  noHandshake: scripted(t, PUBLISHER, { protocol: 'websocket' }),
  ownHandshake: scripted(t, `${PUBLISHER} function on_handshake() end`, { protocol: 'websocket' }),
  noLogin: scripted(t, `require("access").enforce { login = "message" } ${PUBLISHER}`, {
    protocol: 'websocket',
    options: listed(KEY),
  }),
};
type Name = keyof typeof servers;
const node = await startNode('node-1', { servers: Object.values(servers) });
t.teardown(() => node.close());
const addressOf = (name: Name) => node.addresses.clients[Object.keys(servers).indexOf(name)];

async function open(t: Test, name: Name) {
  const client = await RawClient.open(`ws://${addressOf(name)}/connection/websocket`);
  t.teardown(() => client.socket.close());
  return client;
}

async function logIn(t: Test, name: Name, sub?: string) {
  const client = await open(t, name);
  t.equal(await client.outcome('connect', sub ? { token: await sign({ sub }) } : {}), 'ok');
  return client;
}

const RESERVED = ['#ann', 'dialog#ann,cy', '$staff', '$staff#bob', 'dialog#bob#ann', 'dialog#bobby', 'dialog#'];

t.test('Centrifugo script without on_subscribe: "#" and "$" channels stay reserved', async (t) => {
  for (const name of ['bundled', 'personal'] as const) {
    const bob = await logIn(t, name, 'bob');
    for (const channel of RESERVED)
      t.equal(await bob.outcome('subscribe', { channel }), 'error 103', `${name}: ${channel}`);
    for (const channel of ['news', 'dialog#ann,bob', 'dialog#ann#bob', 'price$'])
      t.equal(await bob.outcome('subscribe', { channel }), 'ok', `${name}: ${channel}`);
    for (const channel of ['$staff', '#ann'])
      t.equal(await bob.outcome('subscribe', { channel, token: await sign({ sub: 'bob', channel }) }), 'ok');
  }
});

t.test(
  'Centrifugo script without on_subscribe: an empty entry in a user list admits no anonymous client',
  async (t) => {
    const client = await logIn(t, 'anonymous');
    for (const channel of ['dialog#', 'dialog#ann,'])
      t.equal(await client.outcome('subscribe', { channel }), 'error 103');
  },
);

t.test(
  'Centrifugo script without on_subscribe: the connect command and /sse cannot reach reserved channels',
  async (t) => {
    const token = await sign({ sub: 'bob' });
    const reply = await (await open(t, 'personal')).call('connect', {
      token,
      subs: { '#ann': {}, $staff: {}, news: {} },
    });
    t.strictSame(Object.keys(JSON.parse(reply).connect.subs).sort(), ['#bob', 'news']);
    for (const [channel, status] of Object.entries({ '#ann': 403, $staff: 403, '#bob': 200 })) {
      const response = await fetch(`http://${addressOf('personal')}/sse?${new URLSearchParams({ token, channel })}`);
      await response.body?.cancel();
      t.equal(response.status, status, channel);
    }
  },
);

t.test('Centrifugo script with on_subscribe: decides alone', async (t) => {
  const bob = await logIn(t, 'deciding', 'bob');
  for (const channel of RESERVED) t.equal(await bob.outcome('subscribe', { channel }), 'ok', channel);
});

t.test('Centrifugo script without on_publish: clients cannot publish', async (t) => {
  const bob = await logIn(t, 'personal', 'bob');
  t.equal(await bob.outcome('publish', { channel: 'news', data: {} }), 'error 103');
});

const PROXY = 'http://127.0.0.1:1/unused';

t.test('Centrifugo script: is refused if it lacks the callback that would ask a configured proxy', async (t) => {
  for (const kind of ['connect', 'subscribe']) {
    const settings = { protocol: 'centrifuge', options: listed({ [`${kind}_proxy`]: PROXY }) } as const;
    await t.rejects(loadScript(t, 'require "proxies" function on_rpc() end', settings), {
      message: new RegExp(`option ${kind}_proxy is not enforced.* does not define on_${kind}\\b`),
    });
    await t.resolves(loadScript(t, `require "proxies" function on_${kind}() end`, settings));
  }
});

t.test('Centrifugo script: a reload cannot remove the callback of a proxy', async (t) => {
  const settings = { protocol: 'centrifuge', options: listed({ connect_proxy: PROXY }) } as const;
  const { script, write } = await loadScript(t, 'require "proxies" function on_connect() end', settings);
  write('entry.lua', 'require "proxies" function on_rpc() end');
  script.reload();
  t.match(script.about().refused, /does not define on_connect/);
  t.ok(script.defines('on_connect'));
});

t.test('Centrifugo script: is refused if it ignores a map proxy', async (t) => {
  for (const name of ['map_publish_proxy', 'map_remove_proxy']) {
    const settings = { protocol: 'centrifuge', options: listed({ [name]: PROXY }) } as const;
    for (const lua of [PERSONAL, 'require "proxies" function on_publish() end'])
      await t.rejects(loadScript(t, lua, settings), { message: `option ${name} is not supported; set publish_proxy` });
    await t.resolves(loadScript(t, `function on_publish() return mix.server.option("${name}") end`, settings));
  }
});

async function ask(t: Test, name: Name, action: string, origin?: string) {
  const client = await Client.open(addressOf(name), '/', { origin });
  t.teardown(() => client.close());
  client.send(action);
  return client.text();
}

t.test('WebSocket script without access.handshake: pages of other sites cannot connect to a trial', async (t) => {
  for (const name of ['noHandshake', 'ownHandshake'] as const) {
    await t.rejects(ask(t, name, 'publish', 'https://other.test'), /403/, name);
    t.equal(await ask(t, name, 'publish', 'http://localhost:3000'), 'allowed');
    t.equal(await ask(t, name, 'publish'), 'allowed');
  }
});

t.test('WebSocket script without access.handshake: a client without a token gets no channel', async (t) => {
  for (const action of ['subscribe', 'publish']) t.equal(await ask(t, 'noLogin', action), 'log in first');
});

t.test('WebSocket script without on_sse: server-sent events are disabled', async (t) => {
  const response = await fetch(`http://${addressOf('noLogin')}/sse?channel=news`);
  t.equal(response.status, 404);
  t.match(await response.text(), /does not define on_sse/);
});

t.test(
  'WebSocket and TCP scripts: must call access.enforce under a key, a channel rule or the rate limit',
  async (t) => {
    for (const protocol of ['websocket', 'socket'] as const)
      for (const option of listed({ ...KEY, subscribe: 'a', publish: 'a', publishes_per_second: 1 }))
        await t.rejects(loadScript(t, PUBLISHER, { protocol, options: [option] }), {
          message: `option ${option.name} applies to this listener, so the script must call`,
        });
  },
);
