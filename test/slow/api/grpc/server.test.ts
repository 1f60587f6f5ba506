import { once } from 'node:events';
import { type ClientHttp2Session, type ClientHttp2Stream, connect as connectHttp2 } from 'node:http2';
import { type AddressInfo, connect, createServer } from 'node:net';
import grpc from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import { protoPath as healthProto } from 'grpc-health-check';
import t, { type Test } from 'tap';
import { InboundBudget } from '../../../../src/flow-control/inbound-budget.js';
import { lumeshClient, type Reply, publishStream as stream, subscribe } from '../../../api/grpc/lumesh-client.js';
import { accessOf, type LiveOptions, live } from '../../../api/live.js';
import { until } from '../../../support/until.js';

const definition = loadSync(healthProto, { longs: String, enums: String, defaults: true });
const Health = grpc.makeGenericClientConstructor(
  definition['grpc.health.v1.Health'] as grpc.ServiceDefinition,
  'Health',
);
const CLIENT = '6442450944000000001';

async function grpcLive(t: Test, options: LiveOptions = {}) {
  const running = await live(t, options);
  const address = `127.0.0.1:${running.api.grpcPort}`;
  const client = lumeshClient(address);
  const health = new Health(address, grpc.credentials.createInsecure());
  t.teardown(() => {
    client.close();
    health.close();
  });
  return { ...running, client, health, address };
}

function unary(client: grpc.Client, method: string, request: object, metadata = new grpc.Metadata(), options = {}) {
  return new Promise<Reply>((resolve, reject) => {
    const call = (client as unknown as Record<string, (...args: unknown[]) => void>)[method];
    call.call(client, request, metadata, options, (error: Error | null, reply: Reply) =>
      error === null ? resolve(reply) : reject(error),
    );
  });
}

/** Subscribes to channel "a" on a paused HTTP/2 stream. A gRPC client would read ahead automatically. */
function subscribedStream(session: ClientHttp2Session): ClientHttp2Stream {
  const stream = session.request({
    ':method': 'POST',
    ':path': '/lumesh.v1.Lumesh/Subscribe',
    'content-type': 'application/grpc',
    te: 'trailers',
  });
  stream.on('error', () => {}).pause();
  stream.end(Buffer.from([0, 0, 0, 0, 3, 0x0a, 1, 0x61]));
  return stream;
}

t.test('gRPC Publish: returns the delivery counts and the unconfirmed nodes', async (t) => {
  const { client, mesh } = await grpcLive(t);
  mesh.result = { kind: 'accepted', success: 3, fail: 1, unconfirmed: ['node-2'] };
  const reply = await unary(client, 'publish', { channel: 'c', data: Buffer.from([0, 255]), binary: true });
  t.match(reply, { success: '3', fail: '1', unconfirmed: ['node-2'] });
  t.match(mesh.published[0], { channel: 'c', binary: true });
  t.strictSame([...mesh.published[0].data], [0, 255]);
});

t.test('gRPC: closes and counts connections over the limit', async (t) => {
  const { api, mesh } = await live(t, { api: { maxConnections: 1 } });
  const first = connect(api.grpcPort, '127.0.0.1');
  const second = connect(api.grpcPort, '127.0.0.1').resume();
  t.teardown(() => first.destroy());
  await once(second, 'close');
  t.equal(mesh.counted.get('drops_total/connection_limit'), 1);
  t.notOk(first.closed);
});

t.test('gRPC: errors carry the documented status and a lumesh-code trailer', async (t) => {
  const { client, mesh } = await grpcLive(t);
  const refused = async (method: string, request: object) => {
    const error = (await unary(client, method, request).catch((e) => e)) as grpc.ServiceError;
    return [grpc.status[error.code], error.metadata.get('lumesh-code')[0], error.details];
  };
  t.strictSame(await refused('publish', { channel: 'a b' }), [
    'INVALID_ARGUMENT',
    '101',
    'a channel must not contain white space or control characters: "a b"',
  ]);
  t.match(await refused('publish', { channel: 'a', data: Buffer.from([0xff]) }), ['INVALID_ARGUMENT', '101', /UTF-8/]);
  const { metadata } = await unary(client, 'publish', { channel: 'a b' }).catch((e) => e);
  t.strictSame(metadata.get('lumesh-error'), ['invalid_argument']);
  t.match(await refused('send', { clientId: 'x' }), ['INVALID_ARGUMENT', '101', /client/i]);
  const notUtf8 = { clientId: CLIENT, data: Buffer.from([0xff]) };
  t.match(await refused('send', notUtf8), ['INVALID_ARGUMENT', '101', /UTF-8/]);
  const notText = await new Promise((resolve) => {
    const same = (bytes: Buffer): Buffer => bytes;
    const path = '/lumesh.v1.Lumesh/Presence';
    client.makeUnaryRequest(path, same, same, Buffer.from([0x0a, 1, 0xff]), (error) => resolve(error?.details));
  });
  t.equal(notText, 'the message is not a valid request for Presence');
  const long = `${'a'.repeat(23)}😀${'b'.repeat(1024)}`;
  t.match(await refused('publish', { channel: long }), ['INVALID_ARGUMENT', '101', /at most 1024 bytes/]);
  mesh.outcome = { ok: false, reason: 'no_connection', text: 'gone, with half a pair: \ud83d' };
  t.match(await refused('send', { clientId: CLIENT }), ['NOT_FOUND', '401', 'gone, with half a pair: \ufffd']);
  mesh.refusal = 'joining';
  t.match(await refused('publish', { channel: 'a' }), ['RESOURCE_EXHAUSTED', '104', 'joining']);
  mesh.reasons = ['joining'];
  t.match(await refused('publish', { channel: 'a' }), ['UNAVAILABLE', '104', 'joining']);
  t.match(await refused('publish', { channel: 'a', data: Buffer.alloc(2_000_000) }), [
    'RESOURCE_EXHAUSTED',
    '103',
    /api\.maxBodyBytes/,
  ]);
});

t.test('gRPC Send: delivers the message to the client', async (t) => {
  const { client, mesh } = await grpcLive(t);
  await unary(client, 'send', { clientId: CLIENT, data: Buffer.from('hi') });
  t.strictSame(mesh.sent, [{ clientId: CLIENT, text: 'hi', binary: false }]);
});

t.test('gRPC PublishStream: replies once per request, in order, with its 64-bit ID, including errors', async (t) => {
  const { client, mesh } = await grpcLive(t);
  mesh.held = [];
  const call = stream(client);
  const ids = ['1', '18446744073709551615', '0', '9007199254740993'];
  for (const id of ids) call.write({ channel: 'c', data: Buffer.from('x'), id });
  call.write({ channel: 'bad channel', id: '5' });
  call.end();
  await until(() => mesh.held!.length >= ids.length);
  for (const answer of mesh.held.reverse()) answer();
  const replies: Reply[] = [];
  for await (const reply of call) replies.push(reply);
  t.strictSame(
    replies.map((reply) => reply.id),
    [...ids, '5'],
  );
  t.match(replies[4].error, { code: 101, message: /white space/ });
  t.equal(replies[0].error, null);
});

t.test('gRPC: a draining node finishes and ends streams, rejects new ones, and still serves unary calls', async (t) => {
  const { client, mesh, api, address } = await grpcLive(t);
  mesh.held = [];
  const call = stream(client);
  const ended = once(call, 'error');
  const called = mesh.awaitPublishes(1);
  call.write({ channel: 'c', id: '1' });
  await called;
  api.drain();
  call.write({ channel: 'c', id: '2' });
  const other = lumeshClient(address);
  t.teardown(() => other.close());
  const leaving = [{ code: grpc.status.UNAVAILABLE, details: 'this node is shutting down; retry on another node' }];
  t.match(await once(stream(other).resume(), 'error'), leaving);
  t.match(await once(subscribe(other, ['c']).resume(), 'error'), leaving);
  const [answer] = mesh.held;
  mesh.held = null;
  t.match(await unary(other, 'publish', { channel: 'c' }), { success: '0' });
  const reply = once(call, 'data');
  answer();
  t.match(await reply, [{ id: '1', error: null }]);
  t.match(await ended, leaving);
  t.equal(mesh.published.length, 2, 'does not publish a request that arrives after the drain starts');
});

t.test('gRPC PublishStream: replies with an error to a malformed request and continues', async (t) => {
  const { api, mesh } = await grpcLive(t);
  const session = connectHttp2(`http://127.0.0.1:${api.grpcPort}`);
  t.teardown(() => session.destroy());
  const path = '/lumesh.v1.Lumesh/PublishStream';
  const call = session.request({
    ':method': 'POST',
    ':path': path,
    'content-type': 'application/grpc',
    te: 'trailers',
  });
  // A request with a truncated payload, followed by { channel: "c" }.
  call.write(Buffer.from([0, 0, 0, 0, 3, 0x12, 0x7f, 0x61, 0, 0, 0, 0, 3, 0x0a, 1, 0x63]));
  const [answer] = await once(call, 'data');
  t.match(String(answer), /the message is not a valid PublishRequest/);
  await until(() => mesh.published.length > 0);
  t.match(mesh.published, [{ channel: 'c' }]);
});

t.test('gRPC PublishStream: ends the stream if a message exceeds the size limit', async (t) => {
  const { client, mesh } = await grpcLive(t, { api: { maxBodyBytes: 1024 } });
  const call = stream(client).resume();
  call.write({ channel: 'c', data: Buffer.alloc(2000) });
  const [error] = await once(call, 'error');
  t.match(error, { code: grpc.status.RESOURCE_EXHAUSTED, details: /api\.maxBodyBytes/ });
  t.strictSame(mesh.published, []);
});

t.test('gRPC PublishStream: delivers all replies in order to a slow reader', async (t) => {
  const { client, mesh } = await grpcLive(t);
  mesh.result = { kind: 'accepted', success: 2, fail: 0, unconfirmed: [] };
  const call = stream(client);
  const total = 10_000;
  let next = 0;
  const pump = () => {
    while (next < total && call.write({ channel: `c${next % 7}`, data: Buffer.from('x'), id: String(next++) }));
    if (next === total) call.end();
    else call.once('drain', pump);
  };
  pump();
  let expected = 0;
  for await (const reply of call) {
    if (reply.id !== String(expected) || reply.success !== '2') t.fail(`reply ${expected} is ${JSON.stringify(reply)}`);
    if (++expected % 1_000 === 0) await new Promise(setImmediate);
  }
  t.equal(expected, total);
});

t.test('gRPC PublishStream: stops reading while too many requests are in flight', async (t) => {
  const { client, mesh } = await grpcLive(t);
  mesh.held = [];
  const call = stream(client);
  let sent = 0;
  const pump = () => {
    while (sent < 13_000 && call.write({ channel: 'c', id: String(sent++) }));
    if (sent < 13_000) call.once('drain', pump);
  };
  pump();
  await until(() => mesh.held!.length >= 8192);
  for (let turn = 0; turn < 50; turn++) await new Promise(setImmediate);
  t.ok(mesh.held.length < 12_000, `${mesh.held.length} requests are in flight`);
  let answered = 0;
  call.on('data', () => answered++);
  await until(() => {
    for (const answer of mesh.held!.splice(0)) answer();
    return answered >= 13_000;
  });
  t.equal(answered, 13_000);
  call.cancel();
  call.on('error', () => {});
});

t.test('gRPC Subscribe: delivers messages after the initial metadata and unsubscribes on cancel', async (t) => {
  const { client, mesh } = await grpcLive(t);
  const call = subscribe(client, ['a', 'b']);
  call.on('error', () => {});
  await new Promise((resolve) => call.once('metadata', resolve));
  const reply = await unary(client, 'publish', { channel: 'b', data: Buffer.from('hé') });
  t.equal(reply.success, '1');
  const message = await new Promise<{ channel: string; data: Buffer; binary: boolean }>((r) => call.once('data', r));
  t.match(message, { channel: 'b', binary: false });
  t.equal(message.data.toString(), 'hé');
  call.cancel();
  await until(() => !mesh.subscribers.get('a')?.size);
  t.equal(mesh.subscribers.get('b')?.size, 0);
});

t.test('gRPC Subscribe: accepts channels and patterns together and reports the matching pattern', async (t) => {
  const { client, mesh } = await grpcLive(t);
  const known: (() => void)[] = [];
  const { subscribe: now } = mesh;
  mesh.subscribe = (...subscribed) => void known.push(() => now.apply(mesh, subscribed));
  const call = subscribe(client, ['room.1'], undefined, ['room.*', '*.1']);
  call.on('error', () => {});
  const metadata = once(call, 'metadata');
  let notified = false;
  call.once('metadata', () => {
    notified = true;
  });
  await until(() => known.length >= 3);
  known.pop()!();
  known.pop()!();
  await unary(client, 'publish', { channel: 'elsewhere', data: Buffer.from('x') });
  t.notOk(notified, 'withholds the metadata until every subscription is confirmed');
  known.pop()!();
  await metadata;
  const messages: unknown[] = [];
  const three = new Promise<void>((resolve) => {
    call.on('data', ({ channel, pattern }) => {
      if (messages.push([channel, pattern]) === 3) resolve();
    });
  });
  t.match(await unary(client, 'publish', { channel: 'room.1', data: Buffer.from('x') }), { success: '3' });
  await three;
  t.strictSame(messages.sort(), [
    ['room.1', ''],
    ['room.1', '*.1'],
    ['room.1', 'room.*'],
  ]);
  call.cancel();
  const subscribed = () => [...mesh.subscribers.values()].reduce((sum, { size }) => sum + size, 0);
  await until(() => subscribed() === 0);
});

t.test('gRPC Subscribe: a complete request no longer counts as a partial request', async (t) => {
  const unfinished = new InboundBudget(100_000);
  const { client, mesh } = await grpcLive(t, { unfinished });
  const channels = Array.from({ length: 1000 }, (_, i) => `${'x'.repeat(50)}-${i}`);
  const call = subscribe(client, channels);
  const ended = once(call, 'error');
  await Promise.race([once(call, 'metadata'), ended]);
  unfinished.update({ rejectPartial() {} }, 60_000);
  mesh.publish({ channel: channels[0], data: Buffer.from('x'), binary: false });
  t.match(await Promise.race([once(call, 'data'), ended]), [{ data: Buffer.from('x') }]);
  call.cancel();
});

t.test('gRPC Subscribe: a fast consumer receives a burst that exceeds its limit', async (t) => {
  const { client, mesh } = await grpcLive(t, { api: { maxBackpressureBytes: 65_536 } });
  let received = 0;
  const call = subscribe(client, ['a']).on('error', () => {});
  call.on('data', () => received++);
  await once(call, 'metadata');
  for (let i = 0; i < 200; i++) mesh.publish({ channel: 'a', data: Buffer.alloc(1000, 'x'), binary: false });
  if (!t.notOk(mesh.counted.has('drops_total/slow_back_end'))) return;
  await until(() => received === 200);
  call.cancel();
});

t.test('gRPC Subscribe: ends and counts a slow consumer', async (t) => {
  const { client, mesh, api } = await grpcLive(t, { api: { maxBackpressureBytes: 1_000_000 } });
  const session = connectHttp2(`http://127.0.0.1:${api.grpcPort}`);
  t.teardown(() => session.destroy());
  const slow = subscribedStream(session);
  await once(slow, 'response');
  const data = Buffer.alloc(100_000);
  let failed = '0';
  for (let i = 0; i < 100 && failed === '0'; i++) {
    failed = (await unary(client, 'publish', { channel: 'a', data, binary: true })).fail;
  }
  t.equal(failed, '1');
  t.equal(mesh.counted.get('drops_total/slow_back_end'), 1);
  await until(() => !mesh.subscribers.get('a')?.size);
  slow.resume();
  const [trailers] = await once(slow, 'trailers');
  t.equal(Number(trailers['grpc-status']), grpc.status.RESOURCE_EXHAUSTED);
});

t.test('gRPC: completes an in-flight call during shutdown', async (t) => {
  const { client, mesh, api } = await grpcLive(t);
  mesh.held = [];
  const called = mesh.awaitPublishes(1);
  const reply = unary(client, 'publish', { channel: 'c' });
  await called;
  api.drain();
  const closed = api.close();
  await new Promise(setImmediate);
  for (const answer of mesh.held) answer();
  t.match(await reply, { success: '0' });
  await closed;
});

t.test('gRPC Subscribe: sends the queued messages and then the status during shutdown', async (t) => {
  const { client, mesh, api } = await grpcLive(t);
  const call = subscribe(client, ['a']);
  const got: number[] = [];
  call.on('data', ({ data }: { readonly data: Buffer }) => got.push(data.length));
  const ended = once(call, 'error');
  await once(call, 'metadata');
  const [first, second] = [300_000, 400_000];
  for (const size of [first, second]) mesh.publish({ channel: 'a', data: Buffer.alloc(size), binary: true });
  const closed = api.close();
  t.match(await ended, [
    { code: grpc.status.UNAVAILABLE, details: 'this node is shutting down; retry on another node' },
  ]);
  t.strictSame(got, [first, second]);
  await closed;
});

t.test('gRPC Subscribe: counts a drop if messages are still unsent at shutdown', async (t) => {
  const { mesh, api } = await grpcLive(t);
  const session = connectHttp2(`http://127.0.0.1:${api.grpcPort}`);
  t.teardown(() => session.destroy());
  session.on('error', () => {});
  const stuck = subscribedStream(session);
  await once(stuck, 'response');
  mesh.publish({ channel: 'a', data: Buffer.alloc(1_000_000), binary: true });
  await api.close();
  await until(() => mesh.counted.has('drops_total/slow_back_end'));
  t.equal(mesh.counted.get('drops_total/slow_back_end'), 1);
});

t.test('gRPC Subscribe: returns an error status for an invalid or unconfirmed subscription', async (t) => {
  const { client, mesh } = await grpcLive(t);
  const ended = (channels: string[], patterns: string[] = []) =>
    new Promise<grpc.ServiceError>((resolve) => {
      const call = subscribe(client, channels, undefined, patterns);
      call.on('error', (error) => resolve(error as grpc.ServiceError));
      call.on('data', () => {});
    });
  t.equal((await ended([])).code, grpc.status.INVALID_ARGUMENT);
  t.match(await ended(['a'], ['b *']), { code: grpc.status.INVALID_ARGUMENT, details: /a pattern must not contain/ });
  t.equal((await ended(['a b'], ['b*'])).code, grpc.status.INVALID_ARGUMENT);
  mesh.subscribeOutcome = { ok: false, reason: 'timeout' };
  t.equal((await ended(['a'])).code, grpc.status.UNAVAILABLE);
  t.equal((await ended([], ['a*'])).code, grpc.status.UNAVAILABLE);
  await until(() => ![...mesh.subscribers.values()].some(({ size }) => size > 0));
});

t.test('gRPC: a deadline ends a unary call that does not complete in time', async (t) => {
  const { client, mesh } = await grpcLive(t);
  mesh.held = [];
  const call = unary(client, 'publish', { channel: 'c' }, new grpc.Metadata(), { deadline: Date.now() + 50 });
  await t.rejects(call, { code: grpc.status.DEADLINE_EXCEEDED });
  for (const answer of mesh.held) answer();
  mesh.held = null;
  t.match(await unary(client, 'publish', { channel: 'c' }), { success: '0' });
});

t.test('gRPC Subscribe: the server enforces short deadlines and ignores very long ones', async (t) => {
  const { api, client, mesh } = await grpcLive(t);
  const session = connectHttp2(`http://127.0.0.1:${api.grpcPort}`);
  t.teardown(() => session.destroy());
  const subscribed = (timeout: string, channel: string) => {
    const call = session.request({
      ':method': 'POST',
      ':path': '/lumesh.v1.Lumesh/Subscribe',
      'content-type': 'application/grpc',
      'grpc-timeout': timeout,
      te: 'trailers',
    });
    call.end(Buffer.concat([Buffer.from([0, 0, 0, 0, 3, 0x0a, 1]), Buffer.from(channel)]));
    return call.resume();
  };
  const longDeadlines = ['720H', '2592000S', '99999999H'].map((timeout) => subscribed(timeout, 'b'));
  const call = subscribed('100m', 'a');
  const trailers = once(call, 'trailers');
  const [headers] = await once(call, 'response');
  // If the deadline expires before the subscription is confirmed, the status is in the headers.
  t.equal(Number(headers['grpc-status'] ?? (await trailers)[0]['grpc-status']), grpc.status.DEADLINE_EXCEEDED);
  await until(() => !mesh.subscribers.get('a')?.size);
  t.match(await unary(client, 'publish', { channel: 'b' }), { success: '3' });
  for (const one of longDeadlines) one.close();
});

t.test("gRPC health: reflects the node's readiness", async (t) => {
  const { health, mesh } = await grpcLive(t);
  const service = { service: 'lumesh.v1.Lumesh' };
  const status = async () => (await unary(health, 'check', service)) as unknown;
  t.strictSame(await status(), { status: 'SERVING' });
  const watch = (health as unknown as { watch(request: object): grpc.ClientReadableStream<object> }).watch(service);
  watch.on('error', () => undefined);
  const watched = watch.iterator();
  const nextStatus = async () => (await watched.next()).value;
  t.strictSame(await nextStatus(), { status: 'SERVING' });
  for (let i = 0; i < 5; i++) await status();
  mesh.reasons = ['joining'];
  t.strictSame(await status(), { status: 'NOT_SERVING' });
  t.strictSame(await nextStatus(), { status: 'NOT_SERVING' }, 'notifies a watcher only of changes');
  mesh.reasons = [];
  t.strictSame(await status(), { status: 'SERVING' });
  watch.cancel();
});

t.test('gRPC reflection: lists the services and uses the names from the .proto file', async (t) => {
  const { address } = await grpcLive(t);
  const path = '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo';
  const client = new grpc.Client(address, grpc.credentials.createInsecure());
  t.teardown(() => client.close());
  const asIs = (bytes: Buffer) => bytes;
  const call = client.makeBidiStreamRequest(path, asIs, asIs);
  call.on('error', () => {});
  /** Sends a ServerReflectionRequest with one string field. */
  const sendField = async (field: number, text: string): Promise<string> => {
    call.write(Buffer.concat([Buffer.from([field * 8 + 2, text.length]), Buffer.from(text)]));
    return (await once(call, 'data'))[0].toString('latin1');
  };
  const services = await sendField(7, '*');
  t.match(services, /lumesh\.v1\.Lumesh/);
  t.match(services, /grpc\.health\.v1\.Health/);
  const [lumesh, health] = [await sendField(4, 'lumesh.v1.Lumesh'), await sendField(4, 'grpc.health.v1.Health')];
  call.end();
  t.match(lumesh, /client_id/);
  t.match(lumesh, /retry_after_ms/);
  t.match(health, /SERVICE_UNKNOWN/);
  // Generic clients reject the entire file if a map entry type is misnamed.
  t.match(lumesh, /SinceEntry/);
  t.match(health, /StatusesEntry/);
});

t.test('gRPC: rejects malformed messages and non-gRPC traffic and keeps serving', async (t) => {
  const { address, client, api } = await grpcLive(t);
  const rough = new grpc.Client(address, grpc.credentials.createInsecure());
  t.teardown(() => rough.close());
  const asIs = (bytes: Buffer) => bytes;
  const refused = await new Promise<grpc.ServiceError | null>((resolve) =>
    rough.makeUnaryRequest('/lumesh.v1.Lumesh/Publish', asIs, asIs, Buffer.from([0x0a, 200, 1]), (error) =>
      resolve(error),
    ),
  );
  t.equal(refused?.code, grpc.status.INVALID_ARGUMENT);
  const unknown = await new Promise<grpc.ServiceError | null>((resolve) =>
    rough.makeUnaryRequest('/lumesh.v1.Lumesh/Shout', asIs, asIs, Buffer.alloc(0), (error) => resolve(error)),
  );
  t.equal(unknown?.code, grpc.status.UNIMPLEMENTED);
  const socket = connect(api.grpcPort, '127.0.0.1');
  socket.on('error', () => {});
  socket.write(Buffer.from(Array.from({ length: 4096 }, (_, i) => (i * 7919) & 255)));
  await new Promise((resolve) => socket.once('close', resolve).resume());
  // With a scheme other than http, the path can be any string, including a property of Object.prototype.
  const session = connectHttp2(`http://${address}`);
  t.teardown(() => session.destroy());
  for (const path of ['__proto__', 'constructor', 'toString']) {
    const head = { ':scheme': 'x', ':path': path, ':method': 'POST', 'content-type': 'application/grpc' };
    const [answer] = await once(session.request(head).end(), 'response');
    t.equal(answer['grpc-status'], String(grpc.status.UNIMPLEMENTED), path);
  }
  t.match(await unary(client, 'publish', { channel: 'c' }), { success: '0' });
});

t.test('gRPC: requires authentication if users are configured, and the write role to publish', async (t) => {
  const users = [
    { username: 'writer', password: 'w' },
    { username: 'reader', password: 'r', roles: ['read'] },
  ];
  const { client, health } = await grpcLive(t, { users });
  const as = (authorization: string) => {
    const metadata = new grpc.Metadata();
    metadata.set('authorization', authorization);
    return metadata;
  };
  await t.rejects(unary(client, 'publish', { channel: 'c' }), { code: grpc.status.UNAUTHENTICATED });
  await t.rejects(unary(client, 'publish', { channel: 'c' }, as('Bearer writer:x')), {
    code: grpc.status.UNAUTHENTICATED,
  });
  await t.rejects(unary(client, 'publish', { channel: 'c' }, as('Bearer reader:r')), {
    code: grpc.status.PERMISSION_DENIED,
  });
  t.match(await unary(client, 'publish', { channel: 'c' }, as('Bearer writer:w')), { success: '0' });
  const basic = `Basic ${Buffer.from('writer:w').toString('base64')}`;
  const call = stream(client, as(basic));
  call.write({ channel: 'c', id: '7' });
  call.end();
  for await (const reply of call) t.match(reply, { id: '7', error: null });
  t.strictSame(await unary(health, 'check', { service: '' }), { status: 'SERVING' });
  const denied = stream(client, as('Bearer reader:r'));
  await t.rejects(once(denied, 'end'), { code: grpc.status.PERMISSION_DENIED });
});

t.test('gRPC Subscribe: ends the stream when its user is removed', async (t) => {
  const { client, api, mesh } = await grpcLive(t, { users: [{ username: 'reader', password: 'r' }] });
  const login = new grpc.Metadata();
  login.set('authorization', 'Bearer reader:r');
  const call = subscribe(client, ['a'], login);
  await once(call, 'metadata');
  const ended = new Promise<grpc.ServiceError>((resolve) =>
    call.once('error', (error) => resolve(error as grpc.ServiceError)),
  );
  api.reloadAccess(accessOf({ users: [{ username: 'other', password: 'r' }] }));
  t.equal((await ended).code, grpc.status.UNAUTHENTICATED);
  await until(() => !mesh.subscribers.get('a')?.size);
});

t.test('gRPC Subscribe: removes a subscriber that does not answer keepalive pings', async (t) => {
  const { api, mesh } = await live(t, { api: { grpcKeepAliveSeconds: 1, grpcKeepAliveTimeoutSeconds: 1 } });
  let silent = false;
  const relay = createServer((socket) => {
    const node = connect(api.grpcPort, '127.0.0.1');
    socket.on('data', (bytes) => silent || node.write(bytes));
    node.on('data', (bytes) => silent || socket.write(bytes));
    for (const side of [socket, node]) side.on('error', () => {});
    node.once('close', () => relay.emit('given up'));
    t.teardown(() => socket.destroy());
  });
  relay.listen(0, '127.0.0.1');
  await once(relay, 'listening');
  t.teardown(() => relay.close());
  const client = lumeshClient(`127.0.0.1:${(relay.address() as AddressInfo).port}`);
  t.teardown(() => client.close());
  const call = subscribe(client, ['c']);
  call.on('error', () => {});
  await once(call, 'metadata');
  t.equal(mesh.subscribers.get('c')?.size, 1);
  const gone = once(relay, 'given up');
  silent = true;
  await gone;
  // The stream closes shortly after its connection.
  await until(() => mesh.subscribers.get('c')?.size === 0);
  t.equal(api.connections().get('grpc'), 0);
});
