/** The bundled script against an HTTP proxy backend. Unless a case says otherwise, Centrifugo 6.9.1 gives the same outcome. */
import t from 'tap';
import { loadConfig } from '../../../src/config/load.js';
import { checkScripts } from '../../../src/node/checks/check-script.js';
import { quietLog, startNode } from '../../node/cluster.js';
import { until } from '../../support/until.js';
import { stopWallClock } from '../wall-clock.js';
import { ProxyBackend, type ProxyRequest, RawClient } from './proxy-backend.js';
import { connectBinary, next, SECRET, scripted, shipped, sign, subscribe, urlOf } from './servers.js';

const backend = await new ProxyBackend().listen();
const all = backend.options('connect', 'refresh', 'subscribe', 'sub_refresh', 'publish', 'rpc');
const forwarding = {
  proxy_http_headers: 'cookie, X-Both',
  proxy_emulated_headers: 'X-Emulated, X-Both',
  proxy_include_connection_meta: true,
};
const [PROXIES, TOKENS, TOKENS_AND_REFRESH, CONCURRENT, SCRIPT, LENIENT] = [0, 1, 2, 3, 4, 5];
const origins = ['https://shop.test'];
const servers = [
  shipped({ ...all, ...forwarding }, { origins }),
  shipped({ ...backend.options('rpc'), ...forwarding, token_hmac_secret: SECRET }, { origins }),
  shipped({ ...backend.options('refresh', 'sub_refresh'), token_hmac_secret: SECRET }),
  shipped({ ...all, concurrency: '3' }),
  scripted(
    t,
    `function on_connect(_, request) if request.name == "late" then return { expire_at = 1 } end end
     function on_subscribe() return { expire_at = 1 } end
     function on_publish() return { tags = { 1 } } end
     function on_rpc() return nil, nil, "failed" end`,
  ),
  shipped({ ...all, proxy_allow_empty_response: true, proxy_refresh_grace: '60' }),
];
const logged: { level: string; message: string; fields?: unknown }[] = [];
const history = [{ channels: ['stored.*'], size: 10, presence: true }];
// On a busy machine, the script can take more than the default limit to read a large response.
const lua = { cpuLimitMs: 30_000 };
const node = await startNode('node-1', { servers, history, lua }, quietLog(logged));
t.teardown(async () => {
  await node.close();
  backend.close();
});

const ANN = '{"result":{"user":"ann"}}';
const EXACT = `[${'null,'.repeat(23)}18446744073709551615,1.10,{"a\\"]":"\\\\","b":[ ]},null]`;
const inSeconds = (seconds: number): number => Math.ceil(Date.now() / 1000) + seconds;
const open = (server: number, headers = {}): Promise<RawClient> => RawClient.open(urlOf(node, server), headers);
const last = (): ProxyRequest => backend.requests[backend.requests.length - 1];

function respond(responses: Readonly<Record<string, string | number>>): void {
  backend.requests.length = 0;
  backend.respond = ({ kind }) => responses[kind] ?? (kind === 'connect' ? ANN : '{"result":{}}');
}

async function connected(server: number, request: object = {}, headers = {}): Promise<RawClient> {
  const client = await open(server, headers);
  const outcome = await client.outcome('connect', request);
  if (outcome !== 'ok') throw new Error(`connect failed: ${outcome}`);
  return client;
}

const FAILED = 'error 100 temporary';
const REQUESTS = { connect: {}, subscribe: { channel: 'a' }, publish: { channel: 'a', data: 1 }, rpc: { method: 'm' } };
const REFUSALS: readonly (readonly [response: string | number, outcome: string])[] = [
  [500, FAILED],
  [403, FAILED],
  ['', FAILED],
  ['<html>', FAILED],
  ['[]', FAILED],
  ['{"result":false}', FAILED],
  ['{"result":[]}', FAILED],
  ['{"result":{"b64data":"%"}}', FAILED],
  ['{"error":"no"}', FAILED],
  ['{"error":{"code":"403"}}', FAILED],
  ['{"error":{"code":403,"message":"no"}}', 'error 403'],
  ['{"error":{"code":1000,"temporary":true}}', 'error 1000 temporary'],
  ['{"error":{"code":4000}}', 'error 4000'],
  ['{"result":{},"Error":{"Code":403}}', 'error 403'],
  ['{"disconnect":{"code":4501,"reason":"no"},"result":{}}', 'close 4501'],
  // Centrifugo passes the missing code on as 0.
  ['{"error":{"message":"no"}}', 'error 100'],
  ['{"disconnect":{}}', 'close 3004'],
];

for (const [kind, request] of Object.entries(REQUESTS)) {
  t.test(`Proxies: a failed, malformed or negative ${kind} response refuses the command`, async (t) => {
    const isConnect = kind === 'connect';
    const cases = [
      ...REFUSALS,
      ['{"result":{},"error":null}', 'ok'],
      // Centrifugo allows a subscribe, publish or RPC on these two responses.
      ['{}', isConnect ? 'close 3501' : FAILED],
      ['{"detail":"no"}', isConnect ? 'close 3501' : FAILED],
      ...(isConnect || kind === 'subscribe' ? [['{"result":{"expire_at":1}}', 'error 110']] : []),
      ...(isConnect || kind === 'subscribe' ? [['{"result":{"expire_at":"1"}}', FAILED]] : []),
      ...(isConnect ? ['{"user":true}', '{"channels":"a"}'].map((result) => [`{"result":${result}}`, FAILED]) : []),
    ];
    for (const [response, outcome] of cases) {
      respond({ [kind]: response });
      const client = await (isConnect ? open(PROXIES) : connected(PROXIES));
      t.equal(await client.outcome(kind, request), outcome, `${response}`);
      client.socket.close();
    }
  });
}

t.test('Proxies: a token that the listener cannot verify does not skip the connect proxy', async (t) => {
  respond({});
  t.equal(await (await open(PROXIES)).outcome('connect', { token: 'x' }), 'close 3500');
  t.strictSame(backend.requests, []);
});

t.test('Proxies: proxy_allow_empty_response allows commands on {}, but not a connection', async (t) => {
  respond({ subscribe: '{}', publish: '{}', rpc: '{}' });
  const client = await connected(LENIENT);
  for (const kind of ['subscribe', 'publish', 'rpc'] as const)
    t.equal(await client.outcome(kind, REQUESTS[kind]), 'ok', kind);
  client.socket.close();
  respond({ connect: '{}' });
  t.equal(await (await open(LENIENT)).outcome('connect'), 'close 3501');
});

t.test('Proxies: every HTTP transport refuses a client without a connect decision', async (t) => {
  respond({ connect: '{}' });
  const base = `http://${node.addresses.clients[PROXIES]}`;
  for (const [request, code] of [
    ['{}', 3501],
    ['{"token":"x"}', 3500],
  ] as const) {
    const command = `{"id":1,"connect":${request}}`;
    const responses = [
      await fetch(`${base}/connection/http_stream`, { method: 'POST', body: command }),
      await fetch(`${base}/connection/uni_http_stream`, { method: 'POST', body: request }),
      await fetch(`${base}/connection/sse?cf_connect=${encodeURIComponent(command)}`),
      await fetch(`${base}/connection/uni_sse?cf_connect=${encodeURIComponent(request)}`),
    ];
    for (const response of responses) t.match(await response.text(), `"disconnect":{"code":${code}`, response.url);
  }
  for (const [connect, status] of [
    ['{}', 403],
    ['{"result":{"expire_at":1}}', 401],
    ['{"error":{"code":1000,"temporary":true}}', 503],
  ] as const) {
    respond({ connect });
    t.equal((await fetch(`${base}/sse?channel=a&token=x`)).status, status, connect);
  }
  respond({ connect: '{"error":{"code":1000,"message":"try\\n\\nlater","temporary":true}}' });
  const retried = await fetch(`${base}/sse?channel=a&token=x`, { headers: { accept: 'text/event-stream' } });
  t.match(`${retried.status} ${await retried.text()}`, /^200 retry: \d+\n: try later\n$/, 'an EventSource can retry');
});

t.test('Proxies: payloads arrive byte for byte', async (t) => {
  const result = `{"result":{"data":${EXACT}}}`;
  const connect = `{ "result" : { "user" : "ann" , "data" : ${EXACT} , "subs": {"b": {"data":${EXACT}}} } }`;
  respond({ connect, subscribe: result, publish: result, rpc: result });
  const client = await open(PROXIES);
  t.equal((await client.call('connect')).split(`"data":${EXACT}`).length, 3);
  t.match(await client.call('subscribe', { channel: 'a' }), `"data":${EXACT}`);
  t.match(await client.call('rpc'), `"data":${EXACT}`);
  await client.call('publish', { channel: 'a', data: 'original' });
  t.match(await client.line('"pub"'), `"data":${EXACT}`);
  const large = JSON.stringify(Array.from({ length: 4000 }, (_, i) => ({ i: `"${i}` })));
  respond({ rpc: `{"result":{"data":${large}}}` });
  t.ok((await client.call('rpc')).includes(large), 'a large payload');
});

t.test('Proxies: a publish honors tags, skip_history and idempotency_key', async (t) => {
  respond({});
  const client = await connected(PROXIES);
  const [subscription] = await subscribe(connectBinary(t, urlOf(node, PROXIES)), 'stored.options');
  const published = next(subscription, 'publication');
  await client.call('subscribe', { channel: 'stored.options' });
  const results = ['"tags":{"a":"b"}', '"skip_history":true', '"idempotency_key":"k"', '"idempotency_key":"k"'];
  for (const [data, result] of results.entries()) {
    respond({ publish: `{"result":{${result}}}` });
    t.equal(await client.outcome('publish', { channel: 'stored.options', data }), 'ok');
  }
  const { publications } = JSON.parse(await client.call('history', { channel: 'stored.options', limit: -1 })).history;
  t.strictSame(
    publications.map(({ data, tags }: { data: number; tags?: object }) => [data, tags]),
    [
      [0, { a: 'b' }],
      [2, undefined],
    ],
  );
  t.match(await published, { tags: { a: 'b' }, info: { user: 'ann' } }, 'a Protobuf client gets the tags too');
});

t.test('Proxies: requests carry the transport, channels, meta and only the listed headers', async (t) => {
  respond({ connect: `{"result":{"user":"ann","meta":${EXACT}}}` });
  const headers = { 'X-Emulated': 'client', 'X-Both': 'client', Cookie: 'client', 'X-Other': 'client' };
  const client = await connected(PROXIES, { headers, subs: { a: {} } }, { 'X-Both': 'real', 'X-Other': 'real' });
  t.match(backend.requests[0].body, { transport: 'websocket', protocol: 'json', encoding: 'json', channels: ['a'] });
  await client.call('rpc');
  t.match(last().text, `"meta":${EXACT}`);
  for (const { kind, headers } of backend.requests) {
    const forwarded = [headers['x-emulated'], headers['x-both'], headers.cookie, headers['x-other']];
    t.strictSame(forwarded, ['client', 'real', undefined, undefined], kind);
  }
  const withoutOption = await connected(CONCURRENT);
  await withoutOption.call('rpc');
  t.equal(last().body.meta, undefined);
});

t.test('Proxies: a token client forwards its headers and the meta of its latest token', async (t) => {
  respond({});
  const client = await connected(TOKENS, { token: await sign({ sub: 'ann', meta: [1, null] }) }, { Cookie: 'a=b' });
  await client.call('rpc');
  t.strictSame([last().headers.cookie, last().body.meta], ['a=b', [1, null]]);
  await client.call('refresh', { token: await sign({ sub: 'ann', meta: { role: 'guest' } }) });
  await client.call('rpc');
  t.strictSame(last().body.meta, { role: 'guest' });
});

t.test('Proxies: a connection expires unless the refresh proxy extends it or a grace period is set', async (t) => {
  const advance = stopWallClock(t);
  // Centrifugo treats the last three as an outage and extends the connection.
  const refusals = ['{}', '{"result":{}}', '{"result":{"expire_at":1}}', '{"error":{"code":100}}', '<html>', 403, 503];
  const responses = [...refusals, 503, `{"result":{"expire_at":${inSeconds(600)},"info":"new"}}`];
  backend.respond = ({ kind, body }) => {
    if (kind === 'connect') return `{"result":{"user":"${body.name}","expire_at":${inSeconds(2)}}}`;
    return kind === 'refresh' ? responses[Number(body.user)] : '{"result":{}}';
  };
  const extended = await connected(PROXIES, { name: String(refusals.length + 1) });
  const duringOutage = await connected(LENIENT, { name: String(refusals.length) });
  const refused = await Promise.all(refusals.map((_, i) => connected(PROXIES, { name: String(i) })));
  advance(2);
  for (const [i, client] of refused.entries()) t.equal(await client.closed(), 'close 3005', `${refusals[i]}`);
  await until(() => backend.requests.filter(({ kind }) => kind === 'refresh').length >= responses.length);
  t.equal(await duringOutage.outcome('rpc'), 'ok');
  await extended.call('subscribe', { channel: 'stored.refreshed' });
  t.match(await extended.call('presence', { channel: 'stored.refreshed' }), '"conn_info":"new"');
});

t.test('Proxies: the refresh proxies decide for clients and subscriptions with a token', async (t) => {
  const advance = stopWallClock(t);
  respond({ refresh: '{"result":{"expired":true}}', sub_refresh: '{}' });
  const expiring = await open(TOKENS_AND_REFRESH);
  t.notMatch(await expiring.call('connect', { token: await sign({ sub: 'ann', exp: inSeconds(2) }) }), '"expires"');
  const token = await sign({ sub: 'bob' });
  const client = await connected(TOKENS_AND_REFRESH, { token });
  await client.call('subscribe', {
    channel: '$a',
    token: await sign({ sub: 'bob', channel: '$a', exp: inSeconds(2) }),
  });
  advance(2);
  t.equal(await expiring.closed(), 'close 3005');
  t.match(await client.line('"unsubscribe"'), '"code":2501');
  const proxyCalls = backend.requests.map(({ kind, body }) => `${kind} ${body.user}`);
  t.strictSame(proxyCalls.sort(), ['refresh ann', 'sub_refresh bob']);
  t.equal(await client.outcome('refresh', { token }), 'close 3501', 'a token does not replace the proxy');
});

t.test('Refresh: a token with different channels makes the client reconnect', async (t) => {
  for (const [channels, outcome] of [
    [[], 'close 3010'],
    [['$staff', '$admins'], 'close 3010'],
    [['$staff'], 'ok'],
  ] as const) {
    const client = await connected(TOKENS, { token: await sign({ sub: 'ann', channels: ['$staff'] }) });
    await client.call('subscribe', { channel: 'own' });
    t.equal(await client.outcome('refresh', { token: await sign({ sub: 'ann', channels }) }), outcome);
  }
});

t.test('Refresh: presence shows the info of the new token', async (t) => {
  const token = (info: string): Promise<string> => sign({ sub: 'ann', info, subs: { 'stored.info': { info } } });
  const client = await connected(TOKENS, { token: await token('old') });
  await client.call('refresh', { token: await token('new') });
  t.match(await client.call('presence', { channel: 'stored.info' }), '"conn_info":"new","chan_info":"new"');
});

t.test('Presence: info over the default limit is refused and logged', async (t) => {
  const client = await connected(TOKENS, { token: await sign({ sub: 'ann', info: 'x'.repeat(17_000) }) });
  t.equal(await client.outcome('subscribe', { channel: 'stored.large' }), 'error 106');
  t.match(JSON.stringify(logged), /stored\.large.*at most 16384 bytes/);
});

t.test('Scripts: a failure without a code, a past expiry and invalid tags are refusals', async (t) => {
  t.equal(await (await open(SCRIPT)).outcome('connect', { name: 'late' }), 'error 110');
  const client = await connected(SCRIPT);
  t.equal(await client.outcome('subscribe', { channel: 'a' }), 'error 110');
  t.equal(await client.outcome('publish', { channel: 'a', data: 1 }), FAILED);
  t.equal(await client.outcome('rpc'), FAILED);
});

t.test('Protocol: an empty frame, or an empty command before connect, closes with 3501', async (t) => {
  respond({});
  for (const [client, frame] of [
    [await open(PROXIES), ''],
    [await open(PROXIES), '{}'],
    [await connected(PROXIES), ''],
  ] as const) {
    client.socket.send(frame);
    t.equal(await client.closed(), 'close 3501');
  }
});

t.test('Concurrency: commands overlap up to the limit, but not on the same channel', async (t) => {
  respond({});
  const client = await connected(CONCURRENT);
  const waiting = new Map<unknown, (response: string) => void>();
  backend.respond = ({ body }) => new Promise((resolve) => waiting.set(body.method ?? body.channel, resolve));
  const finish = (name: string): void => waiting.get(name)?.('{"result":{}}');
  const calls = ['a', 'b', 'c', 'd'].map((method) => client.outcome('rpc', { method }));
  await until(() => waiting.size >= 3);
  t.strictSame([...waiting.keys()].sort(), ['a', 'b', 'c']);
  finish('c');
  t.equal(await calls[2], 'ok', 'a later call finishes first');
  await until(() => waiting.has('d'));
  for (const name of ['a', 'b', 'd']) finish(name);
  await Promise.all(calls);

  const commands = ['subscribe', 'unsubscribe', 'presence'].map((name) =>
    client.outcome(name, { channel: 'stored.c' }),
  );
  await until(() => waiting.has('stored.c'));
  finish('stored.c');
  t.strictSame(await Promise.all(commands), ['ok', 'ok', 'error 103']);
});

t.test('Options: an invalid concurrency or proxy option stops the start', async (t) => {
  for (const name of [
    'concurrency',
    'proxy_timeout',
    'proxy_include_connection_meta',
    'proxy_allow_empty_response',
    'proxy_refresh_grace',
  ])
    await t.rejects(startNode('node-2', { servers: [shipped({ [name]: 'many' })] }), new RegExp(`option ${name}`));
});

t.test('Options: the configuration check refuses a proxy that is not an http or https URL', async (t) => {
  const check = async (name: string, url: string): Promise<string[]> => {
    const { problems } = await checkScripts(
      loadConfig({ settings: { servers: [shipped({ [name]: url, subscribe: '*' })] } }),
    );
    return problems.map(({ text }) => text);
  };
  for (const [name, url] of [
    ['connect_proxy', 'backend:3000/connect'],
    ['refresh_proxy', 'ann:PASSWORD@backend/refresh'],
    ['subscribe_proxy', 'grpc://backend:10001'],
    ['sub_refresh_proxy', 'http://:3000'],
    ['publish_proxy', 'http://backend:port/publish'],
    ['rpc_proxy', '/rpc'],
  ]) {
    const [problem] = await check(name, url);
    t.match(problem, `option ${name}: expected an http or https URL`);
    t.notMatch(problem, 'PASSWORD');
  }
  t.strictSame(await check('connect_proxy', 'HTTPS://ann:p%@[::1]:3000/a b?c'), []);
});
