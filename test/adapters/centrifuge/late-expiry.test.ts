/** A token that expires after its verification must not stop the client, which can fetch a new one. */
import t from 'tap';
import { ClientAccess } from '../../../src/access/client-access.js';
import { TOKEN_COOKIE } from '../../../src/access/listener-options.js';
import { Counts, Lines } from '../../listeners/harness.js';
import { until } from '../../support/until.js';
import { FakeNode, type FakeSocket } from './fake-node.js';
import { SECRET, sign } from './servers.js';

const CHANNEL = { channel: 'a' };
const EXPIRED = { code: 109, message: 'token expired' };
const RECONNECT = { code: 3005, reason: 'connection expired' };

/** The verifier reads the system's clock. The adapter's clock is ahead, as if a callback had taken that long. */
async function startNode(callbacks = {}, settings = {}) {
  const node = new FakeNode(callbacks, { token_hmac_secret: SECRET }, settings);
  await node.clock.advance(3_600_000);
  const send = async (socket: FakeSocket, method: string, fields: object) => {
    const replies = node.send(socket, { id: 1, [method]: fields });
    await until(() => replies.push(...socket.takeFrames()) > 0 || !socket.isOpen);
    return socket.end ?? (replies[0] as { error?: object }).error ?? 'ok';
  };
  const valid = (claims = {}) => sign({ sub: 'ann', ...claims });
  const late = (claims = {}) => valid({ exp: node.now - 1, ...claims });
  return { node, send, valid, late };
}

const ALLOW = () => [true];
const SCRIPTS = {
  'without callbacks': {},
  'with callbacks': { on_connect: ALLOW, on_subscribe: ALLOW, on_refresh: ALLOW, on_sub_refresh: ALLOW },
};

for (const [name, callbacks] of Object.entries(SCRIPTS)) {
  t.test(`Centrifugo tokens: one that expires during its command is reported as expired, ${name}`, async (t) => {
    const { node, send, valid, late } = await startNode(callbacks);
    t.strictSame(await send(node.open(), 'connect', { token: await late() }), EXPIRED);

    const socket = node.open();
    t.equal(await send(socket, 'connect', { token: await valid() }), 'ok');
    t.strictSame(await send(socket, 'subscribe', { ...CHANNEL, token: await late(CHANNEL) }), EXPIRED);
    t.equal(await send(socket, 'subscribe', { ...CHANNEL, token: await valid(CHANNEL) }), 'ok');
    t.strictSame(await send(socket, 'sub_refresh', { ...CHANNEL, token: await late(CHANNEL) }), {
      ...EXPIRED,
      temporary: true,
    });
    t.strictSame(await send(socket, 'refresh', { token: await late() }), RECONNECT);
    t.equal(node.counts.get('tokens_rejected_total:expired'), 4);
  });
}

t.test('Centrifugo tokens: a client whose cookie expires during the connect is closed with code 3005', async (t) => {
  const options = Object.entries({ token_hmac_secret: SECRET, [TOKEN_COOKIE]: 'token' });
  const merged = new Map(options.map(([name, value]) => [name, { label: name, value }]));
  const { node, send, late } = await startNode({}, { access: new ClientAccess(merged, new Lines(), new Counts()) });
  const socket = node.open(undefined, [
    ['cookie', `token=${await late()}`],
    ['sec-fetch-site', 'same-origin'],
  ]);
  t.strictSame(await send(socket, 'connect', {}), RECONNECT);
});

t.test('Centrifugo tokens: one that expires during the connect is accepted if its expire_at is later', async (t) => {
  const { node, send, late } = await startNode();
  t.equal(await send(node.open(), 'connect', { token: await late({ expire_at: node.now + 60 }) }), 'ok');
});

t.test('Centrifugo tokens: a valid one with a past expire_at gets the final error', async (t) => {
  const { node, send, valid } = await startNode();
  const token = await valid({ exp: node.now + 60, expire_at: node.now - 1 });
  t.strictSame(await send(node.open(), 'connect', { token }), { code: 110, message: 'expired' });
});
