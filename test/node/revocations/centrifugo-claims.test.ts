/** Revocations by claim on a Centrifugo listener, whose clients also present tokens after they have connected. */
import t from 'tap';
import { Client, post, startMesh } from '../cluster.js';
import { TOKEN_SECRET, tokenOf, unixSeconds } from '../tokens.js';

const [one, two] = await startMesh(2, {
  clients: { token: { hmacSecret: TOKEN_SECRET } },
  servers: [{ port: 0, bind: '127.0.0.1', protocol: 'centrifuge' }],
});
t.teardown(() => Promise.all([one.close(), two.close()]));

const DAY = 86_400;
const exp = unixSeconds() + 3600;
const sign = (claims: object) => tokenOf('ann', { exp, ...claims });
const call = async (params: object) => JSON.parse(await post(one, '/v2/tokens.revoke', params));
const revoke = (value: string) => call({ claim: 'org', value });

async function connect(claims: object): Promise<Client> {
  const client = await Client.open(two.addresses.clients[0], '/connection/websocket');
  t.teardown(() => client.close());
  t.match(await client.request({ id: 1, connect: { token: await sign(claims) } }), { connect: {} });
  return client;
}

t.test('Claim revocation: follows the claims of a refreshed token', async (t) => {
  const client = await connect({ org: 'former' });
  t.match(await client.request({ id: 2, refresh: { token: await sign({ org: 'current' }) } }), { refresh: {} });
  t.hasStrict(await revoke('former'), { closed: 0 });
  t.hasStrict(await revoke('current'), { closed: 1 });
  t.strictSame(await client.closed, { code: 3005, reason: 'the token was revoked' });
});

t.test('Claim revocation: refuses the refresh of a connection', async (t) => {
  const client = await connect({ org: 'allowed' });
  await revoke('refreshed');
  client.send({ id: 2, refresh: { token: await sign({ org: 'refreshed' }) } });
  t.match(await client.closed, { code: 3005 });
});

t.test('Claim revocation: refuses a subscription token and its refresh', async (t) => {
  const client = await connect({ org: 'allowed' });
  const granting = async (channel: string) => ({ channel, token: await sign({ channel, org: 'subscribed' }) });
  t.match(await client.request({ id: 2, subscribe: await granting('$a') }), { subscribe: {} });
  t.hasStrict(await revoke('subscribed'), { closed: 0 }, 'only connection tokens close a connection');
  t.match(await client.request({ id: 3, subscribe: await granting('$b') }), { error: { code: 109 } });
  t.match(await client.request({ id: 4, sub_refresh: await granting('$a') }), { error: { code: 109 } });
});

t.test('Claim revocation: outlasts the tokens of guests, which extend no other revocation', async (t) => {
  const daysOf = ({ revokedAt, expiresAt }) => Math.round((Date.parse(expiresAt) - Date.parse(revokedAt)) / 1000 / DAY);
  const guest = await connect({ sub: '', org: 'guests', exp: unixSeconds() + 30 * DAY });
  const revoked = await revoke('guests');
  t.match(await guest.closed, { code: 3005 });
  t.equal(daysOf(revoked), 30);
  t.equal(daysOf(await call({ user: 'bob' })), 1);
});
