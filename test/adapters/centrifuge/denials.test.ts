/** Subscriptions and renewals that a Centrifugo listener must deny although the token's signature is valid. */
import t from 'tap';
import { ClientAccess } from '../../../src/access/client-access.js';
import { mergeOptions } from '../../../src/access/listener-options.js';
import { Counts, Lines } from '../../listeners/harness.js';
import { until } from '../../support/until.js';
import { type Callbacks, FakeNode, FakeSocket } from './fake-node.js';
import { SECRET, sign } from './servers.js';

/** Connects as `ann`, and returns a function that resolves to `ok`, `error CODE` or `close CODE` for a command. */
async function logIn(callbacks: Callbacks = {}, options = {}, claims = {}) {
  const node = new FakeNode(callbacks, { token_hmac_secret: SECRET, ...options });
  const socket = node.open();
  const call = async (method: string, request: object, tokenClaims?: object): Promise<string> => {
    const token = tokenClaims && (await sign({ sub: 'ann', ...tokenClaims }));
    const replies = node.send(socket, { id: 1, [method]: { ...request, token } });
    await until(() => replies.push(...socket.takeFrames()) > 0 || !socket.isOpen);
    if (socket.end !== null) return `close ${socket.end.code}`;
    const [{ error }] = replies as { error?: { code: number } }[];
    return error === undefined ? 'ok' : `error ${error.code}`;
  };
  await call('connect', {}, claims);
  return call;
}

const STAFF = { channel: '$staff' };

t.test('Centrifugo subscription token: is valid only for its own channel and user', async (t) => {
  for (const claims of [{ channel: '$other' }, {}, { ...STAFF, sub: 'bob' }, { ...STAFF, sub: undefined }]) {
    t.equal(await (await logIn())('subscribe', STAFF, claims), 'close 3500', JSON.stringify(claims));
    const call = await logIn();
    t.equal(await call('subscribe', STAFF, STAFF), 'ok');
    t.equal(await call('sub_refresh', STAFF, claims), 'close 3500');
  }
});

t.test('Centrifugo sub_refresh: needs a subscription', async (t) => {
  t.equal(await (await logIn())('sub_refresh', STAFF, STAFF), 'error 103');
});

t.test('Centrifugo refresh: the script can deny a valid token', async (t) => {
  const call = await logIn({ on_refresh: () => [false], on_sub_refresh: () => [false] });
  t.equal(await call('subscribe', STAFF, STAFF), 'ok');
  t.equal(await call('sub_refresh', STAFF, STAFF), 'error 103');
  t.equal(await call('refresh', {}, {}), 'error 103');
});

t.test('Centrifugo refresh: the token must be for the same user', async (t) => {
  t.equal(await (await logIn())('refresh', {}, { sub: 'bob' }), 'close 3500');
});

t.test('Centrifugo connect: a token whose nbf is not a number is refused', async (t) => {
  const node = new FakeNode({}, { token_hmac_secret: SECRET });
  const socket = node.open();
  node.send(socket, { id: 1, connect: { token: await sign({ sub: 'ann', nbf: 'now' }) } });
  await until(() => socket.frames.length > 0 || !socket.isOpen);
  t.match(socket.end, { code: 3500 });
});

t.test('Centrifugo refresh: a token whose expire_at has passed is denied', async (t) => {
  t.equal(await (await logIn())('refresh', {}, { expire_at: 1000 }), 'error 110');
});

t.test('Centrifugo refresh: a client cannot bypass a refresh proxy with its own token', async (t) => {
  const callbacks = { on_refresh: () => [], on_sub_refresh: () => [] };
  const options = { refresh_proxy: 'http://127.0.0.1:1/', sub_refresh_proxy: 'http://127.0.0.1:1/' };
  t.equal(await (await logIn(callbacks, options))('refresh', {}, {}), 'close 3501');
  const call = await logIn(callbacks, options);
  t.equal(await call('subscribe', STAFF, STAFF), 'ok');
  t.equal(await call('sub_refresh', STAFF, STAFF), 'close 3501');
});

t.test('Centrifugo refresh: a client cannot keep a channel that its new token omits', async (t) => {
  const call = await logIn({}, {}, { channels: ['a', 'b'] });
  t.equal(await call('refresh', {}, { channels: ['a', 'b'] }), 'ok');
  t.equal(await call('refresh', {}, { channels: ['a'] }), 'close 3010');
});

t.test('Centrifugo subscribe: a rule that changes while on_subscribe runs applies to that request', async (t) => {
  const ruled = (value: string) => mergeOptions({ protocol: 'centrifuge', options: [{ name: 'subscribe', value }] });
  const access = new ClientAccess(ruled('a b'), new Lines(), new Counts());
  const on_subscribe = () => {
    access.prepareUpdate(ruled('b'))();
    return [];
  };
  const node = new FakeNode({ on_subscribe }, {}, { access });
  t.match(node.send(node.connected(), { id: 2, subscribe: { channel: 'a' } }), [{ error: { code: 103 } }]);
});

t.test('Centrifugo /sse: a grant that has expired is refused', async (t) => {
  const node = new FakeNode({}, { token_hmac_secret: SECRET });
  for (const claims of [{ expire_at: 1000 }, { subs: { a: { expire_at: 1000 } } }]) {
    const request = { requestUri: `/sse?token=${await sign({ sub: 'ann', ...claims })}`, headers: [] };
    const decision = await new Promise((resolve) => node.adapter.events(new FakeSocket('1'), request, ['a'], resolve));
    t.match(decision, { accept: false, status: 401 });
  }
});
