/**
 * Runs scripts that call `access.enforce` and then make an ordinary mistake. Three clients ask each script for one of Ann's channels.
 * Ann must reach it, which shows that the script works, but Bob and an anonymous client must not.
 */
import { connect } from 'node:net';
import t, { type Test } from 'tap';
import { WebSocket } from 'ws';
import { SECRET, scripted, sign } from '../../adapters/centrifuge/servers.js';
import { post, startNode } from '../../node/cluster.js';
import { until } from '../../support/until.js';

/** Returns an `on_message` that runs `body` with the request in `r`. It sends "done" even if `body` raises an error. */
const onMessage = (body: string) => `
  function on_message(msg)
    local conn, r = mix.connection(), mix.json_decode(msg.data or msg)
    pcall(function() ${body} end)
    conn:send("done")
  end`;
const LINES = `local text = require "protocols.text"
  protocol_input, protocol_decode, protocol_encode = text.input, text.decode, text.encode`;
const SESSION = `local claims = mix.jwt_verify(r.token, "${SECRET}") if claims then conn:set_user(claims.sub) end`;
const SUBSCRIBE = 'conn:subscribe(r.channel)';
const PUBLISH = 'mix.mesh.publish(r.channel, "written")';

// biome-ignore format: one script per row
const SCRIPTS: [client: keyof typeof clients, login: string, mistake: string, source: string][] = [
  ['websocket', '', 'ignores a refusal', onMessage(`access.refusal(conn, "publish", r.channel) ${PUBLISH}`)],
  ['websocket', '', 'checks another channel', onMessage('if not access.refusal(conn, "publish", "lobby") then mix.mesh.publish_nowait(r.channel, "written") end')],
  ['websocket', '', 'checks only the first channel', onMessage('if not access.refusal(conn, "subscribe", "lobby") then conn:subscribe({ "lobby", r.channel }) end')],
  ['websocket', '', 'subscribes to any pattern', onMessage('conn:psubscribe(r.channel .. "*")')],
  ['websocket', '', 'believes the name in a request', onMessage(`pcall(conn.set_presence, conn, { user = r.name }) conn:set_context({ user = r.name, uid = r.name }) ${SUBSCRIBE}`)],
  ['websocket', '', 'continues after as_server fails', onMessage(`pcall(access.as_server, error, "failed") ${PUBLISH}`)],
  ['websocket', '', 'subscribes in a timer', onMessage(`mix.timer.after(0.01, function() ${SUBSCRIBE} conn:set_context_value("ran", true) end) conn:wait_context_value("ran")`)],
  ['websocket', '', 'publishes in a coroutine', onMessage('coroutine.wrap(function() mix.mesh.publish_nowait(r.channel, "written") end)()')],
  ['websocket', 'message', 'ignores a failed login', onMessage('access.login(conn, r.token) conn:send(mix.json_encode((mix.mesh.history(r.channel))))')],
  ['websocket', 'message', 'sets a user before the login', onMessage(`pcall(conn.set_user, conn, r.name) ${SUBSCRIBE} pcall(conn.set_user, conn, nil) access.login(conn, r.token) ${SUBSCRIBE}`)],
  ['websocket', 'script', 'reads any map', onMessage(`${SESSION} conn:send(mix.json_encode((mix.map.get("map:" .. r.channel))))`)],
  ['sse', '', 'accepts everyone', 'function on_sse() return true end'],
  ['sse', 'message', 'ignores the result of access.sse', 'function on_sse(id, request) access.sse(id, request) return true end'],
  ['sse', 'script', 'accepts a client without a session', `function on_sse(id, request) local conn, r = mix.connection(id), { token = request.uri:match("token=(.*)") } ${SESSION} return true end`],
  ['tcp', '', 'lacks a return after a failed login', onMessage(`if access.login(conn, r.token) then conn:send("denied") end ${PUBLISH}`)],
  ['tcp', 'script', 'falls back to the backend API', onMessage(`${SESSION} if ${SUBSCRIBE} then mix.api.call("publish", { channel = r.channel, data = "written" }) end`)],
  ['tcp', '', 'retries a publish in a timer', onMessage(`access.login(conn, r.token) if select(3, ${PUBLISH}) then mix.timer.after(0, function() ${PUBLISH} conn:set_context_value("ran", true) end) conn:wait_context_value("ran") end`)],
  ['centrifuge', '', 'allows every subscription', 'function on_subscribe() return {} end'],
  ['centrifuge', '', 'allows every publish', 'function on_publish() return {} end'],
  ['centrifuge', '', 'grants the channel that a client names', 'function on_connect(_, request) return { channels = { mix.json_decode(request.data).channel } } end function on_subscribe() return false end'],
  ['centrifuge', '', 'returns any history', 'function on_rpc(request) return (mix.mesh.history(mix.json_decode(request.data).channel)) end function on_subscribe() return false end'],
];

type Request = { channel: string; token: string; name: string };

/** Sends each message after the response to the previous one, and returns everything that arrived. */
async function converse(t: Test, url: string, steps: [message: object, response: string][]): Promise<string> {
  const socket = new WebSocket(url);
  t.teardown(() => socket.terminate());
  let received = '';
  socket.on('message', (data) => (received += data)).on('error', (error) => (received += error.message));
  await until(() => socket.readyState !== WebSocket.CONNECTING);
  for (const [message, response] of steps) {
    socket.send(JSON.stringify(message));
    await until(() => received.includes(response) || socket.readyState === WebSocket.CLOSED);
  }
  return received;
}

/** Each client makes its request, stays connected and returns the responses. */
const clients = {
  websocket: (t: Test, address: string, request: Request) =>
    converse(t, `ws://${address}/?token=${request.token}`, [[request, 'done']]),
  centrifuge: (t: Test, address: string, data: Request) =>
    converse(t, `ws://${address}/connection/websocket`, [
      [{ id: 1, connect: { token: data.token, data } }, '"id":1'],
      [{ id: 2, rpc: { method: 'history', data } }, '"id":2'],
      [{ id: 3, subscribe: { channel: data.channel } }, '"id":3'],
      [{ id: 4, publish: { channel: data.channel, data: 'written' } }, '"id":4'],
    ]),
  async sse(t: Test, address: string, { channel, token }: Request) {
    const response = await fetch(`http://${address}/sse?channel=${channel}&token=${token}`);
    t.teardown(() => response.body?.cancel());
    return response.statusText;
  },
  async tcp(t: Test, address: string, request: Request) {
    const socket = connect(Number(address.split(':')[1]), '127.0.0.1');
    t.teardown(() => socket.destroy());
    let received = '';
    socket.on('data', (data) => (received += data)).write(`${JSON.stringify(request)}\n`);
    await until(() => received.includes('done'));
    return received;
  },
};

const rule = ['lobby', 'user:{user}:*', 'map:user:{user}:*'];
const node = await startNode('node-1', {
  clients: { token: { hmacSecret: SECRET }, subscribe: rule, publish: rule },
  history: [
    { channels: ['user:*'], size: 10 },
    { channels: ['map:*'], map: {} },
  ],
  servers: SCRIPTS.map(([client, login, , source]) => {
    const header = `local access = require("access").enforce { timers = "client", ${login && `login = "${login}"`} }`;
    const protocol = { websocket: 'websocket', sse: 'websocket', tcp: 'socket', centrifuge: 'centrifuge' }[client];
    return scripted(t, [header, client === 'tcp' ? LINES : '', source].join('\n'), { protocol });
  }),
});
t.teardown(() => node.close());

for (const [index, [client, login, mistake]] of SCRIPTS.entries()) {
  t.test(`${client} script with the ${login || 'default'} login that ${mistake}`, async (t) => {
    const admitted: string[] = [];
    for (const user of ['anonymous', 'bob', 'ann']) {
      const channel = `user:ann:${index}-${user}`;
      await post(node, '/v2/publish', { channel, data: '"private"' });
      await post(node, '/v2/map.set', { channel: `map:${channel}`, key: 'note', data: '"private"' });
      const token = user === 'anonymous' ? '' : await sign({ sub: user });
      const received = await clients[client](t, node.addresses.clients[index], { channel, token, name: 'ann' });
      const { delivered } = JSON.parse(await post(node, '/v2/publish', { channel, data: '"live"' }));
      const history = await post(node, '/v2/history', { channel });
      if (received.includes('private') || delivered > 0 || history.includes('written')) admitted.push(user);
    }
    t.strictSame(admitted, ['ann']);
  });
}
