/** Reaches each state of a listener from a second network namespace, on every client protocol. */
import { connect } from 'node:net';
import { join } from 'node:path';
import t from 'tap';
import { WebSocket } from 'ws';
import { run } from '../../cli/running.js';
import { Hosts, noHosts } from '../../processes/hosts.js';
import { until } from '../../support/until.js';

const skip = noHosts() ?? false;

const OWN_SCRIPTS = {
  'websocket.lua': `
    function on_sse(_, request) return request.channels[1] == "news" end
    function on_message(msg)
      local conn = mix.websocket()
      conn:send(mix.json_decode(msg.data).channel == "news" and not conn:subscribe("news") and '"success":true' or "no")
    end`,
  'tcp.lua': `
    local text = require "protocols.text"
    protocol_input, protocol_decode = text.input, text.decode
    function on_message(line)
      local conn = mix.socket.tcp()
      conn:send(line == "subscribe news" and not conn:subscribe("news") and "ok\\n" or "no\\n")
    end`,
  'centrifuge.lua': 'function on_subscribe(request) if request.channel ~= "news" then return false, 103 end end',
};

/** Resolves with true if the first message that matches `isFinal` matches `accepted`, and with false after a close. */
function askWebSocket(url, request, accepted, isFinal = /./) {
  const socket = new WebSocket(url);
  return new Promise((resolve) => {
    socket.on('open', () => socket.send(request)).on('error', () => resolve(false));
    socket.on('message', (data) => isFinal.test(data) && resolve(accepted.test(data)));
  }).finally(() => socket.terminate());
}

async function askHttp(url, accepted) {
  const response = await fetch(url);
  const reader = response.body.getReader();
  let text = '';
  while (response.ok && !/event: ready|"connect"/.test(text)) text += Buffer.from((await reader.read()).value);
  await reader.cancel();
  return accepted.test(text);
}

function askTcp(host, channel) {
  const socket = connect(7001, host, () => socket.write(`subscribe ${channel}\n`));
  return new Promise((resolve) => {
    socket.on('data', (data) => resolve(String(data) === 'ok\n'));
    socket.on('error', () => {}).on('close', () => resolve(false));
  }).finally(() => socket.destroy());
}

const json = JSON.stringify;
const centrifugoStream = (path, wrap) => (host, channel) =>
  askHttp(
    `http://${host}:7002/connection/${path}?cf_connect=${encodeURIComponent(json(wrap({ subs: { [channel]: {} } })))}`,
    /"subs"/,
  );

/** Each client resolves with true if it has subscribed to the channel. */
const CLIENTS = {
  WebSocket: (host, channel) =>
    askWebSocket(`ws://${host}:7000/`, json({ op: 'subscribe', channel }), /"success":true/),
  SSE: (host, channel) => askHttp(`http://${host}:7000/sse?channel=${channel}`, /ready/),
  TCP: askTcp,
  Centrifugo: (host, channel) =>
    askWebSocket(
      `ws://${host}:7002/connection/websocket`,
      `${json({ id: 1, connect: {} })}\n${json({ id: 2, subscribe: { channel } })}`,
      /"subscribe"/,
      /"id":2/,
    ),
  'Centrifugo over SSE': centrifugoStream('sse', (connect) => ({ id: 1, connect })),
  'unidirectional Centrifugo': centrifugoStream('uni_sse', (connect) => connect),
  "a Centrifugo listener's /sse": (host, channel) => askHttp(`http://${host}:7002/sse?channel=${channel}`, /ready/),
};

async function start(t, settings, entryOf = () => '', more = []) {
  const hosts = new Hosts();
  await hosts.open();
  t.teardown(() => hosts.close());
  const servers = ['websocket', 'tcp', 'centrifuge'].map((protocol, i) => ({
    port: 7000 + i,
    protocol,
    entry: entryOf(protocol),
  }));
  const node = run(t, [`servers=${json([...servers, ...more])}`, ...settings], { under: hosts.on(2) });
  await until(() => node.output.includes('"event":"ready"'));
  return { host: hosts.address(2), states: [...node.output.matchAll(/"state":"([^"]+)"/g)].map(([, state]) => state) };
}

for (const [name, settings, state, readable] of [
  ['a local trial serves nothing', [], 'local trial', []],
  ['clients.insecure opens a trial', ['clients.insecure=true'], 'local trial', ['news', 'user:ann']],
  ['a rule decides', ['clients.subscribe=news'], 'rules', ['news']],
  ["the user's script decides", [], 'script', ['news']],
])
  t.test(`Another machine: ${name}`, { skip }, async (t) => {
    const folder = t.testdir(OWN_SCRIPTS);
    const { host, states } = await start(t, settings, (protocol) =>
      state === 'script' ? join(folder, `${protocol}.lua`) : '',
    );
    t.strictSame(states, [state, state, state]);
    for (const [protocol, subscribes] of Object.entries(CLIENTS))
      for (const channel of ['news', 'user:ann'])
        t.equal(await subscribes(host, channel), readable.includes(channel), `${protocol}: ${channel}`);
  });

t.test("Another machine: Pusher's apps and the read list of streams are rules", { skip }, async (t) => {
  const { host, states } = await start(
    t,
    [`storage.directory=${t.testdir()}`, 'storage.bootstrap=1', 'streams.defaultTtlSeconds=60'],
    undefined,
    [
      { port: 7003, protocol: 'pusher', apps: [{ id: '1', key: 'key', secret: 'secret' }] },
      { port: 7004, protocol: 'durable-streams', read: ['news'], anonymous: true },
    ],
  );
  t.strictSame(states.slice(3), ['rules', 'rules']);
  for (const [channel, isAllowed] of Object.entries({ news: true, 'private-ann': false })) {
    const request = json({ event: 'pusher:subscribe', data: { channel } });
    t.equal(
      await askWebSocket(`ws://${host}:7003/app/key?protocol=7`, request, /succeeded/, /succeeded|error/),
      isAllowed,
    );
  }
  const statusOf = async (name) => (await fetch(`http://${host}:7004/v1/stream/${name}`, { method: 'HEAD' })).status;
  await until(async () => (await statusOf('news')) === 404);
  t.equal(await statusOf('ann'), 403);
});
