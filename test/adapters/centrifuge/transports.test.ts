/** Tests HTTP streaming, SSE and the unidirectional transports, with emulation requests sent to another node. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { fileURLToPath } from 'node:url';
import { Centrifuge } from 'centrifuge';
import { Centrifuge as ProtobufClient } from 'centrifuge/build/protobuf';
import t from 'tap';
import { WebSocket } from 'ws';
import { RawHttp } from '../../api/live-raw.js';
import { Client, post, startMesh } from '../../node/cluster.js';
import { until } from '../../support/until.js';
import { stopWallClock } from '../wall-clock.js';
import { next, SECRET, scripted, shipped, sign, subscribe } from './servers.js';

const history = [{ channels: ['keep.*'], size: 100, ttlSeconds: 300 }];
const pem = (name: string): string => fileURLToPath(new URL(`../../api/fixtures/first.${name}.pem`, import.meta.url));
const servers = [
  shipped({ client_publish: true }),
  shipped({ token_hmac_secret: SECRET }, { maxPayloadBytes: 4096 }),
  shipped({ client_publish: true }, { tls: { cert: pem('cert'), key: pem('key') } }),
];
const [one, two] = await startMesh(2, { servers, history, clients: { subscribe: ['*'] } });
t.teardown(() => Promise.all([one.close(), two.close()]));

const at = (path: string, node = one, server = 0): string => `http://${node.addresses.clients[server]}${path}`;

for (const [format, build] of [
  ['JSON', Centrifuge],
  ['protobuf', ProtobufClient as unknown as typeof Centrifuge],
] as const) {
  t.test(`HTTP streaming: emulation requests may reach any node (${format})`, async (t) => {
    const endpoint = at('/connection/http_stream');
    const client = new build([{ transport: 'http_stream', endpoint }], { emulationEndpoint: at('/emulation', two) });
    t.teardown(() => client.disconnect());
    client.connect();
    t.match(await next(client, 'connected'), { transport: 'http_stream' });
    const channel = `news.${format}`;
    const [, got] = await subscribe(client, channel);
    const data = format === 'JSON' ? { a: 1 } : Buffer.from('{"a":1}');
    await client.publish(channel, data);
    await post(two, '/v1/mesh/publish', { c: channel, d: '{"a":2}' });
    await until(() => got.length === 2);
    const values = got.map((one) => (format === 'JSON' ? one : JSON.parse(Buffer.from(one as Uint8Array).toString())));
    t.strictSame(values, [{ a: 1 }, { a: 2 }]);
  });
}

t.test('Transports: HTTP streaming and WebSocket work over TLS', async (t) => {
  process.env.NODE_TLS_REJECT_UNAUTHORIZED = '0';
  t.teardown(() => delete process.env.NODE_TLS_REJECT_UNAUTHORIZED);
  const secure = (path: string): string => at(path, one, 2).replace('http', 'https');
  const data = 'x'.repeat(50_000);
  for (const [transport, endpoint] of [
    ['http_stream', secure('/connection/http_stream')],
    ['websocket', secure('/connection/websocket').replace('https', 'wss')],
  ] as const) {
    const options = { websocket: WebSocket, emulationEndpoint: secure('/emulation') };
    const client = new Centrifuge([{ transport, endpoint }], options);
    t.teardown(() => client.disconnect());
    client.connect();
    const [, got] = await subscribe(client, transport);
    await client.publish(transport, data);
    await until(() => got.length === 1);
    t.strictSame(got, [data], transport);
  }
});

/** Reads a streaming HTTP response in pieces that end with a delimiter. */
class ResponseStream {
  private text = '';
  private constructor(private readonly reader: ReadableStreamDefaultReader<Uint8Array>) {}
  static async open(url: string, init: RequestInit = {}): Promise<ResponseStream> {
    const { body } = await fetch(url, init);
    return new ResponseStream((body as ReadableStream<Uint8Array>).getReader());
  }
  async next(end = '\n'): Promise<Record<string, unknown>> {
    return JSON.parse((await this.piece(end)).replace(/^data: /, ''));
  }
  async piece(end: string): Promise<string> {
    while (!this.text.includes(end)) {
      const { value, done } = await this.reader.read();
      if (done) throw new Error(`ended after ${this.text}`);
      this.text += Buffer.from(value).toString();
    }
    const at = this.text.indexOf(end);
    const piece = this.text.slice(0, at);
    this.text = this.text.slice(at + end.length);
    return piece;
  }
  close(): Promise<void> {
    return this.reader.cancel();
  }
}

t.test('Unidirectional transports: subscribe to and recover the channels in the connect request', async (t) => {
  const query = (connect: object): string => `?cf_connect=${encodeURIComponent(JSON.stringify(connect))}`;
  const events = await ResponseStream.open(at(`/connection/uni_sse${query({ subs: { 'keep.a': {}, 'x#5': {} } })}`));
  const { connect } = (await events.next('\n\n')) as { connect: { subs: Record<string, { epoch: string }> } };
  t.strictSame(Object.keys(connect.subs), ['keep.a'], "another user's channel is skipped");
  await post(two, '/v1/mesh/publish', { c: 'keep.a', d: '"first"' });
  t.match(await events.next('\n\n'), { channel: 'keep.a', pub: { data: 'first', offset: 1 } });
  await events.close();
  const subs = { 'keep.a': { recover: true, offset: 0, epoch: connect.subs['keep.a'].epoch } };
  const lines = await ResponseStream.open(at('/connection/uni_http_stream', two), {
    method: 'POST',
    body: JSON.stringify({ subs }),
  });
  t.match(await lines.next(), {
    connect: { subs: { 'keep.a': { recovered: true, publications: [{ data: 'first' }] } } },
  });
  await lines.close();
  const many = Object.fromEntries(Array.from({ length: 2500 }, (_, i) => [`many:${i}`, {}]));
  const all = await ResponseStream.open(at('/connection/uni_http_stream'), {
    method: 'POST',
    body: JSON.stringify({ subs: many }),
  });
  t.equal(Object.keys(((await all.next()) as { connect: { subs: object } }).connect?.subs ?? {}).length, 2500);
  await all.close();
  const socket = await Client.open(two.addresses.clients[0], '/connection/uni_websocket');
  t.teardown(() => socket.close());
  socket.send('{"subs":{"keep.b":{}}}');
  t.match(JSON.parse(await socket.text()), { connect: { subs: { 'keep.b': {} } } });
  await post(one, '/v1/mesh/publish', { c: 'keep.b', d: 'text' });
  t.match(JSON.parse(await socket.text()), { channel: 'keep.b', pub: { data: 'text' } });
});

t.test('SSE transport: runs only the connect command from the URL, which prevents CSRF', async (t) => {
  const listener = await Client.open(one.addresses.clients[0], '/connection/uni_websocket');
  t.teardown(() => listener.close());
  listener.send('{"subs":{"by-url":{}}}');
  await listener.text();
  const commands = '{"id":1,"connect":{}}\n{"id":2,"publish":{"channel":"by-url","data":"first"}}';
  const events = await ResponseStream.open(at(`/connection/sse?cf_connect=${encodeURIComponent(commands)}`));
  t.match(await events.next('\n\n'), { id: 1, connect: {} });
  await post(one, '/v1/mesh/publish', { c: 'by-url', d: '"second"' });
  t.match(JSON.parse(await listener.text()), { pub: { data: 'second' } });
  await events.close();
});

t.test('Unidirectional transports: verify tokens and send the disconnect code', async (t) => {
  const open = async (token: string): Promise<ResponseStream> =>
    ResponseStream.open(at('/connection/uni_http_stream', one, 1), { method: 'POST', body: JSON.stringify({ token }) });
  const good = await open(await sign({ sub: 'ann', channels: ['hers'] }));
  t.match(await good.next(), { connect: { subs: { hers: {} } } });
  await good.close();
  t.match(await (await open('wrong')).next(), { disconnect: { code: 3500 } });
});

t.test('GET /sse: streams and recovers authorized channels on a Centrifugo listener', async (t) => {
  const events = await ResponseStream.open(at('/sse?channel=keep.sse&channel=news'));
  t.match(await events.piece('\n\n'), /^event: ready\nid: .*\nretry: /);
  await post(two, '/v1/mesh/publish', { c: 'keep.sse', d: 'first' });
  const id = /^id: (.*)\ndata: first$/.exec(await events.piece('\n\n'))?.[1] as string;
  await events.close();
  await post(two, '/v1/mesh/publish', { c: 'keep.sse', d: 'second' });
  const headers = { 'last-event-id': id };
  const later = await ResponseStream.open(at('/sse?channel=keep.sse&channel=news&positions=true', two), { headers });
  const missed = (await later.piece('\n\n')).replace(/^id: .*\ndata: /, '');
  t.strictSame(JSON.parse(missed), { channel: 'keep.sse', pub: { data: 'second', offset: 2 } });
  await later.close();
  const refused = await fetch(at('/sse?channel=news&channel=x%235'));
  t.match([refused.status, await refused.text()], [403, 'permission denied\n']);
});

t.test('GET /sse: requires a valid token and closes the stream when it expires', async (t) => {
  const path = '/sse?channel=hers';
  for (const more of ['', '&token=wrong']) t.equal((await fetch(at(path + more, one, 1))).status, 401, more);
  const advance = stopWallClock(t);
  const token = await sign({ sub: 'ann', exp: Math.ceil(Date.now() / 1000) + 2 });
  const events = await ResponseStream.open(at(`${path}&token=${token}`, one, 1));
  t.match(await events.piece('\n\n'), /^event: ready\nretry: /);
  advance(2);
  t.match(await events.piece('\n\n'), /^event: close\ndata: {"code":3005,/);
  const authorization = `Bearer ${await sign({ sub: 'ann' })}`;
  const other = await ResponseStream.open(at(path, one, 1), { headers: { authorization } });
  t.match(await other.piece('\n\n'), /^event: ready\nretry: /);
  await other.close();
});

t.test('GET /sse: calls on_connect, on_subscribe and on_disconnect', async (t) => {
  const lua = `
    function on_connect(id, request)
      if request.headers["X-No"] then return false, 4500, "not you" end
      return { channels = { "granted" } }
    end
    function on_subscribe(request) return request.channel == "free" end
    function on_disconnect(id) mix.mesh.publish("free", "gone") end`;
  const [node] = await startMesh(1, { servers: [scripted(t, lua)] });
  t.teardown(() => node.close());
  const listener = await ResponseStream.open(at('/sse?channel=free', node));
  await listener.piece('\n\n');
  const other = await ResponseStream.open(at('/sse?channel=free&channel=granted', node));
  await other.piece('\n\n');
  for (const no of ['x-no', 'x-yes'])
    t.equal((await fetch(at('/sse?channel=else', node), { headers: { [no]: '1' } })).status, 403, no);
  t.equal(
    await listener.piece('\n\n'),
    'data: gone',
    'on_disconnect runs for the client that connected but could not subscribe',
  );
  await other.close();
  t.equal(await listener.piece('\n\n'), 'data: gone');
});

t.test('HTTP transports: invalid requests get an error status', async (t) => {
  const status = async (path: string, init: RequestInit): Promise<number> =>
    (await fetch(at(path, one, 1), init)).status;
  const emulationRequest = (session: string) => ({ method: 'POST', body: JSON.stringify({ session, data: '{}' }) });
  t.equal(await status('/emulation', emulationRequest('1.x')), 404);
  t.equal(
    await status('/emulation', emulationRequest(`${4294967297n * 5n}.x`)),
    404,
    'the session names an unknown node',
  );
  t.equal(await status('/emulation', { method: 'POST', body: '{' }), 400);
  t.equal(await status('/emulation', { method: 'GET' }), 405);
  t.equal(await status('/connection/http_stream', { method: 'POST', body: 'x'.repeat(5000) }), 413);
  const refused = await fetch(at('/connection/uni_http_stream'), { method: 'POST', body: '{"subs":' });
  t.match(await refused.json(), { disconnect: { code: 3501 } }, 'the response is a complete disconnect message');
  const preflight = await fetch(at('/emulation'), { method: 'OPTIONS', headers: { origin: 'http://a.example' } });
  t.equal(preflight.status, 204);
  t.equal(preflight.headers.get('access-control-allow-origin'), '*');
});

t.test('HTTP transports: answer a request without a body whose headers arrive in two packets', async (t) => {
  const [host, port] = one.addresses.clients[0].split(':');
  const socket = connect({ host, port: Number(port), noDelay: true });
  t.teardown(() => socket.destroy());
  await once(socket, 'connect');
  socket.write('POST /connection/uni_http_stream HTTP/1.1\r\nHost: localhost\r\n');
  // Let the server read the first part before sending the rest.
  for (let i = 0; i < 10; i++) await new Promise(setImmediate);
  socket.write('Content-Length: 0\r\n\r\n');
  let response = '';
  socket.on('data', (chunk) => {
    response += chunk;
  });
  await until(() => response.includes('}'));
  t.match(response, /^HTTP\/1.1 200 [\s\S]*{"connect":/);
});

t.test('WebSocket transport: ignores unknown subprotocols, including Object.prototype names', async (t) => {
  const headers = { 'sec-websocket-protocol': 'constructor, toString, __proto__' };
  const client = await Client.open(one.addresses.clients[0], '/connection/websocket', { headers });
  t.teardown(() => client.close());
  t.match(await client.request({ id: 1, connect: {} }), { id: 1, connect: { ping: 25 } });
});

t.test('Emulation: discards a request with ambiguous framing and the requests behind it', async (t) => {
  const listener = await Client.open(one.addresses.clients[0], '/connection/uni_websocket');
  t.teardown(() => listener.close());
  listener.send('{"subs":{"smuggled":{}}}');
  await listener.text();
  const stream = await ResponseStream.open(at('/connection/http_stream'), {
    method: 'POST',
    body: '{"id":1,"connect":{}}',
  });
  t.teardown(() => stream.close());
  const { connect } = (await stream.next()) as { connect: { session: string } };
  const emulationRequest = (data: string, more = ''): string => {
    const command = JSON.stringify({ id: 2, publish: { channel: 'smuggled', data } });
    const body = JSON.stringify({ session: connect.session, data: command });
    return `POST /emulation HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n${more}\r\n${body}`;
  };
  const port = Number(one.addresses.clients[0].split(':')[1]);
  const inChunks = emulationRequest('first').replace(
    /Content-Length: (\d+)\r\n\r\n(.*)/s,
    (_, size, body) =>
      `Transfer-Encoding: chunked, identity\r\n\r\n${Number(size).toString(16)}\r\n${body}\r\n0\r\n\r\n`,
  );
  const preflight = 'OPTIONS /sse HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\nContent-Length: 5\r\n\r\n';
  for (const first of [emulationRequest('first', 'Content-Length: 5\r\n'), inChunks, preflight]) {
    const client = await RawHttp.open(port);
    client.write(first + emulationRequest('behind'));
    await client.closed;
  }
  t.match(await (await RawHttp.open(port)).request(emulationRequest('third')), { status: 204 });
  t.match(JSON.parse(await listener.text()), { pub: { data: 'third' } });
});

t.test('HTTP transports: close a connection that floods requests or tiny chunks', async (t) => {
  const port = Number(one.addresses.clients[0].split(':')[1]);
  const flood = async (head: string, chunk: string): Promise<void> => {
    const client = await RawHttp.open(port);
    await client.write(head + chunk.repeat(20_000)).closed;
    t.ok(client.socket.bytesRead < 1_000_000, `${client.socket.bytesRead} bytes`);
    client.socket.destroy();
  };
  await flood('', 'OPTIONS /sse HTTP/1.1\r\nHost: localhost\r\n\r\n');
  for (const path of ['/emulation', '/nowhere'])
    await flood(`POST ${path} HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n`, '1\r\nx\r\n');
});

t.test('Unidirectional transports: send disconnect 3001 when the node shuts down', async (t) => {
  const [leaving] = await startMesh(1, { servers: [shipped()] });
  const answer = await ResponseStream.open(at('/connection/uni_sse', leaving));
  t.match(await answer.next('\n\n'), { connect: { ping: 25 } });
  const end = answer.next('\n\n');
  await leaving.close();
  t.match(await end, { disconnect: { code: 3001, reason: 'shutdown' } });
});
