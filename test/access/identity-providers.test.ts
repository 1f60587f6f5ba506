/** Tokens in the forms that identity providers issue. */
import t from 'tap';
import { isDiscarded, trimClaims } from '../../src/access/claims.js';
import { TokenLifetimes } from '../../src/access/token-lifetimes.js';
import { token as signToken } from '../../src/cli/token.js';
import { Client, loadSettings, startMesh, startNode } from '../node/cluster.js';
import { accepts, callTokens, openWith, TOKEN_SECRET, tokenOf, unixSeconds } from '../node/tokens.js';

async function nodeWith(t, token, clients = {}) {
  const node = await startNode('node-1', { clients: { token: { hmacSecret: TOKEN_SECRET, ...token }, ...clients } });
  t.teardown(() => node.close());
  return node;
}

t.test('userClaim: a nested claim identifies the user, and a token without it is refused', async (t) => {
  const node = await nodeWith(t, { userClaim: 'account.id' });
  const client = await openWith(node, await tokenOf('ignored', { account: { id: 'ann' } }));
  t.hasStrict(await callTokens(node, 'revoke', { user: 'ann' }), { closed: 1 });
  t.match(await client.closed, { code: 4401 });
  for (const account of [{ id: 'ann' }, { id: null }, { id: ['bob'] }, {}, 'bob', undefined])
    t.notOk(await accepts(node, 'bob', { account }), JSON.stringify({ account }));
  t.ok(await accepts(node, 'ann', { account: { id: 7 } }));
  t.ok(await accepts(node, 'ann', { 'account.id': 'bob' }), 'a name may contain a dot');
});

t.test('Clock skew: a token may begin a few seconds in the future, but its expiry is exact', async (t) => {
  const node = await nodeWith(t, {});
  t.ok(await accepts(node, 'ann', { nbf: unixSeconds() + 5 }));
  t.ok(await accepts(node, 'ann', { nbf: unixSeconds() + 5, exp: null, iat: null }));
  t.notOk(await accepts(node, 'ann', { nbf: unixSeconds() + 60 }));
  t.notOk(await accepts(node, 'ann', { nbf: 'now' }));
  t.notOk(await accepts(node, 'ann', { nbf: unixSeconds() + 5, exp: unixSeconds() - 1 }));
});

t.test('Clock skew: a revocation covers a token that another node accepted before its iat', async (t) => {
  const [one, two] = await startMesh(2, { clients: { token: { hmacSecret: TOKEN_SECRET, clockSkewSeconds: 60 } } });
  t.teardown(() => Promise.all([one.close(), two.close()]));
  const iat = unixSeconds() + 50;
  t.ok(await accepts(two, 'ann', { iat, nbf: iat }));
  await callTokens(one, 'revoke', { user: 'ann' });
  for (const node of [one, two]) t.notOk(await accepts(node, 'ann', { iat, nbf: iat }));
  t.ok(await accepts(two, 'ann', { iat: iat + 1, nbf: iat + 1 }), "the issuer's next token is valid");
});

t.test('requiredClaims: every claim needs one of its values', async (t) => {
  const requiredClaims = { client_id: ['web', 'a,b'], 'email.verified': true, scope: 'chat', version: 2 };
  const node = await nodeWith(t, { requiredClaims });
  const valid = { client_id: 'web', email: { verified: true }, scope: 'openid chat', version: 2 };
  for (const change of [{}, { client_id: 'a,b' }, { client_id: ['other', 'web'] }])
    t.ok(await accepts(node, 'ann', { ...valid, ...change }), JSON.stringify(change));
  const wrongClients = [undefined, null, 'a', 'other web', [], [['web']]].map((client_id) => ({ client_id }));
  for (const change of [...wrongClients, { email: { verified: false } }, { scope: 'chatter' }])
    t.notOk(await accepts(node, 'ann', { ...valid, ...change }), JSON.stringify(change));
});

t.test('requiredClaims: a listener can replace them, and a blank or malformed value is an error', async (t) => {
  const settings = (requiredClaims, options = {}): object => ({
    clients: { token: { hmacSecret: TOKEN_SECRET, requiredClaims } },
    servers: [{ port: 0, bind: '127.0.0.1', options }],
  });
  const node = await startNode('node-1', settings({ app: 'web' }, { token_required_claims: { app: ['tv', 7] } }));
  t.teardown(() => node.close());
  t.strictSame([await accepts(node, 'ann', { app: 'web' }), await accepts(node, 'ann', { app: 7 })], [false, true]);
  for (const wrong of [null, 'app', { app: null }, { app: '' }, { app: [] }, { app: { id: 1 } }])
    t.throws(() => loadSettings('node-1', settings(wrong)), /requiredClaims/, JSON.stringify(wrong));
  await t.rejects(startNode('node-2', settings([], { token_required_claims: 'app' })), /expected claim names/);
});

t.test('sessionClaim: names the session for both protocols, and a token without it is refused', async (t) => {
  const node = await startNode('node-1', {
    clients: { token: { hmacSecret: TOKEN_SECRET, sessionClaim: 'session_id' } },
    servers: [{ port: 0, bind: '127.0.0.1', centrifuge: true }],
  });
  t.teardown(() => node.close());
  const token = await tokenOf('ann', { session_id: 'phone', sid: 'ignored' });
  await openWith(node, token);
  const centrifugo = await Client.open(node.addresses.clients[0], '/connection/websocket');
  t.match(await centrifugo.request({ id: 1, connect: { token } }), { connect: { client: String } });
  t.hasStrict(await callTokens(node, 'revoke', { sid: 'phone' }), { closed: 2 });
  t.notOk(await accepts(node, 'ann', { session_id: 'phone' }));
  t.notOk(await accepts(node, 'ann', { sid: 'laptop' }));
  t.ok(await accepts(node, 'ann', { session_id: 'laptop' }));
});

t.test('lumesh token: adds the claims that the listener requires', async (t) => {
  const token = { userClaim: 'account.id', sessionClaim: 'https://a.example/sid', requiredClaims: { use: 'access' } };
  const settings = { clients: { token: { hmacSecret: TOKEN_SECRET, ...token } } };
  const signed = await signToken({ settings }, { sub: 'ann', ttl: '1h', claims: '{"account":{"a":1}}', listener: 0 });
  t.strictSame(JSON.parse(Buffer.from(signed.split('.')[1], 'base64url').toString()).account, { a: 1, id: 'ann' });
  await t.resolves(openWith(await nodeWith(t, token), signed));
});

const groups = Array.from({ length: 100 }, (_, i) => `group-${i}`);

t.test('Claims: a connection keeps a large claim only if a rule names it', async (t) => {
  const kept = (paths) => JSON.parse(JSON.stringify(trimClaims({ groups, a: 'x', b: { groups, c: 'y' } }, paths)));
  t.strictSame(kept([]), { a: 'x' });
  t.strictSame(kept(['groups', 'b.c']), { groups, a: 'x', b: { c: 'y' } });
  t.strictSame(kept(['b.groups']), { a: 'x', b: { groups, c: 'y' } });
  t.notOk(isDiscarded(trimClaims({ groups }, ['groups.id']), 'groups.id'), 'a new token would not have it either');
});

t.test('Claims: a client reconnects if a reloaded rule needs a claim that was not kept', async (t) => {
  const node = await nodeWith(t, {});
  const token = await tokenOf('ann', { groups });
  const [many, few] = [
    await openWith(node, token),
    await openWith(node, await tokenOf('bob', { groups: ['group-7'] })),
  ];
  node.reload(
    loadSettings('node-1', { clients: { token: { hmacSecret: TOKEN_SECRET }, publish: ['g:{claims.groups}'] } }),
  );
  t.match(await many.closed, { code: 1013 });
  for (const client of [few, await openWith(node, token)])
    t.match(await client.request({ op: 'publish', channel: 'g:group-7', data: 1, id: 1 }), {
      success: 0,
      error: undefined,
    });
});

t.test(
  'Revocation: a token without an expiry prolongs only its own revocations for years, with a warning',
  async (t) => {
    const node = await nodeWith(t, {});
    await accepts(node, 'kiosk', { sid: 'forever' });
    await accepts(node, 'ann', { sid: 'hour', exp: unixSeconds() + 3600 });
    const days = ({ revokedAt, expiresAt }: Record<string, unknown>) =>
      Math.round((Date.parse(String(expiresAt)) - Date.parse(String(revokedAt))) / 86_400_000);
    const short = await callTokens(node, 'revoke', { sid: 'hour' });
    t.match([days(short), short.warnings], [90, [/at most 90 days/, /no node has saved/]]);
    const long = await callTokens(node, 'revoke', { sid: 'forever' });
    t.match([days(long), long.warnings], [3650, [/a token has no expiry/, /no node has saved/]]);
  },
);

t.test('TokenLifetimes: many tokens without an expiry affect no other user, and none is forgotten', async (t) => {
  const lifetimes = new TokenLifetimes(
    () => 1000,
    () => 0,
  );
  const users = (prefix, length) => Array.from({ length }, (_, i) => ({ user: `${prefix}${i}` }));
  for (const user of users('kiosk', 20_000)) lifetimes.record(user, Number.POSITIVE_INFINITY);
  t.ok(users('person', 1000).every((user) => lifetimes.latestOf(user) === 0));
  for (const user of users('sensor', 50_000)) lifetimes.record(user, 5000);
  t.ok(users('sensor', 50_000).every((user) => lifetimes.latestOf(user) >= 5000));
});
