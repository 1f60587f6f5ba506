/**
 * Tests lua/access.lua through the default entry script: how listener options control connecting, subscribing and
 * publishing.
 */
import { readFileSync } from 'node:fs';
import { SignJWT } from 'jose';
import t from 'tap';
import { until } from '../../support/until.js';
import type { FakeConnection } from '../fake-host.js';
import { type Harness, loadScript, REQUEST } from '../harness.js';

const entry = readFileSync(new URL('../../../lua/entry.websocket.lua', import.meta.url), 'utf8');
const SECRET = 'a secret that is long enough for tests';
const EVERYWHERE = { bind: '0.0.0.0' };

interface Test {
  teardown(fn: () => void): void;
}

const open = (t: Test, options: Record<string, string | number> = {}, more: object = EVERYWHERE): Promise<Harness> =>
  loadScript(t, entry, { ...more, options: Object.entries(options).map(([name, value]) => ({ name, value })) });

const token = (claims: Record<string, unknown>) =>
  new SignJWT(claims).setProtectedHeader({ alg: 'HS256' }).sign(Buffer.from(SECRET));

interface UpgradeResult {
  readonly connection: FakeConnection;
  readonly decision: { readonly accept: boolean };
}

let last = 0;
/** Sends an upgrade request and returns the connection and the handshake decision. */
async function upgrade(
  { host, script }: Harness,
  query: string,
  authorization = '',
  origin = '',
): Promise<UpgradeResult> {
  const connection = host.open(String(++last));
  const headers = Object.entries({ authorization, origin }).filter(([, value]) => value !== '');
  const request = { ...REQUEST, requestUri: `/${query}`, headers };
  return { connection, decision: await new Promise((resolve) => script.handshake(connection, request, resolve)) };
}

/** Sends a request and returns "ok", the error text, or "closed" if the connection closed first. */
async function sendRequest(
  { connect, sendText: say }: Harness,
  request: object,
  connection = connect(),
): Promise<string> {
  const before = connection.sent.length;
  say(connection, JSON.stringify(request));
  await until(() => !connection.isOpen || connection.sent.length !== before);
  if (connection.sent.length === before) return 'closed';
  return JSON.parse(connection.texts.at(-1) ?? '').error ?? 'ok';
}
const publish = (channel: string) => ({ op: 'publish', channel, data: 'x' });
const subscribe = (channel: string | string[]) => ({ op: 'subscribe', channel });

t.test(
  'access.lua: without rules, allows all subscriptions, and allows publishing only on a loopback listener',
  async (t) => {
    const [local, remote] = [await open(t, {}, { bind: '127.0.0.1' }), await open(t)];
    t.equal(await sendRequest(local, publish('a')), 'ok');
    t.equal(await sendRequest(remote, subscribe('a')), 'ok');
    t.match(await sendRequest(remote, publish('a')), /clients may not publish to a/);
    t.match(remote.host.lines, [
      { level: 'info', message: /clients cannot publish on this listener; set clients.publish/ },
    ]);
    t.strictSame(local.host.lines, []);
  },
);

t.test('access.lua: matches channel rules with wildcards and the {user} placeholder', async (t) => {
  const options = { token_hmac_secret: SECRET, subscribe: 'news.* user:{user}', publish: 'room.+%*' };
  const harness = await open(t, options);
  const { connection } = await upgrade(harness, `?token=${await token({ sub: 'a.b%' })}`);
  t.equal(connection.user, 'a.b%');
  for (const [request, isAllowed] of [
    [subscribe('news.1'), true],
    [subscribe('newsx1'), false],
    [subscribe(['news.1', 'user:a.b%']), true],
    [subscribe(['news.1', 'newsx1']), false],
    [subscribe('user:a.b%'), true],
    [subscribe('user:axb%'), false],
    [subscribe('user:{user}'), false],
    [publish('room.+%1'), true],
    [publish('room.1'), false],
  ] as const) {
    const response = await sendRequest(harness, request, connection);
    t.equal(response === 'ok', isAllowed, `${request.op} ${request.channel}: ${response}`);
  }
});

/** Opens two connections with a token that expires in a second (longer on a slow machine), and renews one of them. */
async function openExpiring(harness: Harness) {
  for (let seconds = 1; ; seconds++) {
    const bearer = `Bearer ${await token({ sub: 'bob', exp: Math.floor(Date.now() / 1000) + seconds })}`;
    const [short, renewed] = [await upgrade(harness, '', bearer), await upgrade(harness, '', bearer)];
    if (!renewed.decision.accept) continue;
    const login = await sendRequest(harness, { op: 'login', token: await token({ sub: 'bob' }) }, renewed.connection);
    if (login === 'ok') return { short, renewed };
  }
}

t.test('access.lua: matches rules with several wildcards without excessive backtracking', async (t) => {
  const harness = await open(t, { subscribe: 'a*b*c*d ab*ba' });
  for (const channel of ['abcd', 'a.b.c.d', 'axbbxccxdd', 'abba', 'ab.ba'])
    t.equal(await sendRequest(harness, subscribe(channel)), 'ok', channel);
  for (const channel of ['acbd', 'abcde', 'xabcd', 'aba', 'abc'.repeat(20_000)])
    t.match(await sendRequest(harness, subscribe(channel)), /clients may not subscribe to/, channel.slice(0, 10));
});

t.test('access.lua: requires a token in the URL or a header, and closes the connection when it expires', async (t) => {
  const harness = await open(t, { token_hmac_secret: SECRET });
  t.match((await upgrade(harness, '')).decision, { accept: false, status: 401, body: /a token is needed/ });
  t.match((await upgrade(harness, '?token=wrong')).decision, { accept: false, status: 401 });
  const forever = await upgrade(harness, `?token=${await token({ sub: 'ann' })}`);
  t.match(forever.decision, { accept: true });
  t.equal(forever.connection.user, 'ann');
  const { short, renewed } = await openExpiring(harness);
  t.match(
    await sendRequest(harness, { op: 'login', token: await token({ sub: 'eve' }) }, renewed.connection),
    /belongs to a different user/,
  );
  await until(() => !short.connection.isOpen);
  t.strictSame(short.connection.closes, [{ code: 4401, reason: 'the token has expired' }]);
  t.ok(renewed.connection.isOpen);
  t.strictSame(harness.host.errors, []);
});

t.test('access.lua: rejects invalid user tokens without raising a script error', async (t) => {
  const harness = await open(t, { token_hmac_secret: SECRET });
  const good = await token({ sub: 'ann' });
  for (const query of [
    `?token[]=${good}`,
    `?${'a=1&'.repeat(1001)}token=${good}`,
    `?token=${await token({ sub: 'x'.repeat(256) })}`,
    `?token=${await token({ sub: { name: 'ann' } })}`,
    `?token=${await token({ sub: 'ann', channel: '$one' })}`,
  ])
    t.match((await upgrade(harness, query)).decision, { accept: false, status: 401 }, query.slice(0, 20));
  t.strictSame(harness.host.errors, []);
});

t.test('access.lua: requires the configured token issuer and audience', async (t) => {
  const harness = await open(t, { token_hmac_secret: SECRET, token_issuer: 'shop', token_audience: 'chat' });
  const accepts = async (claims: object) =>
    (await upgrade(harness, `?token=${await token({ sub: 'ann', ...claims })}`)).decision.accept;
  t.ok(await accepts({ iss: 'shop', aud: 'chat' }));
  t.notOk(await accepts({ iss: 'other', aud: 'chat' }));
  t.notOk(await accepts({ iss: 'shop' }));
});

t.test('access.lua: an invalid option prevents the listener from starting', async (t) => {
  const wrong: Readonly<Record<string, RegExp>> = {
    token_hmac_secret: /option token_hmac_secret: the key is empty/,
    token_hmac_secret_file: /option token_hmac_secret_file: write \{ name: token_hmac_secret, valueFile: … \}/,
    token_jwks_url: /option token_jwks_url: expected an http/,
    publishes_per_second: /option publishes_per_second: expected a number of 0 or more, got "ten"/,
  };
  for (const [name, problem] of Object.entries(wrong)) {
    const value = name === 'token_hmac_secret' ? '' : 'ten';
    await t.rejects(open(t, { [name]: value }), problem, name);
  }
});

t.test('access.lua: limits the publish rate of each client', async (t) => {
  const harness = await open(t, { publish: '*', publishes_per_second: 2 });
  const connection = harness.connect();
  const responses = new Set<string>();
  const tooFast = 'publish: more than 2 publishes per second';
  for (let i = 0; i < 1000 && !responses.has(tooFast); i++)
    responses.add(await sendRequest(harness, publish('a'), connection));
  t.ok(responses.has(tooFast));
  t.ok(responses.has('ok'));
  t.equal(await sendRequest(harness, publish('a')), 'ok', 'other clients are not limited');
});

t.test('access.lua: applies the subscribe rules to server-sent events', async (t) => {
  const harness = await open(t, { token_hmac_secret: SECRET, subscribe: 'news.*' });
  const follow = async (channel: string, query: string) => {
    const request = { ...REQUEST, requestUri: `/sse?channel=${channel}${query}`, headers: [] };
    const connection = harness.host.open(String(++last));
    return new Promise((resolve) => harness.script.events(connection, request, [channel], resolve));
  };
  const right = `&token=${await token({ sub: 'ann' })}`;
  t.match(await follow('news.1', right), { accept: true });
  t.match(await follow('news.1', ''), { accept: false, status: 401 });
  t.match(await follow('secret', right), { accept: false, status: 403, body: /may not subscribe to secret/ });
});
