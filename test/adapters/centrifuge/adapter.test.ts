/** Tests the adapter at the byte level: malformed commands, timers and random input. */
import { fileURLToPath } from 'node:url';
import { loadSync, type MessageTypeDefinition } from '@grpc/proto-loader';
import t from 'tap';
import type { Client } from '../../../src/adapters/centrifuge/client.js';
import { PLAIN } from '../../../src/adapters/centrifuge/grant.js';
import { JsonFormat } from '../../../src/adapters/centrifuge/wire/codec.js';
import {
  IDLE,
  INBOUND_OVERFLOW,
  RESTART,
  requestedClose,
  SLOW_CONSUMER,
  TOO_LARGE,
} from '../../../src/listeners/close-reasons.js';
import fc from '../../support/property.js';
import { until } from '../../support/until.js';
import { FakeNode, FakeSocket } from './fake-node.js';
import { SECRET, sign } from './servers.js';

const MALFORMED_COMMANDS: readonly (readonly [what: string, line: string, reason: RegExp])[] = [
  ['text', 'hello', /not JSON/],
  ['a list', '[]', /must be an object/],
  ['an unknown method', '{"id":2,"dance":{}}', /no known method/],
  ['a request that is not an object', '{"id":2,"subscribe":"news"}', /subscribe must be an object/],
  ['an id that is not a number', '{"id":"2","subscribe":{"channel":"a"}}', /id must be a number/],
  ['an id over 32 bits', '{"id":4294967296,"subscribe":{"channel":"a"}}', /id must be a number/],
  ['no id', '{"subscribe":{"channel":"a"}}', /subscribe command has no "id"/],
  ['no channel', '{"id":2,"subscribe":{}}', /subscribe command has no/],
  ['a channel that is a number', '{"id":2,"subscribe":{"channel":7}}', /subscribe.channel must be a string/],
  ['a second connect', '{"id":2,"connect":{}}', /already connected/],
  [
    'an offset below 0',
    '{"id":2,"subscribe":{"channel":"a","recover":true,"offset":-1}}',
    /offset must be a non-negative integer/,
  ],
  ['half a command', '{"id":2,"subscribe":{"chan', /not JSON/],
];

t.test('Centrifuge adapter: requires a subscription token without on_subscribe, except in a local trial', async (t) => {
  const options = { token_hmac_secret: SECRET, allow_anonymous_connect_without_token: 'true' };
  const token = await sign({ channel: 'a' });
  for (const [state, refused] of [
    ['local trial', { subscribe: {} }],
    ['script', { error: { code: 103 } }],
  ] as const) {
    const node = new FakeNode({}, options);
    node.access.state = state;
    const socket = node.connected();
    t.match(node.send(socket, { id: 2, subscribe: { channel: 'b' } }), [refused]);
    node.send(socket, { id: 3, subscribe: { channel: 'a', token } });
    await until(() => socket.frames.length > 0);
    t.match(socket.takeFrames(), [{ id: 3, subscribe: {} }]);
  }
});

t.test('Centrifuge adapter: a malformed command closes only its own connection, with a reason', async (t) => {
  const node = new FakeNode();
  const other = node.connected();
  for (const [what, line, reason] of MALFORMED_COMMANDS) {
    const socket = node.connected();
    t.strictSame(node.send(socket, line), [], what);
    t.match(socket.end, { code: 3501, reason }, what);
  }
  const early = node.open();
  node.send(early, { id: 1, subscribe: { channel: 'a' } });
  t.match(early.end, { code: 3501, reason: /subscribe before connect/ });
  t.strictSame(node.send(other, { id: 2, subscribe: { channel: 'a' } }), [{ id: 2, subscribe: {} }]);
  t.equal(node.counts.get('drops_total:protocol_error'), MALFORMED_COMMANDS.length + 1);
});

t.test("Centrifuge adapter: rejected commands get Centrifugo's error codes", async (t) => {
  const node = new FakeNode({ on_subscribe: () => [] });
  const socket = node.connected();
  const send = (command: object) => node.send(socket, { id: 5, ...command });
  const error = (code: number) => [{ id: 5, error: { code } }];
  t.match(send({ subscribe: { channel: 'full' } }), error(106));
  t.match(send({ subscribe: { channel: 'a' } }), [{ id: 5, subscribe: {} }]);
  t.match(send({ subscribe: { channel: 'a' } }), error(105), 'a second subscribe is rejected');
  t.match(send({ subscribe: { channel: 'b', type: 4 } }), error(108), 'shared-poll subscriptions are not available');
  t.match(send({ subscribe: { channel: 'with space' } }), error(107));
  t.match(send({ publish: { channel: 'a', data: 1 } }), error(103));
  t.match(send({ rpc: { method: 'x' } }), error(108));
  t.match(send({ refresh: { token: 'x' } }), error(108));
  t.equal(socket.end, null);
  node.send(socket, { send: { data: 1 } });
  t.match(socket.end, { code: 3508 }, 'send has no reply, so the connection is closed');
});

t.test('Centrifuge adapter: runs a large frame in order over several ticks while the socket is paused', async (t) => {
  const node = new FakeNode({ on_publish: () => [null] });
  const socket = node.connected();
  const commands = Array.from({ length: 1000 }, (_, i) => ({ id: i + 2, publish: { channel: 'c', data: i } }));
  const first = node.send(socket, ...commands);
  t.ok(first.length < 1000 && socket.pauses === 1);
  await until(() => socket.pauses === 0);
  t.strictSame(
    [...first, ...socket.takeFrames()].map((reply) => (reply as { id: number }).id),
    commands.map(({ id }) => id),
  );
  t.equal(node.published.at(-1), 'c 999');
});

t.test('Centrifuge adapter: pauses the socket during a flood of small frames', async (t) => {
  const node = new FakeNode();
  const socket = node.connected();
  for (let i = 0; i < 1000 && socket.pauses === 0; i++) node.send(socket, {});
  t.equal(socket.pauses, 1);
  await until(() => socket.pauses === 0);
});

t.test('Centrifuge adapter: runs history commands one at a time and respects backpressure', async (t) => {
  const node = new FakeNode();
  const socket = node.connected();
  node.send(socket, { id: 2, subscribe: { channel: 'slow' } });
  node.confirmSubscribes();
  socket.takeFrames();
  node.send(socket, ...[3, 4].map((id) => ({ id, history: { channel: 'slow', limit: -1 } })));
  t.equal(node.reads.length, 1);
  socket.isFull = true;
  node.reads[0]();
  await node.clock.advance(1000);
  t.match(socket.takeFrames(), [{ id: 3, error: { code: 108 } }]);
  t.equal(node.reads.length, 1);
  socket.isFull = false;
  await node.clock.advance(1000);
  t.equal(node.reads.length, 2);
});

t.test('Centrifuge adapter: runs the queued publishes of a closed connection before on_disconnect', async (t) => {
  const node = new FakeNode({ on_publish: () => [null] });
  const socket = node.connected();
  const commands = Array.from({ length: 1000 }, (_, i) => ({ id: i + 2, publish: { channel: 'c', data: i } }));
  node.send(socket, ...commands, { id: 2000, subscribe: { channel: 'c' } });
  node.disconnect(socket, 'gone');
  t.strictSame(node.ends, []);
  await until(() => node.ends.length > 0);
  t.equal(node.published.length, 1000);
  t.equal(node.on('c').size, 0);
  t.strictSame(node.ends, ['gone']);
});

t.test('Centrifuge adapter: delivers messages published during a subscribe once, after the reply', async (t) => {
  const node = new FakeNode();
  const socket = node.connected();
  t.strictSame(node.send(socket, { id: 2, subscribe: { channel: 'slow' } }), []);
  t.equal(node.publish('one'), 1);
  t.strictSame(socket.takeFrames(), [], 'nothing is sent before the reply, because clients would ignore it');
  node.confirmSubscribes();
  t.equal(node.publish('two'), 1);
  const publication = (data: string) => ({ push: { channel: 'slow', pub: { data } } });
  t.strictSame(socket.takeFrames(), [{ id: 2, subscribe: {} }, publication('one'), publication('two')]);
  node.send(socket, { id: 3, unsubscribe: { channel: 'slow' } });
  t.equal(node.publish('three'), 0);

  node.send(socket, { id: 4, subscribe: { channel: 'slow' } });
  for (let i = 0; i < 5; i++) t.equal(node.publish('x'.repeat(300_000)), i < 3 ? 1 : 0, 'the buffer is limited');
  t.equal(node.counts.get('drops_total:subscribe_backlog'), 2);
  t.match(node.send(socket, { id: 5, unsubscribe: { channel: 'slow' } }), [{ id: 4 }, { id: 5 }]);
  t.equal(node.on('slow').size, 0, 'unsubscribing during the subscribe leaves no subscriber');
  node.send(socket, { id: 6, subscribe: { channel: 'slow' } });
  node.confirmSubscribes();
  t.strictSame(
    socket.takeFrames(),
    [{ id: 6, subscribe: {} }],
    'messages buffered for the earlier subscription are discarded',
  );
});

t.test('Centrifuge adapter: delivers messages on server-side channels after the connect reply', async (t) => {
  const channels = Buffer.from('{"quick":{},"slow":{}}');
  const node = new FakeNode({ on_connect: () => [new Map([['channels', channels]])] });
  const socket = node.open();
  t.strictSame(node.send(socket, { id: 1, connect: {} }), []);
  t.equal(node.publish('one', 'quick'), 1);
  t.strictSame(socket.takeFrames(), []);
  node.confirmSubscribes();
  const frames = socket.takeFrames() as { connect?: { subs: object } }[];
  t.strictSame(frames[0]?.connect?.subs, { quick: {}, slow: {} });
  t.strictSame(frames.slice(1), [{ push: { channel: 'quick', pub: { data: 'one' } } }]);

  const early = node.open();
  node.send(socket, { id: 2, unsubscribe: { channel: 'slow' } });
  node.send(early, { id: 1, connect: {} });
  t.equal(node.on('slow').size, 1);
  node.disconnect(early, null);
  t.strictSame(
    [...node.on('quick'), ...node.on('slow')],
    [socket],
    'disconnecting during the connect leaves no subscriber',
  );
});

t.test(
  'Centrifuge adapter: reports the position before the buffered messages, even if the first one has no offset',
  async (t) => {
    const node = new FakeNode();
    const socket = node.connected();
    node.send(socket, { id: 2, subscribe: { channel: 'slow' } });
    node.publish('typing');
    node.publish('one', 'slow', { epoch: 'e', offset: 7 });
    const history = { position: { epoch: 'e', offset: 7 }, recovered: null, reason: null, replay: [] };
    node.confirmSubscribes({ ok: true, degraded: false, history });
    t.match(socket.takeFrames(), [{ subscribe: { epoch: 'e', offset: 6 } }, { push: {} }, { push: {} }]);
  },
);

t.test('Centrifuge adapter: fails a pending subscribe if the server ends its subscription', async (t) => {
  const node = new FakeNode();
  const socket = node.connected();
  const subscribe = (id: number) => node.send(socket, { id, subscribe: { channel: 'slow' } });
  subscribe(2);
  node.adapter.missed('slow', node.on('slow'));
  t.strictSame(socket.takeFrames(), [
    { id: 2, error: { code: 100, message: 'internal server error: insufficient state', temporary: true } },
  ]);
  subscribe(3);
  (socket.adapter as Client).unsubscribe('slow');
  t.strictSame(socket.takeFrames(), [
    { id: 3, error: { code: 103, message: 'permission denied: server unsubscribe' } },
  ]);
  t.equal(node.on('slow').size, 0);

  subscribe(4);
  node.confirmSubscribes();
  (socket.adapter as Client).unsubscribe('slow');
  t.strictSame(socket.takeFrames(), [
    { id: 4, subscribe: {} },
    { push: { channel: 'slow', unsubscribe: { code: 2000, reason: 'server unsubscribe' } } },
  ]);
});

t.test('Centrifuge adapter: fails a subscribe that the server ends while it waits for the presence list', async (t) => {
  const node = new FakeNode({}, { force_push_join_leave: 'true' });
  const socket = node.connected();
  node.send(socket, { id: 2, subscribe: { channel: 'slow' } });
  (socket.adapter as Client).unsubscribe('slow');
  node.reads[0]();
  t.strictSame(socket.takeFrames(), [
    { id: 2, error: { code: 103, message: 'permission denied: server unsubscribe' } },
  ]);
});

t.test('Centrifuge adapter: asks a client to resubscribe or reconnect after an unrecoverable gap', async (t) => {
  const channels = Buffer.from('{"given":{}}');
  const node = new FakeNode({ on_connect: () => [new Map([['channels', channels]])] });
  const socket = node.connected();
  const ended = (channel: string) => ({
    push: { channel, unsubscribe: { code: 2500, reason: 'insufficient state' } },
  });
  node.send(socket, { id: 2, subscribe: { channel: 'a' } });
  node.adapter.missed('a', node.on('a'));
  t.strictSame([socket.takeFrames(), socket.end], [[ended('a')], null]);
  node.adapter.missed('given', node.on('given'));
  t.strictSame(socket.end, { code: 3010, reason: 'insufficient state' });
});

t.test('Override: a subscription without positioning continues after an unrecoverable gap', async (t) => {
  const override = Buffer.from('{"force_recovery":{"value":false},"force_positioning":{"value":false}}');
  const node = new FakeNode({ on_subscribe: () => [new Map([['override', override]])] });
  const [plain, positioned] = [node.connected(), node.connected()];
  node.send(plain, { id: 2, subscribe: { channel: 'a' } });
  node.send(positioned, { id: 2, subscribe: { channel: 'a', positioned: true } });
  node.adapter.missed('a', node.on('a'));
  node.publish('next', 'a');
  t.strictSame(plain.takeFrames(), [{ push: { channel: 'a', pub: { data: 'next' } } }]);
  t.match(positioned.takeFrames(), [{ push: { unsubscribe: { code: 2500 } } }], 'the client asked for positioning');
});

t.test('Centrifuge adapter: preserves the exact JSON text of payloads', async (t) => {
  const node = new FakeNode({ on_publish: () => [null] });
  const socket = node.connected();
  const data = '{"n":12345678901234567890, "f":1.0,"data":"}\\"\\\\","publish":{"data":3}}';
  node.send(socket, `{"id":2,"publish":{"data":1,"channel":"c\\u0064","data":${data} }}`);
  t.strictSame(node.published, [`cd ${data}`]);
});

t.test("Centrifuge codec: maps the gateway's close reasons to Centrifugo's disconnect codes", async (t) => {
  for (const [closeReason, code] of [
    [RESTART, 3001],
    [SLOW_CONSUMER, 3008],
    [IDLE, 3012],
    [INBOUND_OVERFLOW, 3013],
    [TOO_LARGE, 1009],
    [requestedClose(1000, ''), 3503],
    [requestedClose(4001, 'again'), 4001],
  ] as const)
    t.match(new JsonFormat().closeReason(closeReason), { code });
});

t.test('Centrifuge adapter: closes a client that never sends connect, and pings a connected one', async (t) => {
  const node = new FakeNode();
  const [silent, socket] = [node.open(), node.connected()];
  await node.clock.advance(12_000);
  t.match(silent.end, { code: 3011, reason: 'stale' });
  await node.clock.advance(38_000);
  t.strictSame(socket.takeFrames(), [{}, {}]);
  t.strictSame(node.send(socket, '{}'), [], 'a pong gets no reply');
  t.equal(socket.end, null);
});

t.test('Centrifuge adapter: queued publishes of a closed connection still see its subscriptions', async (t) => {
  const node = new FakeNode({
    on_subscribe: () => [null],
    on_publish: ({ subscribed }) => [subscribed ? null : false],
  });
  const socket = node.connected();
  const commands = Array.from({ length: 1000 }, (_, i) => ({ id: i + 3, publish: { channel: 'c', data: i } }));
  node.send(socket, { id: 2, subscribe: { channel: 'c' } }, ...commands);
  node.adapter.closed(socket, null);
  await until(() => node.ends.length > 0);
  t.equal(node.published.length, 1000);
});

t.test(
  "Centrifuge adapter: checks later tokens against the first token's user, even if the script renames the user",
  async (t) => {
    const node = new FakeNode(
      { on_connect: () => [new Map([['user', Buffer.from('Ann')]])], on_subscribe: () => [null] },
      { token_hmac_secret: SECRET },
    );
    const exp = Math.floor(node.now) + 60;
    const socket = node.open();
    const sendCommand = async (command: object) => {
      node.send(socket, command);
      await until(() => socket.frames.length > 0 || socket.end !== null);
      t.equal(socket.end, null);
      return socket.takeFrames();
    };
    await sendCommand({ id: 1, connect: { token: await sign({ sub: '42', exp }) } });
    t.equal(socket.user, 'Ann');
    t.match(await sendCommand({ id: 2, refresh: { token: await sign({ sub: '42', exp }) } }), [
      { refresh: { expires: true } },
    ]);
    const token = await sign({ sub: '42', channel: 'a', exp });
    t.match(await sendCommand({ id: 3, subscribe: { channel: 'a', token } }), [{ subscribe: { expires: true } }]);
    t.match(await sendCommand({ id: 4, sub_refresh: { channel: 'a', token } }), [{ sub_refresh: { expires: true } }]);
  },
);

t.test('Centrifuge adapter: closes a connection when its token expires unless it is refreshed', async (t) => {
  const node = new FakeNode({}, { token_hmac_secret: SECRET });
  const token = (seconds: number, sub = 'u') => sign({ sub, exp: Math.floor(node.now) + seconds });
  const enter = async () => {
    const socket = node.open();
    node.send(socket, { id: 1, connect: { token: await token(60) } });
    await until(() => socket.frames.length > 0);
    t.match(socket.takeFrames(), [{ id: 1, connect: { expires: true, ttl: 60 } }]);
    return socket;
  };
  const [idle, renewed, thief] = [await enter(), await enter(), await enter()];
  node.send(renewed, { id: 2, refresh: { token: await token(1000) } });
  node.send(thief, { id: 2, refresh: { token: await token(1000, 'other') } });
  await until(() => renewed.frames.length > 0 && thief.end !== null);
  t.match(renewed.takeFrames(), [{ id: 2, refresh: { expires: true, ttl: 1000 } }]);
  t.match(thief.end, { code: 3500, reason: /another user/ });
  const short = await sign({ sub: 'u', channel: 'a', exp: Math.floor(node.now) + 30 });
  node.send(renewed, { id: 3, subscribe: { channel: 'a' } }, { id: 4, sub_refresh: { channel: 'a', token: short } });
  await until(() => renewed.frames.length > 0);
  t.match(renewed.takeFrames(), [{ id: 4, sub_refresh: { expires: true, ttl: 30 } }]);
  await node.clock.advance(80_000);
  t.match(
    renewed.takeFrames().filter((frames) => JSON.stringify(frames) !== '{}'),
    [{ push: { channel: 'a', unsubscribe: { code: 2501 } } }],
    'a subscription without an expiry takes it from its first token',
  );
  t.equal(idle.end, null, 'the connection stays open during the grace period');
  await node.clock.advance(8_000);
  t.match(idle.end, { code: 3005 });
  t.equal(renewed.end, null);
});

t.test(
  'Centrifuge adapter: calls on_refresh at expiry without tokens, and expires a subscription independently',
  async (t) => {
    let renewals = 0;
    const node: FakeNode = new FakeNode({
      on_connect: () => [new Map([['expire_at', node.now + 30]])],
      on_subscribe: () => [new Map([['expire_at', node.now + 10]])],
      on_refresh: () => (++renewals < 3 ? [new Map([['expire_at', node.now + 30]])] : [false]),
    });
    const socket = node.connected();
    node.send(socket, { id: 2, subscribe: { channel: 'short' } });
    await node.clock.advance(12_000);
    t.strictSame(socket.takeFrames(), [
      { push: { channel: 'short', unsubscribe: { code: 2501, reason: 'subscription expired' } } },
    ]);
    await node.clock.advance(70_000);
    t.equal(socket.end, null);
    await node.clock.advance(30_000);
    t.match(socket.end, { code: 3005 });
    t.equal(renewals, 3);
  },
);

t.test('Centrifuge adapter: a server-side subscription expires at the time that the backend set', async (t) => {
  const node = new FakeNode();
  const socket = node.connected();
  const grant = { ...PLAIN, expireAt: node.now + 3 };
  (socket.adapter as Client).subscribe('short', (outcome) => t.ok(outcome.ok), grant);
  t.match(socket.takeFrames(), [{ push: { channel: 'short', subscribe: {} } }]);
  await node.clock.advance(5_000);
  t.match(socket.takeFrames(), [{ push: { channel: 'short', unsubscribe: { code: 2501 } } }]);
});

t.test('Centrifuge adapter: closes an SSE client at expiry and releases the timers of closed clients', async (t) => {
  let seconds = 150;
  const node: FakeNode = new FakeNode({ on_connect: () => [new Map([['expire_at', node.now + seconds]])] });
  const follow = (): FakeSocket => {
    const socket = new FakeSocket('7');
    node.adapter.events(socket, { requestUri: '/sse', headers: [] }, [], ({ accept }) => t.ok(accept));
    return socket;
  };
  const stays = follow();
  seconds = 1e7;
  for (let i = 0; i < 20; i++) follow().isOpen = false;
  await node.clock.advance(149_000);
  t.equal(stays.end, null);
  await node.clock.advance(3_000);
  t.match(stays.end, { code: 3005 });
  const { context } = node.adapter as unknown as { context: { timers: { lists: Map<number, unknown> } } };
  t.strictSame([...context.timers.lists], []);
});

t.test('Centrifuge adapter: random commands get one reply each, in order, or a disconnect', async () => {
  const value = fc.oneof(
    fc.string(),
    fc.integer(),
    fc.constant(null),
    fc.jsonValue(),
    fc.constantFrom('a', 'b', 'full'),
  );
  const names = [
    'connect',
    'subscribe',
    'unsubscribe',
    'publish',
    'rpc',
    'send',
    'refresh',
    'sub_refresh',
    'history',
    'x',
  ];
  const request = fc.dictionary(
    fc.constantFrom('channel', 'data', 'token', 'method', 'type', 'headers', 'subs'),
    value,
  );
  const command = fc.record({
    id: fc.nat(20),
    method: fc.constantFrom(...names),
    request: fc.oneof({ weight: 9, arbitrary: request }, { weight: 1, arbitrary: value }),
  });
  const cut = fc.option(fc.nat(400), { freq: 20 });
  await fc.assert(
    fc.property(fc.array(command, { maxLength: 12 }), cut, (commands, cut) => {
      const node = new FakeNode({ on_publish: () => [null], on_rpc: () => [7], on_message: () => [] });
      const socket = node.connected();
      const text = commands.map(({ id, method, request }) => JSON.stringify({ id, [method]: request })).join('\n');
      const answers = node.send(socket, cut === null ? text : text.slice(0, cut)) as { id?: number }[];
      const ids = commands.filter(({ method }) => method !== 'send').map(({ id }) => id);
      const answered = answers.flatMap(({ id }) => id ?? []);
      if (answered.some((id, i) => id !== ids[i])) return false;
      return socket.end !== null
        ? socket.end.code >= 3500
        : cut !== null || answered.length === ids.filter((id) => id > 0).length;
    }),
  );
});

t.test('Centrifuge adapter: truncated or corrupt protobuf closes only its own connection, with a reason', async (t) => {
  const proto = fileURLToPath(new URL('../../../proto/centrifuge.proto', import.meta.url));
  const definitions = loadSync(proto, { keepCase: true });
  const { serialize } = definitions['lumesh.centrifuge.Command'] as MessageTypeDefinition<object, object>;
  const frames = [
    { connect: {} },
    { subscribe: { channel: 'a' } },
    { rpc: { method: 'x', data: Buffer.from('1') } },
  ].map((command, i) => {
    const bytes = serialize({ id: i + 1, ...command });
    return Buffer.concat([Buffer.of(bytes.length), bytes]);
  });
  const complete = Buffer.concat(frames);
  const node = new FakeNode();
  const other = node.connected();
  const endAfter = (bytes: Uint8Array) => {
    const socket = node.open('/connection/websocket?format=protobuf');
    node.adapter.message(socket, bytes);
    return socket.end;
  };
  const named = Buffer.from(complete);
  named[complete.indexOf('x')] = 0xff;
  t.match(endAfter(named), { code: 3501, reason: /invalid UTF-8/ });
  const json = node.connected();
  node.adapter.message(json, Buffer.from('{"id":2,"subscribe":{"channel":"\xff"}}', 'latin1'));
  t.match(json.end, { code: 3501, reason: /not UTF-8/ });
  const between = [frames[0].length, frames[0].length + frames[1].length, complete.length];
  for (let length = 1; length <= complete.length; length++) {
    const expected = between.includes(length) ? null : { code: 3501, reason: /not protobuf/ };
    t.match(endAfter(complete.subarray(0, length)), expected, `${length} bytes`);
  }
  await fc.assert(
    fc.property(fc.nat(complete.length - 1), fc.uint8Array({ minLength: 1, maxLength: 6 }), (at, garbage) => {
      const end = endAfter(Buffer.concat([complete.subarray(0, at), garbage, complete.subarray(at + garbage.length)]));
      return end === null || end.code >= 3500;
    }),
  );
  t.strictSame(node.send(other, { id: 2, subscribe: { channel: 'b' } }), [{ id: 2, subscribe: {} }]);
});

t.test(
  'Centrifuge adapter: a server-side subscribe waits for the pending one, and an unsubscribe ends both',
  async (t) => {
    for (const leaves of [false, true]) {
      const node = new FakeNode();
      const socket = node.connected();
      const results: boolean[] = [];
      node.send(socket, { id: 2, subscribe: { channel: 'slow' } });
      (socket.adapter as Client).subscribe('slow', ({ ok }) => results.push(ok));
      t.strictSame(results, []);
      if (leaves) node.send(socket, { id: 3, unsubscribe: { channel: 'slow' } });
      node.confirmSubscribes();
      t.strictSame([results, node.on('slow').size], leaves ? [[false], 0] : [[true], 1]);
    }
  },
);

t.test('Centrifuge adapter: a client subscribes again later if the node has no room for its join events', async (t) => {
  const node = new FakeNode({}, { force_push_join_leave: 'true' });
  const socket = node.connected();
  t.strictSame(node.send(socket, { id: 2, subscribe: { channel: 'crowded' } }), [{ id: 2, subscribe: {} }]);
  t.equal(node.publish('1', 'crowded'), 1);
  await node.clock.advance(10_000);
  t.match(socket.takeFrames().at(-1), { push: { channel: 'crowded', unsubscribe: { code: 2500 } } });
});
