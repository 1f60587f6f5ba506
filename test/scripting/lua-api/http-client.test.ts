/** Tests mix.http against real HTTP servers. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import { type AddressInfo, createServer as createRawServer } from 'node:net';
import t from 'tap';
import { schema } from '../../../src/config/schema.js';
import { LuaApiError } from '../../../src/scripting/lua-api/module.js';
import {
  durationMs,
  HttpClient,
  type HttpRequest,
  type HttpResponse,
} from '../../../src/scripting/lua-api/network/http-client.js';

type Test = { teardown(fn: () => void): void };
type Handler = (request: IncomingMessage, response: ServerResponse, body: Buffer) => void;
const paths = new Map<string, Handler>();
let sockets = 0;

async function serve(): Promise<string> {
  const server = createServer(async (request, response) => {
    const chunks: Buffer[] = [];
    for await (const chunk of request) chunks.push(chunk as Buffer);
    const path = (request.url ?? '').replace(/\?.*/, '');
    const result = paths.get(path) ?? paths.get('/echo')!;
    result(request, response, Buffer.concat(chunks));
  });
  server.on('connection', () => sockets++);
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => {
    server.closeAllConnections();
    server.close();
  });
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const [base, other] = [await serve(), await serve()];
paths.set('/echo', (request, response, body) => {
  response.setHeader('Content-Type', 'application/json');
  response.end(
    JSON.stringify({
      method: request.method,
      url: request.url,
      headers: request.headers,
      body: body.toString('latin1'),
    }),
  );
});
const to =
  (location: string, status: number, cookie?: string): Handler =>
  (_, response) => {
    if (cookie !== undefined) response.setHeader('set-cookie', cookie);
    response.writeHead(status, { location }).end('moved');
  };
paths.set('/login', to('/home', 302, 'sid=7; Path=/; HttpOnly'));
paths.set('/keep', to('/echo', 307));
paths.set('/away', to(`${other}/echo`, 302));
paths.set('/loop', to('/loop', 301));
paths.set('/mail', to('mailto:x@y', 302));
paths.set('/silent', () => {});
paths.set('/broken', (request) => request.socket.destroy());
paths.set('/large', (_, response) => response.end(Buffer.alloc(5000)));
paths.set('/bytes', (_, response) => response.writeHead(404).end(Buffer.from([0, 255, 128])));

const drops: string[] = [];
const log = { debug() {}, info() {}, warn() {}, error() {} };
const meter = { count: (_: string, __?: number, reason = '') => void drops.push(reason), observe() {} };

function clientWith(settings: object = {}): HttpClient {
  const client = new HttpClient(schema.parse({ lua: { http: settings } }).lua.http, { log, meter });
  t.teardown(() => client.close());
  return client;
}
const client = clientWith();

/** The response with its body parsed as JSON, or the error. */
type Result = Partial<HttpResponse> & { error: string | null; seen?: EchoedRequest };
type EchoedRequest = { method: string; url: string; headers: Record<string, string>; body: string };

async function send(options: Partial<HttpRequest> & { url: string }, by = client): Promise<Result> {
  const response = await by.request({ method: 'GET', ...options });
  if (response instanceof LuaApiError) return { error: response.error };
  const json = response.headers.get('content-type') === 'application/json';
  return { ...response, seen: json ? JSON.parse(response.body.toString()) : null, error: null };
}
const map = (entries: Record<string, string>) => new Map(Object.entries(entries));

t.test('mix.http: sends a User-Agent, which a script can replace', async (t) => {
  t.equal((await send({ url: `${base}/away` })).seen.headers['user-agent'], 'lumesh');
  t.equal((await send({ url: base, headers: map({ 'User-Agent': 'shop' }) })).seen.headers['user-agent'], 'shop');
});

t.test('mix.http: joins repeated response headers, and accepts names that every object has', async (t) => {
  const fields = ['Constructor', 'a', '__proto__', 'b', 'Location', 'c', 'location', 'd'];
  paths.set('/names', (_, response) => response.writeHead(200, fields).end());
  const { error, headers } = await send({ url: `${base}/names` });
  t.equal(error, null);
  t.strictSame(
    ['constructor', '__proto__', 'location'].map((name) => headers?.get(name)),
    ['a', 'b', 'c, d'],
  );
});

t.test('mix.http: sends the method, query, headers, cookies, credentials and body', async (t) => {
  const result = await send({
    method: 'POST',
    url: `${base}/echo?a=1`,
    query: 'b=2&c=%20',
    headers: map({ 'X-Token': 't\xff' }),
    cookies: map({ sid: '1', lang: 'de' }),
    auth: { username: 'ann', password: 'p:w' },
    body: Buffer.from([104, 0, 255]),
  });
  t.match(result, {
    status: 200,
    url: `${base}/echo?a=1&b=2&c=%20`,
    seen: {
      method: 'POST',
      url: '/echo?a=1&b=2&c=%20',
      body: 'h\0\xff',
      headers: {
        'x-token': 't\xff',
        cookie: 'sid=1; lang=de',
        authorization: `Basic ${btoa('ann:p:w')}`,
        'content-length': '3',
      },
    },
  });
  t.match(
    (await send({ url: base.replace('//', '//u:p%40w@') })).seen?.headers.authorization,
    `Basic ${btoa('u:p@w')}`,
  );
});

t.test('mix.http: returns error statuses and binary bodies as normal responses', async (t) => {
  const result = await send({ url: `${base}/bytes` });
  t.match(result, { status: 404, error: null });
  t.strictSame([...(result.body ?? [])], [0, 255, 128]);
});

t.test('mix.http: reuses connections', async (t) => {
  const before = sockets;
  const one = clientWith({ connections: 1 });
  for (let i = 0; i < 10; i++) await send({ url: `${base}/echo` }, one);
  t.equal(sockets - before, 1);
});

t.test('mix.http: follows redirects and sends the cookies that they set', async (t) => {
  const result = await send({
    method: 'POST',
    url: `${base}/login`,
    body: Buffer.from('u=1'),
    headers: map({ 'content-type': 'x/y' }),
  });
  t.match(result, { url: `${base}/home`, seen: { method: 'GET', body: '', headers: { cookie: 'sid=7' } } });
  t.notOk(result.seen?.headers['content-type'], 'a POST redirected to GET has no content type');
  t.strictSame(result.cookies, map({ sid: '7' }));
  t.match(await send({ method: 'POST', url: `${base}/keep`, body: Buffer.from('x') }), {
    seen: { method: 'POST', body: 'x' },
  });
  t.match(await send({ url: `${base}/loop` }), { error: 'stopped after 10 redirects' });
  t.match(await send({ url: `${base}/mail` }), { error: /^invalid redirect location/ });
});

t.test('mix.http: does not send credentials or cookies to another origin', async (t) => {
  const result = await send({
    url: `${base}/away`,
    cookies: map({ a: '1' }),
    auth: { username: 'u', password: 'p' },
    headers: map({ 'x-kept': '1' }),
  });
  t.match(result, { url: `${other}/echo`, seen: { headers: { 'x-kept': '1' } } });
  t.notOk(result.seen?.headers.cookie);
  t.notOk(result.seen?.headers.authorization);
});

/**
 * Starts a server that sends raw responses. Each connection has a list of them, in which null closes the connection.
 */
async function rawServer(t: Test, ...connections: (string | null)[][]) {
  const received: string[] = [];
  let last = -1;
  const server = createRawServer((socket) => {
    const responses = [...connections[++last % connections.length]!];
    socket.on('error', () => undefined);
    socket.on('data', (chunk) => {
      received.push(chunk.toString('latin1'));
      const result = responses.shift() ?? null;
      if (result === null) socket.destroy();
      else socket.write(Buffer.from(result, 'latin1'));
    });
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close());
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, received };
}

const OK = 'HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok';

t.test('mix.http: preserves non-ASCII header bytes and percent-encodes them in a redirect location', async (t) => {
  const { url, received } = await rawServer(
    t,
    ['HTTP/1.1 302 Found\r\nLocation: /m\xc3\xbcll?\xff\r\nSet-Cookie: a=\xc3\xbc\r\nContent-Length: 0\r\n\r\n', OK],
    [OK],
  );
  const one = clientWith({ connections: 1 });
  const result = await send({ url: `${url}/` }, one);
  t.match(result, { status: 200, url: `${url}/m%C3%BCll?%FF` });
  t.match(received.at(-1), /^GET \/m%C3%BCll\?%FF HTTP\/1.1\r\n[\s\S]*cookie: a=\xc3\xbc\r\n/i);
  t.strictSame(result.cookies, map({ a: '\xc3\xbc' }));
});

t.test('mix.http: ignores Content-Length on a 304 response', async (t) => {
  const { url } = await rawServer(
    t,
    ['HTTP/1.1 304 Not Modified\r\nETag: "1"\r\nContent-Length: 5000\r\n\r\n', OK],
    [OK],
  );
  const result = await send({ url });
  t.match(result, { status: 304, error: null, headers: new Map([['etag', '"1"']]) });
  t.equal(result.body?.length, 0);
  t.match(await send({ url }), { status: 200 });
});

t.test('mix.http: stops sending a cookie that a redirect deleted', async (t) => {
  const gone = [
    'b=; Max-Age=0',
    'c=x; Expires=Thu, 01 Jan 1970 00:00:00 GMT',
    'd=; Max-Age=-1; Expires=Tue, 01 Jan 2999 00:00:00 GMT',
  ];
  const validCookies = [
    'e=1; Max-Age=60; Expires=Thu, 01 Jan 1970 00:00:00 GMT',
    'f=',
    '=nameless',
    'g=1; Path=/; HttpOnly',
  ];
  paths.set('/logout', (_, response) => {
    response.setHeader('set-cookie', [...gone, ...validCookies]);
    response.writeHead(302, { location: '/echo' }).end();
  });
  const result = await send({ url: `${base}/logout`, cookies: map({ a: '1', b: '1', c: '1', d: '1' }) });
  t.equal(result.seen?.headers.cookie, 'a=1; e=1; f=; g=1');
  t.strictSame(result.cookies, map({ e: '1', f: '', g: '1' }));
});

t.test('mix.http: retries an idempotent request if the server closed the keep-alive connection', async (t) => {
  const body = Buffer.from('x');
  for (const [method, repeated] of [
    ['GET', true],
    ['PUT', true],
    ['POST', false],
  ] as const) {
    const { url, received } = await rawServer(t, [OK, null], [OK]);
    const one = clientWith({ connections: 1 });
    t.match(await send({ url }, one), { status: 200 });
    const result = await send({ method, url, ...(method === 'GET' ? {} : { body }) }, one);
    if (repeated) t.match(result, { status: 200, error: null }, method);
    else t.match(result, { error: new RegExp(`^POST ${url}: `) }, 'a non-idempotent request fails');
    t.equal(received.filter((text) => text.startsWith(method)).length, (method === 'GET' ? 1 : 0) + (repeated ? 2 : 1));
  }
  const { url, received } = await rawServer(t, [null]);
  t.match(await send({ url }), { error: /^GET / });
  t.equal(received.length, 2, 'the request is retried only once');
});

t.test('mix.http: supports TLS and rejects untrusted certificates', async (t) => {
  const file = (name: string) => readFileSync(new URL(`../../api/fixtures/first.${name}.pem`, import.meta.url));
  const large = Buffer.alloc(1_000_000, 'x');
  const server = createSecureServer({ cert: file('cert'), key: file('key') }, (request, response) =>
    request.pipe(response),
  );
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close());
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  t.match(await send({ url }), { error: `GET ${url}: self-signed certificate` });
  t.match(await send({ url: base.replace('http', 'https') }), { error: /: SSL wrong version number$/ });
  process.env.NODE_TLS_REJECT_UNAUTHORIZED = '0';
  t.teardown(() => delete process.env.NODE_TLS_REJECT_UNAUTHORIZED);
  const trusting = clientWith();
  t.teardown(() => trusting.close());
  const result = await trusting.request({ method: 'POST', url, body: large });
  t.match(result, { status: 200, body: large });
});

t.test('mix.http: returns descriptive errors', async (t) => {
  t.match(await send({ url: `${base}/silent`, timeoutMs: 30 }), { error: `timeout: GET ${base} took over 30 ms` });
  t.match(
    await send({ url: `${base}/silent`, timeoutMs: 0.03 * 1001 }),
    { error: /took over 31 ms$/ },
    'a fractional timeout is rounded up',
  );
  t.match(await send({ url: `${base}/broken` }), { error: new RegExp(`^GET ${base}: `) });
  t.match(await send({ url: 'http://127.0.0.1:1/' }), { error: /ECONNREFUSED/ });
  t.match(await send({ url: 'ftp://x/' }), { error: '"ftp" is not http or https' });
  t.match(await send({ url: '/relative' }), { error: '"/relative" is not an absolute http or https URL' });
  t.match(await send({ url: base, method: 'GET X' }), { error: '"GET X" is not an HTTP method' });
  t.match(await send({ url: base, headers: map({ 'a b': '1' }) }), { error: '"a b" is not a header name' });
  t.match(await send({ url: base, headers: map({ a: '1\r\nb: 2' }) }), { error: /line break/ });
  t.match(await send({ url: base, cookies: map({ a: '1; b=2' }) }), { error: /is not a cookie/ });
  t.match(await send({ url: base, headers: map({ 'content-length': '5' }), method: 'POST', body: Buffer.from('x') }), {
    error: /^POST/,
  });
});

t.test('mix.http: limits the response size and the number of in-flight requests', async (t) => {
  const bounded = clientWith({ maxResponseBytes: 4999, maxPending: 1 });
  const first = send({ url: `${base}/large` }, bounded);
  t.match(await send({ url: `${base}/echo` }, bounded), { error: 'more than 1 requests are in flight' });
  t.strictSame(drops, ['http_full'], 'the drop is counted');
  t.match(await first, { error: 'the response exceeds 4999 bytes (lua.http.maxResponseBytes)' });
  t.match(await send({ url: `${base}/large` }, clientWith({ maxResponseBytes: 5000 })), { status: 200 });
});

t.test('mix.http: close aborts in-flight requests', async (t) => {
  const closing = clientWith();
  const waiting = send({ url: `${base}/silent` }, closing);
  await new Promise(setImmediate);
  closing.close();
  t.match(await waiting, { error: /^GET/ });
});

t.test('mix.http: accepts a timeout as seconds or as a duration string', async (t) => {
  const rows: [number | string, number | null][] = [
    [5, 5000],
    [0.25, 250],
    ['30s', 30_000],
    ['500ms', 500],
    ['1h', 3_600_000],
    ['1m30s', 90_000],
    ['2', 2000],
    ['1.5s', 1500],
    [0, null],
    [-1, null],
    ['', null],
    ['5 s', 5000],
    ['1500us', 1.5],
    ['0s', null],
    ['s', null],
  ];
  for (const [value, expected] of rows) t.equal(durationMs(value), expected, String(value));
});

t.test('mix.http: the timeout covers the TLS handshake and the wait for a connection', async (t) => {
  const silent = createRawServer((socket) => socket.on('error', () => {}).resume()).listen(0, '127.0.0.1');
  await once(silent, 'listening');
  t.teardown(() => silent.close());
  const url = `https://127.0.0.1:${(silent.address() as AddressInfo).port}/`;
  const single = clientWith({ connections: 1 });
  t.match((await send({ url, timeoutMs: 20 }, single)).error, /^timeout/);
  // This request holds the only connection until the client is closed.
  const holding = send({ url, timeoutMs: 3_600_000 }, single);
  t.match((await send({ url, timeoutMs: 20 }, single)).error, /^timeout/);
  const queued = send({ url, timeoutMs: 3_600_000 }, single);
  single.close();
  t.match((await holding).error, /closed/);
  t.match((await queued).error, /closed/);
});

t.test('mix.http: unrequested informational responses are skipped', async (t) => {
  paths.set('/continue', (_, response) => {
    response.writeContinue();
    response.writeProcessing();
    response.end('done');
  });
  const { status, body } = await send({ method: 'POST', url: `${base}/continue`, body: Buffer.from('x') });
  t.strictSame([status, String(body)], [200, 'done']);
});

t.test('mix.http: a password in a URL appears in no error or response', async (t) => {
  t.equal(
    (await send({ url: 'http://ann:s3cret@127.0.0.1:99999/' })).error,
    '"http://***@127.0.0.1:99999/" is not an absolute http or https URL',
  );
  paths.set('/credentials', to(`${other.replace('//', '//ann:s3cret@')}/echo`, 302));
  const { url, seen } = await send({ url: `${base}/credentials` });
  t.strictSame([url, seen?.headers.authorization], [`${other}/echo`, undefined]);
});
