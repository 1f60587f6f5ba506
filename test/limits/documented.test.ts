/** Tests limits of docs/reference/limits.md on each listener that they apply to, at the limit and just above it. */

import { once } from 'node:events';
import { connect } from 'node:net';
import t from 'tap';
import { startStreamNodes } from '../adapters/durable-streams/nodes.js';
import { backend } from '../adapters/pusher/harness.js';
import { startNode } from '../node/cluster.js';
import { loadScript } from '../scripting/harness.js';
import { upgrade } from '../support/raw-web-socket.js';
import { until } from '../support/until.js';
import { EntryPoints, listeners, PATHS } from './entry-points.js';

const history = [{ channels: ['kept.*'], presence: true }];
const api = { maxBodyBytes: 65_536, maxPatterns: 2, maxSubscriptions: 3 };
const [node, tight] = await Promise.all([
  startNode('limits', {
    history,
    api,
    servers: listeners({ maxPayloadBytes: 4096, maxHeaderBytes: 4096, maxSubscriptions: 2, maxPatterns: 1 }),
  }),
  startNode('tight', { servers: listeners({ maxConnections: 2 }) }),
]);
t.teardown(() => Promise.all([node.close(), tight.close()]));
const on = new EntryPoints(node);
const [streamNode] = await startStreamNodes(t, {
  storing: 1,
  listener: { anonymous: true, read: ['*'], write: ['*'], maxHeaderBytes: 4096, maxConnections: 2 },
});
const [streams] = streamNode.addresses.clients;
const { lua, centrifugo, pusher } = on.addresses;

const x = (length: number): string => 'x'.repeat(length);
const names = (count: number, from = 0): string[] => Array.from({ length: count }, (_, i) => `c${from + i}`);
/** Returns the object as JSON of exactly `bytes` bytes. */
const sized = (object: object, bytes: number): string => JSON.stringify(object).padEnd(bytes);
/** Returns the object as JSON, with the string "?" replaced so that the whole has `depth` levels. */
function nested(object: object, depth: number): string {
  const [before, after] = JSON.stringify(object).split('"?"');
  const levels = depth - (before.match(/[[{]/g)!.length - (before.match(/[\]}]/g)?.length ?? 0));
  return `${before}${'['.repeat(levels)}${']'.repeat(levels)}${after}`;
}
const pusherSubscribe = (channel: string) => ({ event: 'pusher:subscribe', data: { channel } });
const connectUrl = (path: string): string => `/connection/${path}`;
const pusherPost = (body: string): Promise<string> => {
  const query = backend({ addresses: { clients: [pusher] } }).createSignedQueryString({
    method: 'POST',
    path: '/apps/1/events',
    body,
  });
  return on.http(pusher, `/apps/1/events?${query}`, body);
};

/** Sends input of the given size and returns the response. */
type Probe = (size: number) => Promise<string>;
interface Check {
  readonly limit: number;
  /** Matches a refusal that names its cause. */
  readonly refusal: RegExp;
  readonly probes: Readonly<Record<string, Probe>>;
  /** The expected response of each probe that passes the limit and then fails for another reason. */
  readonly accepted?: Readonly<Record<string, RegExp>>;
}

/** A response is a success if each of its lines matches one of these. */
const SUCCESSES = [
  /^200 (?!.*"error")/,
  /^(ok|nil|success \d+ fail 0)$/,
  /^\{"E":null,/,
  /^\{"op":"\w+"(?!.*("error"|"success":false))/,
  /^\{"id":\d+,"(connect|subscribe|history)":/,
  /^\{"event":"pusher(:connection_established|:pong|_internal:subscription_succeeded)"/,
  // Redis ends its lines with CRLF, and begins an error with a minus sign.
  /^(?!-).*\r$/,
];
const failuresIn = (response: string): string[] =>
  response
    .replace(/\n$/, '')
    .split('\n')
    .filter((line) => !SUCCESSES.some((success) => success.test(line)));

const NO_RPC_HANDLER = /\{"id":2,"error":\{"code":108,/;
const NO_SESSION = /^404 $/;

const CHECKS: Readonly<Record<string, Check>> = {
  'Channel name or pattern': {
    limit: 1024,
    refusal: /1,?024/,
    accepted: { 'Durable Streams': /^404 The stream does not exist/ },
    probes: {
      WebSocket: (n) => on.lua({ op: 'subscribe', channel: x(n) }),
      SSE: (n) => on.http(lua, `/sse?channel=${x(n)}`),
      TCP: (n) => on.tcp(`subscribe ${x(n)}`),
      'Durable Streams': (n) => on.http(streams, `/v1/stream/${x(n)}`),
      Centrifugo: (n) => on.centrifugo({ id: 2, subscribe: { channel: x(n) } }),
      'Centrifugo API': (n) => on.api('/api/publish', { channel: x(n), data: 1 }),
      HTTP: (n) => on.api('/v1/publish', { channel: x(n), data: 1 }),
      'WebSocket API': (n) => on.webSocketApi({ m: 'mesh.publish', p: { c: x(n), d: '' } }),
      'WebSocket API pattern': (n) => on.webSocketApi({ m: 'mesh.psubscribe', p: { p: [x(n)] } }),
      gRPC: (n) => on.grpc('publish', { channel: x(n) }),
      'gRPC pattern': (n) => on.grpcSubscribe([], [x(n)]),
      Redis: async (n) => await on.redis(['PUBLISH', x(n), 'm']),
      'Redis pattern': (n) => on.redis(['PSUBSCRIBE', x(n)]),
    },
  },
  'Idempotency key': {
    limit: 255,
    refusal: /255/,
    probes: {
      WebSocket: (n) => on.lua({ op: 'publish', channel: 'c', data: '', key: x(n) }),
      'Centrifugo API': (n) => on.api('/api/publish', { channel: 'c', data: 1, idempotency_key: x(n) }),
      HTTP: (n) => on.api('/v1/publish', { channel: 'c', data: 1, idempotencyKey: x(n) }),
      'WebSocket API': (n) => on.webSocketApi({ m: 'mesh.publish', p: { c: 'c', d: '', k: x(n) } }),
      gRPC: (n) => on.grpc('publish', { channel: 'c', key: x(n) }),
    },
  },
  'Queue topic name': {
    limit: 255,
    refusal: /255/,
    probes: { 'WebSocket API': (n) => on.webSocketApi({ m: 'queue.pop', p: { t: [x(n)] } }) },
  },
  'JSON nesting in a request': {
    limit: 1000,
    refusal: /nested more than 1000 levels/,
    accepted: {
      Centrifugo: NO_RPC_HANDLER,
      'Centrifugo emulation': NO_SESSION,
      'Pusher API': /^400 .*data: .*expected string/,
    },
    probes: {
      Centrifugo: (n) => on.centrifugo(nested({ id: 2, rpc: { data: '?' } }, n)),
      'Centrifugo emulation': (n) => on.http(centrifugo, '/emulation', nested({ session: '', data: '', x: '?' }, n)),
      'Centrifugo API': (n) => on.api('/api/publish', nested({ channel: 'c', data: '?' }, n)),
      Pusher: (n) => on.pusher(nested({ event: 'pusher:ping', data: '?' }, n)),
      'Pusher data as text': (n) => on.pusher({ event: 'pusher:ping', data: nested({ x: '?' }, n) }),
      'Pusher API': (n) => pusherPost(nested({ name: 'e', channel: 'c', data: '?' }, n)),
      HTTP: (n) => on.api('/v1/publish', nested({ channel: 'c', data: '?' }, n)),
      'HTTP method': (n) => on.api('/v1/mesh/publish', nested({ c: 'c', d: '', x: '?' }, n)),
      'WebSocket API': (n) => on.webSocketApi(nested({ m: 'mesh.publish', p: { c: 'c', d: '', x: '?' } }, n)),
    },
  },
  'JSON nesting in Lua': {
    limit: 128,
    refusal: /128/,
    probes: { WebSocket: (n) => on.lua(nested({ op: 'ping', x: '?' }, n)) },
  },
  'History read': {
    limit: 10_000,
    refusal: /10,?000/,
    probes: {
      WebSocket: (limit) => on.lua({ op: 'history', channel: 'kept.a', limit }),
      Centrifugo: (limit) =>
        on
          .centrifugo({ id: 2, subscribe: { channel: 'kept.b' } }, { id: 3, history: { channel: 'kept.b', limit } })
          .then((text) => text.replace(/.*\n/, '')),
      'Centrifugo API': (limit) => on.api('/api/history', { channel: 'kept.a', limit }),
      HTTP: (limit) => on.api(`/v1/channels/kept.a/history?limit=${limit}`),
      'WebSocket API': (limit) => on.webSocketApi({ m: 'history', p: { c: 'kept.a', limit } }),
      gRPC: (limit) => on.grpc('history', { channel: 'kept.a', limit }),
    },
  },
  'History offset': {
    limit: 15,
    refusal: /position/,
    probes: {
      HTTP: (n) => on.api(`/v1/channels/kept.a/history?since=a-1:${'1'.repeat(n)}`),
      gRPC: (n) => on.grpc('history', { channel: 'kept.a', since: `a-1:${'1'.repeat(n)}` }),
    },
  },
  'Incoming message size, after decompression': {
    limit: 4096,
    refusal: /too large|size limit|maxPayloadBytes|closed$/,
    accepted: { Centrifugo: NO_RPC_HANDLER, 'Centrifugo emulation': NO_SESSION },
    probes: {
      WebSocket: (n) => on.lua(sized({ op: 'ping' }, n)),
      TCP: (n) => on.tcp('publish c '.padEnd(n - 1, 'x')),
      Centrifugo: (n) => on.centrifugo(sized({ id: 2, rpc: {} }, n)),
      'Centrifugo stream': (n) => on.http(centrifugo, connectUrl('http_stream'), sized({ id: 1, connect: {} }, n)),
      'Centrifugo emulation': (n) => on.http(centrifugo, '/emulation', sized({ session: '', data: '' }, n)),
    },
  },
  'Subscriptions per connection': {
    limit: 2,
    refusal: /maxSubscriptions/,
    probes: {
      WebSocket: (n) => on.lua({ op: 'subscribe', channel: names(n) }),
      SSE: (n) => on.http(lua, `/sse?channel=${names(n).join('&channel=')}`),
      TCP: (n) => on.tcp(...names(n).map((name) => `subscribe ${name}`)),
      Centrifugo: (n) => on.centrifugo(...names(n).map((channel) => ({ id: 2, subscribe: { channel } }))),
      Pusher: (n) => on.pusher(...names(n).map(pusherSubscribe)),
    },
  },
  'Request size': {
    limit: 65_536,
    refusal: /api\.maxBodyBytes/,
    probes: {
      HTTP: (n) => on.api('/v1/publish', sized({ channel: 'c', data: 1 }, n)),
      'Centrifugo API': (n) => on.api('/api/publish', sized({ channel: 'c', data: 1 }, n)),
      'WebSocket API': (n) => on.webSocketApi(sized({ m: 'mesh.publish', p: { c: 'c', d: '' } }, n)),
      // The channel and the field headers take 7 bytes.
      gRPC: (n) => on.grpc('publish', { channel: 'c', data: Buffer.alloc(n - 7) }),
      Redis: (n) => on.redis(['PUBLISH', 'c', x(n === 65_536 ? 65_000 : n)]),
    },
  },
  'Patterns per connection or streaming call': {
    limit: 2,
    refusal: /api\.maxPatterns/,
    probes: {
      'WebSocket API': (n) => on.webSocketApi({ m: 'mesh.psubscribe', p: { p: names(n) } }),
      gRPC: (n) => on.grpcSubscribe([], names(n)),
      Redis: (n) => on.redis(['PSUBSCRIBE', ...names(n)]),
    },
  },
  'Subscriptions per Redis connection': {
    limit: 3,
    refusal: /api\.maxSubscriptions/,
    probes: { Redis: (n) => on.redis(['SUBSCRIBE', ...names(n)]) },
  },
  'Subscriptions per WebSocket connection or streaming gRPC call': {
    limit: 10_000,
    refusal: /at most 10000 channels/,
    probes: {
      'WebSocket API': (n) =>
        on.webSocketApi(
          ...names(Math.ceil(n / 1000)).map((_, i) => ({ m: 'mesh.subscribe', p: { c: names(1000, 1000 * i) } })),
        ),
    },
  },
  'Channels or patterns in one call': {
    limit: 1000,
    refusal: /at most 1000 channels/,
    probes: {
      HTTP: (n) => on.api('/v1/mesh/broadcast', { c: names(n), d: '' }),
      'WebSocket API': (n) => on.webSocketApi({ m: 'mesh.subscribe', p: { c: names(n) } }),
      gRPC: (n) => on.grpcSubscribe(names(n)),
    },
  },
  'Channels in a Centrifugo `broadcast`': {
    limit: 1000,
    refusal: /api\.centrifugoBroadcastChannels/,
    probes: {
      HTTP: (n) => on.api('/api/broadcast', { channels: names(n), data: 1 }),
      batch: (n) => on.api('/api/batch', { commands: [{ broadcast: { channels: names(n), data: 1 } }] }),
    },
  },
  'Calls in a Centrifugo batch': {
    limit: 10_000,
    refusal: /at most 10000/,
    accepted: { HTTP: /^200 \{"replies":\[\{"error":\{"code":104,/ },
    probes: { HTTP: (n) => on.api('/api/batch', { commands: Array(n).fill({}) }) },
  },
  Timers: {
    limit: 10_000,
    refusal: /10000/,
    probes: {
      async Lua(n) {
        const { connect, sendText } = await loadScript(
          t,
          `function on_message()
            local id, err
            for _ = 1, ${n} do id, err = mix.timer.after(600, print) end
            mix.websocket():send(tostring(err))
          end`,
        );
        const connection = connect();
        sendText(connection, '');
        return connection.texts.join();
      },
    },
  },
  'Followed presence channels per WebSocket connection': {
    limit: 1000,
    refusal: /at most 1000 channels/,
    probes: {
      'WebSocket API': (n) =>
        on.webSocketApi(...names(n).map((name) => ({ m: 'presence.follow', p: { c: `kept.${name}` } }))),
    },
  },
};

for (const [row, { limit, refusal, probes, accepted }] of Object.entries(CHECKS)) {
  t.test(`Limits: ${row}`, async (t) => {
    // Epochs and IDs are random, so they could contain the digits of a limit.
    const respond = async (probe: Probe, size: number) =>
      (await probe(size)).replace(/"(epoch|position|client)":"[^"]*"/g, '');
    for (const [name, probe] of Object.entries(probes)) {
      const [atLimit, above] = [await respond(probe, limit), await respond(probe, limit + 1)];
      if (accepted?.[name]) t.match(atLimit, accepted[name], `${name} accepts ${limit}`);
      else t.strictSame(failuresIn(atLimit), [], `${name} accepts ${limit}`);
      t.match(above, refusal, `${name} refuses ${limit + 1}`);
    }
  });
}

t.test('Limits: Pusher names the limit for a large frame or body', async (t) => {
  t.match(await on.pusher(sized({ event: 'pusher:ping' }, 1 << 20)), /close 1009 message too large/);
  t.match(await pusherPost(x(1 << 20)), /^413 .*exceeds \d+ bytes .*maxDataBytes/);
});

t.test('Limits: Request headers', async (t) => {
  const refusal = /^HTTP\/1.1 431 .*maxHeaderBytes/s;
  const cookie = (request: string): string => request.replace('\r\n', `\r\nCookie: ${x(4096)}\r\n`);
  for (const [name, path] of Object.entries(PATHS))
    t.match(await on.raw(on.addresses[name as keyof typeof PATHS], cookie(upgrade(path)), refusal), refusal, name);
  for (const [address, line] of [
    [lua, 'GET /sse?channel=c'],
    [centrifugo, 'GET /connection/uni_sse'],
    [centrifugo, 'POST /emulation'],
    [pusher, 'GET /apps/1/channels'],
    [streams, 'GET /v1/stream/a'],
  ])
    t.match(await on.raw(address, cookie(`${line} HTTP/1.1\r\nHost: localhost\r\n\r\n`), refusal), refusal, line);
});

t.test('Limits: Connections', async (t) => {
  const { addresses } = new EntryPoints(tight);
  const command = '{"id":1,"connect":{}}';
  const stream = `POST /connection/http_stream HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: ${command.length}\r\n\r\n`;
  const isIdle = async (): Promise<boolean> =>
    !/^lumesh_connections\S* [1-9]/m.test(await on.http(addresses.api, '/metrics'));
  await fetch(`http://${streams}/v1/stream/a`, { method: 'PUT' });
  // The second part is sent after all clients have had a response to the first.
  for (const [name, address, accepted, first, second] of [
    ['WebSocket', addresses.lua, /^HTTP\/1.1 101/, '', upgrade()],
    [
      'SSE',
      addresses.lua,
      /^HTTP\/1.1 200(?!.*retry-after)/s,
      '',
      'GET /sse?channel=c HTTP/1.1\r\nHost: localhost\r\n\r\n',
    ],
    ['TCP', addresses.tcp, /^ok/, '', 'subscribe c\n'],
    ['Centrifugo', addresses.centrifugo, /^HTTP\/1.1 101/, '', upgrade(PATHS.centrifugo)],
    ['Centrifugo streams with late bodies', addresses.centrifugo, /^HTTP\/1.1 200/, stream, command],
    ['Pusher', addresses.pusher, /^HTTP\/1.1 101/, '', upgrade(PATHS.pusher)],
    [
      'Durable Streams',
      streams,
      /^HTTP\/1.1 200/,
      '',
      'GET /v1/stream/a?offset=-1&live=sse HTTP/1.1\r\nHost: localhost\r\n\r\n',
    ],
  ] as const) {
    const sockets = names(10).map(() => connect(Number(address.split(':')[1]), '127.0.0.1').on('error', () => {}));
    const exchange = (text: string): Promise<string[]> =>
      Promise.all(
        sockets.map((socket) => {
          if (socket.destroyed) return '';
          socket.write(text);
          return Promise.race([once(socket, 'data'), once(socket, 'close')]).then(String, String);
        }),
      );
    if (first !== '') await exchange(first);
    t.equal((await exchange(second)).filter((text) => accepted.test(text)).length, 2, name);
    for (const socket of sockets) socket.destroy();
    await until(isIdle);
  }
});
