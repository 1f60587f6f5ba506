/** `presence.maxInfoBytes` with centrifuge-js on two real nodes. */
import t from 'tap';
import { Client, startMesh } from '../../node/cluster.js';
import { connect, next, SECRET, shipped, sign, subscribe, urlOf } from './servers.js';

const [one, two] = await startMesh(2, {
  servers: [shipped({ token_hmac_secret: SECRET })],
  history: [{ channels: ['room.*'], size: 0, presence: true }],
  presence: { maxInfoBytes: 8192 },
});
t.teardown(() => Promise.all([one.close(), two.close()]));

const FITS = { bio: 'x'.repeat(5000) };
const TOO_LARGE = { bio: 'x'.repeat(9000) };
const LIMIT = /at most 8192 bytes \(presence\.maxInfoBytes\)/;

interface Member {
  readonly user: string;
  readonly conn_info?: unknown;
}

async function call<Reply>(method: string, request: object): Promise<Reply> {
  const response = await fetch(`http://${two.addresses.api}/api/${method}`, {
    method: 'POST',
    body: JSON.stringify(request),
  });
  return (await response.json()) as Reply;
}

async function members(channel: string): Promise<unknown[]> {
  const { result } = await call<{ result: { presence?: Record<string, Member> } }>('presence', { channel });
  return Object.values(result.presence ?? {}).map(({ user, conn_info }) => [user, conn_info]);
}

t.test('Presence info: 5 kB is listed on another node and sent in the join event', async (t) => {
  const [watcher] = await subscribe(connect(t, urlOf(two), { token: await sign({ sub: 'bob' }) }), 'room.1', {
    joinLeave: true,
  });
  const joined = new Promise((resolve) =>
    watcher.on('join', ({ info }) => info.user === 'ann' && resolve(info.connInfo)),
  );
  await subscribe(connect(t, urlOf(one), { token: await sign({ sub: 'ann', info: FITS }) }), 'room.1');
  t.strictSame(await joined, FITS);
  t.strictSame(await members('room.1'), [
    ['bob', undefined],
    ['ann', FITS],
  ]);
});

const REFUSED = [
  ['connection info over the limit', { info: TOO_LARGE }, null, LIMIT],
  ['connection and channel info that together exceed the limit', { info: FITS }, FITS, LIMIT],
  [
    'deeply nested info',
    { info: JSON.parse('['.repeat(1000) + ']'.repeat(1000)) },
    null,
    /nested more than 1000 levels/,
  ],
  ['a user ID over 255 bytes', { sub: 'u'.repeat(256) }, null, /user may have at most 255 bytes/],
] as const;

for (const [what, claims, channelInfo, reason] of REFUSED) {
  t.test(`Presence info: ${what} fails only a subscribe to a presence channel`, async (t) => {
    const client = connect(t, urlOf(one), { token: await sign({ sub: 'ann', ...claims }) });
    const token = channelInfo === null ? '' : await sign({ sub: 'ann', channel: 'room.2', info: channelInfo });
    const subscription = client.newSubscription('room.2', { token });
    subscription.subscribe();
    t.match(await next(subscription, 'unsubscribed'), { code: 106, reason });
    await subscribe(client, 'plain');
    t.strictSame(await members('room.2'), []);
  });
}

t.test('Presence info: a server-side subscription over the limit is refused', async (t) => {
  const token = await sign({ sub: 'ann', info: TOO_LARGE, channels: ['room.3'] });
  t.match(await next(connect(t, urlOf(one), { token }), 'disconnected'), { code: 3501, reason: LIMIT }, 'in a token');
  await next(connect(t, urlOf(one), { token: await sign({ sub: 'cid' }) }), 'connected');
  const reply = await call('subscribe', { user: 'cid', channel: 'room.3', info: TOO_LARGE });
  t.match(reply, { error: { message: /presence\.maxInfoBytes/ } }, 'in the server API');
  const stream = await fetch(`http://${one.addresses.clients[0]}/sse?channel=room.3&token=${token}`);
  t.notOk(stream.ok);
  t.match(await stream.text(), LIMIT, 'on an SSE stream');
  t.strictSame(await members('room.3'), []);
});

t.test('Presence info: a refresh over the limit is refused and keeps the old info', async (t) => {
  const client = await Client.open(one.addresses.clients[0], '/connection/websocket');
  t.teardown(() => client.close());
  await client.request({ id: 1, connect: { token: await sign({ sub: 'ann', info: FITS }) } });
  await client.request({ id: 2, subscribe: { channel: 'room.4' } });
  const reply = await client.request({ id: 3, refresh: { token: await sign({ sub: 'ann', info: TOO_LARGE }) } });
  t.match(reply, { error: { code: 106, message: LIMIT } });
  t.strictSame(await members('room.4'), [['ann', FITS]]);
});
