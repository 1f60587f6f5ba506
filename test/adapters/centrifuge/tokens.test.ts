/** Tests each kind of token key, and the errors for rejected tokens. */
import { generateKeyPairSync, type KeyObject } from 'node:crypto';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { CompactSign, SignJWT } from 'jose';
import t from 'tap';
import { mergeOptions } from '../../../src/access/listener-options.js';
import { TokenVerifier } from '../../../src/access/token-verifier.js';
import { until } from '../../support/until.js';
import { FakeNode, type FakeSocket } from './fake-node.js';
import { SECRET, sign } from './servers.js';

const pem = (key: KeyObject): string => key.export({ type: 'spki', format: 'pem' }).toString();
const signWith = (key: KeyObject, alg: string, kid?: string): Promise<string> =>
  new SignJWT({ sub: 'ann' }).setProtectedHeader({ alg, kid }).sign(key);

/** Sends a command and resolves with the first reply or the disconnect. */
async function request(node: FakeNode, socket: FakeSocket, command: object): Promise<unknown> {
  const [now] = node.send(socket, command);
  if (now !== undefined) return now;
  await until(() => socket.frames.length > 0 || socket.end !== null);
  return socket.takeFrames()[0] ?? socket.end;
}

const connect = (node: FakeNode, token: string) => request(node, node.open(), { id: 1, connect: { token } });

t.test('Centrifugo tokens: RSA, ECDSA and HMAC keys work together', async (t) => {
  const [rsa, curve] = [
    generateKeyPairSync('rsa', { modulusLength: 2048 }),
    generateKeyPairSync('ec', { namedCurve: 'P-256' }),
  ];
  const node = new FakeNode(
    {},
    {
      token_hmac_secret: SECRET,
      token_rsa_public_key: pem(rsa.publicKey),
      token_ecdsa_public_key: pem(curve.publicKey),
    },
  );
  t.match(await connect(node, await signWith(rsa.privateKey, 'RS256')), { connect: {} });
  t.match(await connect(node, await signWith(curve.privateKey, 'ES256')), { connect: {} });
  t.match(await connect(node, await sign({ sub: 'ann' })), { connect: {} });
  const other = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  t.match(await connect(node, await signWith(other.privateKey, 'ES256')), { code: 3500 });
  t.match(await connect(node, await sign({ sub: 'half \ud800' })), { code: 3500 });
  t.match(await connect(node, await sign({ sub: 'ann', channel: 'a' })), { code: 3500, reason: /for a subscription/ });
});

t.test('Centrifugo tokens: a signed token with too deeply nested claims is rejected', async (t) => {
  const node = new FakeNode({}, { token_hmac_secret: SECRET });
  const claims = Buffer.from(`{"sub":"ann","info":${'['.repeat(10_000)}${']'.repeat(10_000)}}`);
  const token = await new CompactSign(claims).setProtectedHeader({ alg: 'HS256' }).sign(Buffer.from(SECRET));
  t.match(await connect(node, token), { code: 3500, reason: /nested more than 1500 levels/ });
});

t.test('Centrifugo tokens: an empty key or a misspelled option is a configuration error', (t) => {
  t.throws(() => new FakeNode({}, { token_hmac_secret: '' }), {
    message: 'option token_hmac_secret: the key is empty',
  });
  t.throws(() => new FakeNode({}, { token_hmac_secret_file: '/dev/null' }), {
    message: /write \{ name: token_hmac_secret, valueFile: … \}/,
  });
  for (const name of ['hmac_secret_key', 'token_hmac_secret_key'])
    t.throws(
      () => new FakeNode({}, { [name]: SECRET }),
      { message: /did you mean "token_hmac_secret"/ },
      "Centrifugo's option name gets a suggestion",
    );
  t.throws(() => new FakeNode({}, { jwks_public_endpoint: 'http://a' }), { message: /did you mean "token_jwks_url"/ });
  t.throws(() => new FakeNode({}, { token_hmac_secert: SECRET }), {
    message: /unknown; did you mean "token_hmac_secret"/,
  });
  t.end();
});

t.test('Centrifugo tokens: JWKS keys can rotate while clients connect', async (t) => {
  const keys = new Map(['old', 'new'].map((kid) => [kid, generateKeyPairSync('ec', { namedCurve: 'P-256' })] as const));
  let published: string | null = 'old';
  const server = createServer((_, response) => {
    if (published === null) return void response.writeHead(503).end();
    const key = keys.get(published)?.publicKey.export({ format: 'jwk' });
    response.end(JSON.stringify({ keys: [{ ...key, kid: published, alg: 'ES256', use: 'sig' }] }));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.teardown(() => server.close());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/keys`;
  const node = new FakeNode({}, { token_jwks_url: url });
  const tokenOf = (kid: string) => signWith(keys.get(kid)?.privateKey as KeyObject, 'ES256', kid);

  published = null;
  t.match(
    await connect(node, await tokenOf('old')),
    { error: { code: 100, temporary: true } },
    'an unavailable JWKS endpoint is a temporary error',
  );
  published = 'old';
  await until(async () => 'connect' in ((await connect(node, await tokenOf('old'))) as object));
  const renewed = await tokenOf('new');
  published = 'new';
  await until(async () => {
    const answer = (await connect(node, renewed)) as object;
    if (!('connect' in answer)) t.match(answer, { error: { temporary: true } }, 'an unknown key is a temporary error');
    return 'connect' in answer;
  });
  // An unknown key is a temporary error only for a second after the last fetch.
  t.intercept(performance, 'now', { value: () => 0 });
  t.match(await connect(node, await tokenOf('old')), { error: { temporary: true } });
});

t.test('Centrifugo tokens: a bad token fails only its own command, and a later valid token succeeds', async (t) => {
  const node = new FakeNode({}, { token_hmac_secret: SECRET });
  const enter = async () => {
    const socket = node.open();
    const exp = Math.floor(node.now) + 60;
    t.match(await request(node, socket, { id: 1, connect: { token: await sign({ sub: 'ann', exp }) } }), {
      connect: {},
    });
    return socket;
  };
  const [late, socket] = [await enter(), await enter()];
  const over = (claims: object) => sign({ sub: 'ann', exp: 1000, ...claims });
  t.match(
    await request(node, late, { id: 2, refresh: { token: await over({}) } }),
    { code: 3005 },
    'the client is told to reconnect',
  );

  const sendCommand = async (command: object) => request(node, socket, { id: 2, ...command });
  const forged = `${(await sign({ sub: 'ann', channel: 'a' })).slice(0, -4)}AAAA`;
  t.match(await sendCommand({ subscribe: { channel: 'a', token: forged } }), {
    error: { code: 103, message: /signature/ },
  });
  const expired = await over({ channel: 'a' });
  t.match(await sendCommand({ subscribe: { channel: 'a', token: expired } }), { error: { code: 109 } });
  const token = await sign({ sub: 'ann', channel: 'a', exp: Math.floor(node.now) + 60 });
  t.match(await sendCommand({ subscribe: { channel: 'a', token } }), { subscribe: { expires: true } });
  t.match(await sendCommand({ sub_refresh: { channel: 'a', token: expired } }), {
    error: { code: 109, temporary: true },
  });
  t.match(await sendCommand({ sub_refresh: { channel: 'a', token } }), { sub_refresh: { expires: true } });
  t.equal(socket.end, null);
});

t.test('Centrifugo tokens: time claims give the same results as in Centrifugo', async (t) => {
  const node = new FakeNode({}, { token_hmac_secret: SECRET });
  const result = async (claims: object) => connect(node, await sign({ sub: 'ann', ...claims }));
  t.match(await result({ nbf: node.now + 3600 }), { error: { code: 109 } });
  t.match(await result({ expire_at: 1000 }), { error: { code: 110 } });
  t.match(await result({ exp: node.now * 1000 }), { connect: { ttl: 31_536_000 } });
  t.match(await result({ exp: 'soon' }), { code: 3500 });
  for (const claims of [{ expire_at: -1, exp: node.now + 60 }, { exp: null }]) {
    const reply = (await result(claims)) as { connect: { expires?: boolean } };
    t.equal(reply.connect.expires, undefined, JSON.stringify(claims));
  }
});

t.test('Centrifugo tokens: a time in a string has the effect of the number', async (t) => {
  const node = new FakeNode({}, { token_hmac_secret: SECRET });
  const result = async (claims: object) => connect(node, await sign({ sub: 'ann', ...claims }));
  for (const name of ['exp', 'expire_at'])
    t.match(await result({ [name]: `${node.now + 600}` }), { connect: { expires: true, ttl: 600 } }, name);
  t.match(await result({ iat: `${node.now}` }), { connect: {} });
  t.match(await result({ exp: '1000' }), { error: { code: 109 } });
});

t.test('Centrifugo tokens: a malformed claim grants nothing and is logged, but the client connects', async (t) => {
  const cases: [claims: object, channels: string[], warning?: RegExp][] = [
    [{ channels: 'news' }, [], /channels must be a list of channel names, not "news"/],
    [{ channels: { 0: 'news', 2: 'sport' } }, [], /channels maps "0" to "news"/],
    [{ channels: { 3: 1 } }, [], /channels maps "3" to 1/],
    [{ subs: { news: false, sport: {} } }, ['sport'], /subs maps "news" to false/],
    [{ channels: ['news', null, ['sport'], true] }, ['news'], /channels contains null/],
    [{ channels: ['news', ''], subs: { '': {} } }, ['news'], /channels contains ""/],
    [{ Channels: ['news'] }, [], /rename Channels to channels/],
    [{ subs: { news: { expire_at: 'soon' } } }, ['news'], /expire_at must be a time/],
    [{ b64info: [1] }, [], /b64info must be a string/],
    [{ channels: { a: true, b: [], c: null, d: 1, 7: {} } }, ['7', 'a', 'b', 'c', 'd']],
    [{ channels: { news: 'news', 7: 7 } }, ['7', 'news']],
    [{ channels: [7], subs: null }, ['7']],
  ];
  for (const [claims, channels, warning] of cases) {
    const node = new FakeNode({}, { token_hmac_secret: SECRET });
    const earlier = node.log.warnings.length;
    const reply = (await connect(node, await sign({ sub: 'ann', ...claims }))) as { connect: { subs?: object } };
    t.strictSame(Object.keys(reply.connect.subs ?? {}), channels, JSON.stringify(claims));
    t.match(node.log.warnings.slice(earlier), warning ? [{ problem: warning, user: 'ann' }] : []);
  }
});

t.test('on_connect: a malformed entry in channels grants nothing and is logged once', async (t) => {
  const result = new Map([
    ['user', Buffer.from('ann')],
    ['channels', Buffer.from('{"news":false,"sport":{}}')],
  ]);
  const node = new FakeNode({ on_connect: () => [result] });
  const [lines, warnings] = [node.log.all.length, node.log.warnings.length];
  const sockets = [node.connected(), node.connected()];
  t.equal(node.on('sport').size, sockets.length);
  t.equal(node.on('news').size, 0);
  t.strictSame(node.log.all.slice(lines), ['part of the result of on_connect is ignored']);
  t.match(node.log.warnings[warnings], { problem: /^channels maps "news" to false/, user: 'ann' });
});

async function subscribeWith(options: Record<string, string>, user: string, claims?: (id: string) => object) {
  const node = new FakeNode({}, { token_hmac_secret: SECRET, ...options });
  const socket = node.open();
  await request(node, socket, { id: 1, connect: { token: await sign({ sub: user }) } });
  const token = claims && (await sign({ sub: user, channel: 'a', ...claims(socket.id) }));
  return request(node, socket, { id: 2, subscribe: { channel: 'a', token } });
}

t.test('Centrifugo tokens: a subscription token is bound to its connection, expiry and key', async (t) => {
  t.match(await subscribeWith({}, 'ann', (client) => ({ client })), { subscribe: {} });
  t.match(await subscribeWith({}, 'ann', () => ({ client: 'other' })), { code: 3500 });
  t.match(await subscribeWith({}, 'ann', () => ({ expire_at: 1000 })), { error: { code: 110 } });
  t.match(await subscribeWith({ subscribe: 'b' }, 'ann', () => ({})), { subscribe: {} }, 'it overrides the rules');
  const separate = { subscription_token_hmac_secret: 'another secret' };
  t.match(await subscribeWith(separate, 'ann', () => ({})), { error: { code: 103 } }, 'the connection key is refused');
  const previous = { subscription_token_hmac_previous_secret: SECRET };
  t.match(await subscribeWith({ ...separate, ...previous }, 'ann', () => ({})), { subscribe: {} }, 'during a rotation');
  t.throws(() => new FakeNode({}, previous), /set subscription_token_hmac_secret as well/);
  const node = new FakeNode({}, { subscription_token_hmac_secret: SECRET, subscribe: '' });
  const subscribe = { channel: 'a', token: await sign({ channel: 'a' }) };
  t.match(await request(node, node.connected(), { id: 2, subscribe }), { subscribe: {} });
});

t.test(
  'Centrifugo tokens: subscription tokens with their own secret have their own issuer and user claim',
  async (t) => {
    const user = async (extra: Record<string, string>, claims: Record<string, string>) => {
      const given = {
        token_issuer: 'login',
        token_user_id_claim: 'uid',
        subscription_token_hmac_secret: SECRET,
        ...extra,
      };
      const options = Object.entries(given).map(([name, value]) => ({ name, value }));
      const verifier = new TokenVerifier(mergeOptions({ protocol: 'centrifuge', options }), null as never);
      const result = await verifier.verifySubscription(await sign(claims));
      return 'error' in result ? result.error : result.user;
    };
    const connection = { token_hmac_secret: 'another secret' };
    t.equal(await user(connection, { sub: 'ann' }), 'ann');
    t.equal(await user(connection, { sub: 'ann', uid: 'bob' }), 'bob');
    const own = { ...connection, subscription_token_issuer: 'rooms' };
    t.equal(await user(own, { sub: 'ann', iss: 'rooms' }), 'ann');
    t.match(await user(own, { sub: 'ann', iss: 'login' }), /iss does not have the expected value/);
    t.match(await user({}, { sub: 'ann' }), /has no iss/, 'without connection tokens, token_issuer applies');
  },
);

t.test('Centrifugo tokens: an anonymous user subscribes only if an option or a token allows it', async (t) => {
  t.match(await subscribeWith({}, ''), { error: { code: 103 } });
  t.match(await subscribeWith({}, '', () => ({})), { subscribe: {} });
  t.match(await subscribeWith({ allow_subscribe_for_anonymous: 'true' }, ''), { subscribe: {} });
  t.match(await subscribeWith({ allow_anonymous_connect_without_token: 'true' }, ''), { subscribe: {} });
});
