/** Frames, errors, limits and the isolation of apps, with raw clients against two nodes. */
import { createHash, createHmac } from 'node:crypto';
import t from 'tap';
import { MeshSubscriptions } from '../../../src/core/mesh/mesh-subscriptions.js';
import { Client, loadSettings, post, quietLog, startMesh, startNode } from '../../node/cluster.js';
import { until } from '../../support/until.js';
import { shipped } from '../centrifuge/servers.js';
import { APP, backend, listener, metricsOf, portOf, query, RawClient, statusOf, webhookReceiver } from './harness.js';

const OTHER = { id: '2', key: 'key-2', secret: 'secret-2' };
const limits = { maxPresenceUsers: 3, clientEventsPerSecond: 2 };
const nodes = await startMesh(2, {
  servers: [
    listener<object>({ ...APP, clientEvents: true, graceSeconds: 0, limits }, { ...OTHER, channelPrefix: 'two.' }),
    shipped(),
  ],
});
t.teardown(() => Promise.all(nodes.map((node) => node.close())));
const [node] = nodes;
const [sdk, otherSdk] = [backend(nodes[1]), backend(nodes[1], OTHER)];

const authFor = (text: string): string => `${APP.key}:${createHmac('sha256', APP.secret).update(text).digest('hex')}`;
const member = ({ socketId }: RawClient, name: string, channel_data: string) => ({
  auth: authFor(`${socketId}:${name}:${channel_data}`),
  channel_data,
});
const trigger = (body: unknown, path = '/events'): Promise<number> =>
  statusOf(sdk.post({ path, body: body as string }));

t.test('Pusher: an invalid URL gets an error frame and its close code after the upgrade', async (t) => {
  const cases = { '/app/x?protocol=7': 4001, '/ws': 4005, '/app/key-1?protocol=4': 4007 };
  for (const [path, code] of Object.entries(cases)) {
    const client = new RawClient(t, node, path);
    t.match(await client.next(), { event: 'pusher:error', data: { code } });
    t.equal(await client.closed, code);
  }
});

t.test('Pusher: a temporary failure of a subscribe closes the connection, so that the client retries', async (t) => {
  let reason = '';
  t.capture(MeshSubscriptions.prototype, 'subscribe', (_subscriber, _channel, done) => done({ ok: false, reason }));
  for (reason of ['timeout', 'not_ready', 'leaving', 'node_limit']) {
    const client = await RawClient.connect(t, node);
    if (t.equal(await client.subscribe('news'), 'Unavailable 503', reason)) t.equal(await client.closed, 4100);
  }
});

t.test('Pusher: a malformed frame gets pusher:error and leaves the connection open', async (t) => {
  const client = await RawClient.connect(t, node);
  const frames = [
    ...['', '{', 'null', '[]', '"{}"', '{"event":1}', '{"event":"x"}', Buffer.from([255]), '['.repeat(30_000)],
    ...['subscribe', 'unsubscribe', 'signin'].flatMap((event) =>
      [null, 'x', [], { channel: {} }].map((data) => JSON.stringify({ event: `pusher:${event}`, data })),
    ),
    '{"event":"client-x","channel":7}',
  ];
  for (const frame of frames) client.socket.send(frame);
  t.strictSame(
    (await client.drain()).map(({ event }) => event),
    frames.map(() => 'pusher:error'),
  );
});

t.test('Pusher: a subscription without the right signature or with invalid data is refused', async (t) => {
  const [client, other] = [await RawClient.connect(t, node), await RawClient.connect(t, node)];
  const presence = (data: string) => ['presence-a', member(client, 'presence-a', data)] as const;
  const cases: (readonly [string, object, string])[] = [
    ['private-a', {}, 'AuthError 401'],
    ['private-a', { auth: `${APP.key}:é` }, 'AuthError 401'],
    ['private-a', sdk.authorizeChannel(other.socketId, 'private-a'), 'AuthError 401'],
    ['private-a', sdk.authorizeChannel(client.socketId, 'private-b'), 'AuthError 401'],
    ['private-a', otherSdk.authorizeChannel(client.socketId, 'private-a'), 'AuthError 401'],
    ['presence-a', { ...presence('{"user_id":"a"}')[1], channel_data: '{"user_id":"b"}' }, 'AuthError 401'],
    ['presence-a', { auth: authFor(`${client.socketId}:presence-a`) }, 'InvalidChannelData 400'],
    [...presence('{}'), 'InvalidChannelData 400'],
    [...presence('{"user_id":"\\ud800"}'), 'InvalidChannelData 400'],
    [...presence(`{"user_id":"${'x'.repeat(129)}"}`), 'InvalidChannelData 400'],
    [...presence(`{"user_id":1,"user_info":"${'x'.repeat(1024)}"}`), 'InvalidChannelData 400'],
    ['#server-to-user-a', {}, 'AuthError 401'],
    ...['', 'a b', 'a*', 'x'.repeat(165), 'two.private-a'].map((name) => [name, {}, 'InvalidChannel 400'] as const),
  ];
  for (const [name, auth, expected] of cases) t.equal(await client.subscribe(name, auth), expected, name);
  await sdk.trigger(['private-a', 'presence-a'], 'secret', 1);
  t.strictSame(await client.drain(), []);
});

t.test('Pusher: subscribing twice doubles nothing, and unsubscribing stops the events', async (t) => {
  const client = await RawClient.connect(t, node);
  t.strictSame([await client.subscribe('twice'), await client.subscribe('twice')], ['ok', 'ok']);
  await sdk.trigger(['twice', 'twice'], 'e', 'text');
  client.send('pusher:unsubscribe', { channel: 'twice' });
  t.strictSame(await client.drain(), [{ event: 'e', channel: 'twice', data: 'text' }]);
  await sdk.trigger('twice', 'e', 'text');
  t.strictSame(await client.drain(), []);
});

t.test('Pusher: a presence member keeps the digits of a numeric ID and can resubscribe at once', async (t) => {
  const name = 'presence-digits';
  const client = await RawClient.connect(t, node);
  const request = { channel: name, ...member(client, name, '{"user_id":9007199254740993}') };
  for (let i = 0; i < 5; i++) {
    client.send('pusher:subscribe', request);
    client.send('pusher:unsubscribe', request);
    client.send('pusher:subscribe', request);
    const data = '{"presence":{"ids":["9007199254740993"],"hash":{"9007199254740993":null},"count":1}}';
    t.strictSame(await client.next(), { event: 'pusher_internal:subscription_succeeded', channel: name, data });
    await client.drain();
    client.send('pusher:unsubscribe', request);
  }
  await until(() =>
    nodes.every(
      ({ mesh }) => mesh.subscriptions.subscribersOf(`presence ${name}`) + mesh.subscriptions.subscribersOf(name) === 0,
    ),
  );
});

t.test('Pusher: concurrent subscriptions on two nodes do not exceed maxPresenceUsers', async (t) => {
  const name = 'presence-full';
  const clients = await Promise.all([0, 1, 2, 3, 4, 5].map((i) => RawClient.connect(t, nodes[i % 2])));
  const results = await Promise.all(clients.map((c, i) => c.subscribe(name, member(c, name, `{"user_id":${i}}`))));
  t.strictSame(results.toSorted(), [...Array(3).fill('LimitReached 403'), 'ok', 'ok', 'ok']);
  const tab = await RawClient.connect(t, node);
  t.equal(await tab.subscribe(name, member(tab, name, `{"user_id":${results.indexOf('ok')}}`)), 'ok');
});

t.test('Pusher: sign-in needs a signature and an ID, and supplies the presence member', async (t) => {
  const client = await RawClient.connect(t, node);
  const signIn = (user_data: string, auth = authFor(`${client.socketId}::user::${user_data}`)) => {
    client.send('pusher:signin', { user_data, auth });
    return client.next();
  };
  const refused = { event: 'pusher:error', data: { code: 4009 } };
  t.match(await signIn('{"id":"a"}', authFor('other')), refused);
  t.match(await signIn('{}'), refused);
  t.match(await signIn('{"id":"a","watchlist":["b"]}'), { event: 'pusher:signin_success' });
  t.match(await client.next(), { event: 'pusher:error', data: { code: 4302 } });
  t.match(await signIn('{"id":"b"}'), refused);
  t.equal(await client.subscribe('#server-to-user-b'), 'AuthError 401');
  t.equal(await client.subscribe('presence-me', { auth: authFor(`${client.socketId}:presence-me`) }), 'ok');
  t.strictSame(await query(sdk, '/channels/presence-me/users'), { users: [{ id: 'a' }] });
});

t.test('Pusher: client events are relayed unchanged, within their rules and limits', async (t) => {
  const [sender, receiver] = [await RawClient.connect(t, node), await RawClient.connect(t, nodes[1])];
  for (const client of [sender, receiver])
    await client.subscribe('private-c', sdk.authorizeChannel(client.socketId, 'private-c'));
  await sender.subscribe('public');
  await sender.subscribe('private-encrypted-c', sdk.authorizeChannel(sender.socketId, 'private-encrypted-c'));
  for (const name of ['public', 'private-encrypted-c', 'private-other']) sender.send('client-a', {}, name);
  sender.send('client-a', 'x'.repeat(10_241), 'private-c');
  t.match(await sender.drain(), Array(4).fill({ event: 'pusher:error', data: { code: null } }));
  sender.socket.send('{"event":"client-a","channel":"private-c","user_id":"x","data":{"n": 9007199254740993}}');
  t.equal(await receiver.frames.next(), '{"event":"client-a","channel":"private-c","data":{"n": 9007199254740993}}');
  for (let i = 0; i < 10; i++) sender.send('client-a', 'text', 'private-c');
  t.match((await sender.drain()).at(-1), { event: 'pusher:error', data: { code: 4301 } });

  const disabled = await RawClient.connect(t, node, OTHER);
  await disabled.subscribe('private-c', otherSdk.authorizeChannel(disabled.socketId, 'private-c'));
  disabled.send('client-a', {}, 'private-c');
  t.match(await disabled.next(), { event: 'pusher:error', data: { message: /clientEvents/ } });
});

t.test('Pusher: apps share neither channels nor users', async (t) => {
  const [one, two] = [await RawClient.connect(t, node), await RawClient.connect(t, node, OTHER)];
  for (const [client, signer] of [[one, sdk] as const, [two, otherSdk] as const]) {
    client.send('pusher:signin', signer.authenticateUser(client.socketId, { id: 'u' }));
    await client.next();
    for (const name of ['shared', '#server-to-user-u']) await client.subscribe(name);
  }
  await otherSdk.trigger('shared', 'e', 2);
  await otherSdk.sendToUser('u', 'e', 2);
  t.strictSame(await two.drain(), [
    { event: 'e', channel: 'shared', data: '2' },
    { event: 'e', channel: '#server-to-user-u', data: '2' },
  ]);
  t.equal(await statusOf(sdk.trigger('two.shared', 'e', 1)), 400);
  t.strictSame(await query(sdk, '/channels', { filter_by_prefix: 'two' }), { channels: {} });
  t.strictSame(await query(otherSdk, '/channels', { filter_by_prefix: 's' }), { channels: { shared: {} } });
  await otherSdk.terminateUserConnections('u');
  t.equal(await two.closed, 4009);
  t.strictSame(await one.drain(), []);
});

t.test('Pusher: messages cross between Pusher and other protocols', async (t) => {
  const client = await RawClient.connect(t, node, OTHER);
  await client.subscribe('mixed');
  await post(nodes[1], '/v1/mesh/publish', { c: 'two.mixed', d: 'hello' });
  t.strictSame(await client.next(), { event: 'message', channel: 'mixed', data: 'hello' });
  for (const [name, event] of [
    ['named', 'named'],
    ['pusher:error', 'message'],
    ['pusher_internal:member_added', 'message'],
  ]) {
    const metadata = { tags: { pusher_event: name, pusher_json: '1' } };
    nodes[1].mesh.publish({ channel: 'two.mixed', data: Buffer.from([255, 0]), binary: true }, { metadata });
    t.strictSame(await client.next(), { event, channel: 'mixed', data: '/wA=' }, `the tag ${name}`);
  }
  const forged = '1,"event":"pusher:error"';
  const asJson = { metadata: { tags: { pusher_json: '1' } } };
  nodes[1].mesh.publish({ channel: 'two.mixed', data: Buffer.from(forged), binary: false }, asJson);
  t.strictSame(await client.next(), { event: 'message', channel: 'mixed', data: forged }, 'data cannot add a field');

  const centrifugo = await Client.open(node.addresses.clients[1], '/connection/websocket');
  t.teardown(() => centrifugo.close());
  await centrifugo.request({ id: 1, connect: {} });
  await centrifugo.request({ id: 2, subscribe: { channel: 'two.mixed' } });
  await otherSdk.trigger('mixed', 'named', { n: 1 }, { socket_id: client.socketId });
  t.strictSame(JSON.parse(await centrifugo.text()).push.pub, { data: { n: 1 }, tags: { pusher_event: 'named' } });
});

t.test('Pusher: the server cannot subscribe a client, and says so', async (t) => {
  const own = await startNode('alone', { servers: [listener<object>(APP)] });
  t.teardown(() => own.close());
  await RawClient.connect(t, own);
  const [{ client }] = JSON.parse(await post(own, '/v2/connections.list', {})).connections;
  t.match(
    await post(own, '/v2/connections.subscribe', { client, channels: ['news'] }),
    /cannot subscribe a Pusher client/,
  );
});

t.test('Pusher API: a request with any invalid part of its signature gets 401', async (t) => {
  const body = '{"name":"e","channel":"a","data":"1"}';
  const path = '/apps/1/events';
  const signed = (signer = sdk, options = {}) =>
    signer.createSignedQueryString({ method: 'POST', path, body, ...options });
  const send = (search: string, sent = body, to = path) =>
    statusOf(fetch(`http://127.0.0.1:${portOf(node)}${to}?${search}`, { method: 'POST', body: sent }));
  const stale = signed()
    .replace(/auth_timestamp=\d+/, 'auth_timestamp=1000')
    .replace(/&auth_signature=.*/, '');
  const undated = stale.replace('auth_timestamp=1000', 'auth_timestamp=never');
  t.equal(await send(signed()), 200);
  const statuses = await Promise.all([
    send(''),
    send(signed(otherSdk)),
    send(signed(backend(node, { ...APP, secret: 'wrong' }))),
    send(signed(), body.replace('1', '2')),
    send(signed(sdk, { body: undefined })),
    send(`${signed()}&extra=1`),
    send(`${signed()}&auth_key=${APP.key}`),
    send(signed(), body, '/apps/1/batch_events'),
    send(`${stale}&auth_signature=${authFor(`POST\n${path}\n${stale}`).split(':')[1]}`),
    send(`${undated}&auth_signature=${authFor(`POST\n${path}\n${undated}`).split(':')[1]}`),
  ]);
  t.strictSame(statuses, Array(10).fill(401));
  t.strictSame([await send('', body, '/apps/3/events'), await send('', body, '/apps/1/other')], [404, 404]);
});

t.test('Pusher API: invalid requests get 400 or 413, and a refused batch sends nothing', async (t) => {
  const client = await RawClient.connect(t, node);
  await client.subscribe('valid');
  const event = { name: 'e', channel: 'valid', data: '1' };
  const channels = Array.from({ length: 101 }, (_, i) => `c${i}`);
  const changes = [
    ...[{ name: '' }, { name: 'x'.repeat(201) }, { name: 'pusher_internal:member_added' }, { data: {} }],
    ...[{ channel: null }, { channel: 'a b' }, { channels: ['a'] }, { channel: null, channels }],
    ...[{ socket_id: '1' }, { info: 'constructor' }, { unknown: 1 }],
  ];
  for (const change of changes) t.equal(await trigger({ ...event, ...change }), 400, Object.keys(change).join());
  t.equal(await trigger([]), 400);
  t.equal(await trigger({ ...event, data: 'é'.repeat(5121) }), 413);
  t.equal(await trigger({ batch: Array(11).fill(event) }, '/batch_events'), 400);
  t.equal(await trigger({ batch: [event, { ...event, channel: '' }] }, '/batch_events'), 400);
  t.strictSame(await client.drain(), []);
  const escaped = { name: 'e', channel: 'other', data: '\u0001'.repeat(10_240) };
  t.equal(await trigger({ batch: Array(10).fill(escaped) }, '/batch_events'), 200);
  const queries = {
    '/channels': 'user_count',
    '/channels/a': 'cache',
    '/channels/b': 'user_count',
    '/channels/a/users': '',
  };
  for (const [path, info] of Object.entries(queries)) t.equal(await statusOf(sdk.get({ path, params: { info } })), 400);
});

t.test('Pusher API: an event can be given in the query, or sent to the endpoint of older SDKs', async (t) => {
  const client = await RawClient.connect(t, node);
  await client.subscribe('query');
  const send = (path: string, own: string, body = '', signed = own): Promise<number> => {
    const digest = createHash('md5').update(body).digest('hex');
    const common = `auth_key=${APP.key}&auth_timestamp=${Math.floor(Date.now() / 1000)}&auth_version=1.0&body_md5=${digest}`;
    const signature = authFor(`POST\n/apps/1${path}\n${common}&${signed}`).split(':')[1];
    const url = `http://127.0.0.1:${portOf(node)}/apps/1${path}?${own}&${common}&auth_signature=${signature}`;
    return statusOf(fetch(url, { method: 'POST', body }));
  };
  const body = '{"name":"body","channel":"query","data":"2"}';
  const statuses = [
    await send('/events', 'channels[]=query&channels[]=other&data=1&name=query'),
    await send('/events', `socket_id=${client.socketId}`, body),
    await send('/events', 'Trace=A', body, 'trace=A'),
    await send('/channels/query/events', 'name=old', '3'),
    await send('/events', 'name=other', body),
  ];
  t.strictSame(statuses, [200, 200, 200, 200, 400]);
  t.strictSame(
    (await client.drain()).map(({ event, data }) => `${event} ${data}`),
    ['query 1', 'body 2', 'old 3'],
  );
});

t.test('Pusher: connections are counted and limited for the whole cluster, and each app has metrics', async (t) => {
  const lines: Parameters<typeof quietLog>[0] = [];
  const servers = [listener<object>({ ...APP, limits: { maxConnections: 2 } }, { ...OTHER, channelPrefix: 'two.' })];
  const own = await startMesh(2, { servers }, quietLog(lines));
  t.teardown(() => Promise.all(own.map((one) => one.close())));
  const [first] = [await RawClient.connect(t, own[0]), await RawClient.connect(t, own[1])];
  await RawClient.connect(t, own[0], OTHER);
  for (const one of own) t.equal(await new RawClient(t, one, '/app/key-1').closed, 4004);
  t.strictSame(await query(backend(own[0]), '/connections'), { connections: 2 });

  t.strictSame([await first.subscribe('a'), await first.subscribe('private-a')], ['ok', 'AuthError 401']);
  await backend(own[0]).trigger(['a', 'b'], 'e', 1);
  t.has(await metricsOf(own[0]), {
    'pusher_connections{app="1"}': 1,
    'pusher_connections{app="2"}': 1,
    'pusher_subscriptions{app="1"}': 1,
    'pusher_events_total{app="1"}': 2,
    'pusher_requests_total{app="1"}': 2,
    'pusher_refusals_total{app="1"}': 2,
  });
  t.match(JSON.stringify(lines), /"app":"1","problem":"subscription to [^}]*private-a[^}]*invalid auth/);

  first.socket.close();
  await until(async () => JSON.stringify(await query(backend(own[1]), '/connections')) === '{"connections":1}');
  const withoutVersion = new RawClient(t, own[1], '/app/key-1');
  t.equal((await withoutVersion.next()).event, 'pusher:connection_established');
});

t.test('Pusher: /up stays healthy and /ready fails while the node drains', async (t) => {
  const own = await startNode('own', { acceptWhileDrainingSeconds: 3600, servers: [listener(APP)] });
  const url = `http://127.0.0.1:${portOf(own)}`;
  const statuses = () => Promise.all(['up', 'ready'].map((path) => statusOf(fetch(`${url}/${path}`))));
  t.strictSame(await statuses(), [200, 200]);
  t.strictSame(await (await fetch(`${url}/up`)).json(), { health: 'OK' });
  t.equal(await statusOf(fetch(`${url}/up`, { method: 'HEAD' })), 200);
  const closed = own.close();
  t.strictSame(await statuses(), [200, 503]);
  own.reload(loadSettings('own', { acceptWhileDrainingSeconds: 0, servers: [listener(APP)] }));
  await closed;
});

t.test('Pusher: the listener applies its path and limits, and can opt out of the clients section', async (t) => {
  const options = [
    { name: 'path', value: '/ws/' },
    { name: 'inherit_clients', value: false },
  ];
  const own = await startNode('own', {
    clients: { token: { hmacSecret: 'x'.repeat(32) }, subscribe: ['nothing'] },
    servers: [{ ...listener(APP), options, maxSubscriptions: 1, idleTimeoutSeconds: 1, minBytesPerSecond: 1e6 }],
  });
  t.teardown(() => own.close());
  const search = sdk.createSignedQueryString({ method: 'GET', path: '/apps/1/channels' });
  t.equal(await statusOf(fetch(`http://127.0.0.1:${portOf(own)}/ws/apps/1/channels?${search}`)), 200);
  const client = new RawClient(t, own, '/ws/app/key-1?protocol=5', { autoPong: false });
  t.match(JSON.parse((await client.next()).data as string), { socket_id: /^\d+\.\d+$/, activity_timeout: 30 });
  t.strictSame([await client.subscribe('a'), await client.subscribe('b')], ['ok', 'LimitReached 403']);
  t.equal(await client.closed, 4201);
});

t.test('Pusher: webhooks name channels without the prefix and omit those of other apps', async (t) => {
  const hooks = await webhookReceiver(t);
  const own = await startNode('own', {
    servers: [
      listener<object>(
        { ...APP, channelPrefix: 'a.', webhooks: [{ url: hooks.url }] },
        { ...OTHER, channelPrefix: 'a.b.' },
      ),
    ],
  });
  t.teardown(() => own.close());
  await (await RawClient.connect(t, own, OTHER)).subscribe('foreign');
  const client = await RawClient.connect(t, own);
  await client.subscribe('presence-own', member(client, 'presence-own', '{"user_id":1}'));
  await until(() => hooks.events.length >= 2);
  t.strictSame(hooks.events.map(({ name, channel }) => `${name} ${channel}`).sort(), [
    'channel_occupied presence-own',
    'member_added presence-own',
  ]);
});

t.test('Pusher: a webhook receives only its events, and drops those beyond maxPendingEvents', async (t) => {
  const hooks = await webhookReceiver(t);
  const webhooks = [{ url: hooks.url, events: ['client_event'], maxPendingEvents: 2 }];
  const own = await startNode('own', { servers: [listener<object>({ ...APP, clientEvents: true, webhooks })] });
  t.teardown(() => own.close());
  const client = await RawClient.connect(t, own);
  await client.subscribe('private-cache-a', sdk.authorizeChannel(client.socketId, 'private-cache-a'));
  hooks.failures.push(...Array(100).fill(500));
  for (const data of ['1', '2', '3']) client.send('client-a', data, 'private-cache-a');
  await client.drain();
  hooks.failures.length = 0;
  await until(() => hooks.events.length >= 2);
  t.strictSame(
    hooks.events.map(({ data }) => data),
    ['1', '2'],
  );
  t.match(await (await fetch(`http://${own.addresses.api}/metrics`)).text(), /reason="webhook_queue_full"} 1\n/);
});
