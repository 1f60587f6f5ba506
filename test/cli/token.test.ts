/** `lumesh token`, checked against a real node. */
import { tmpdir } from 'node:os';
import { decodeJwt } from 'jose';
import t from 'tap';
import { Client, startNode } from '../node/cluster.js';
import { lumesh } from '../testing/run-command.js';

const SETTINGS = {
  clients: {
    token: { hmacSecret: 'a shared secret that is long enough', issuer: 'shop', audience: 'chat', userClaim: 'uid' },
    subscribe: ['user:{user}'],
  },
  servers: [
    { port: 0, bind: '127.0.0.1' },
    {
      port: 0,
      bind: '127.0.0.1',
      options: [{ name: 'token_hmac_secret', value: 'the secret of the second listener' }],
    },
  ],
};
const FLAGS = Object.entries(SETTINGS).flatMap(([name, value]) => ['--set', `${name}=${JSON.stringify(value)}`]);
const token = (...args: string[]) => lumesh(tmpdir(), 'token', '--sub', 'ann', ...args);

t.test("lumesh token: a listener accepts the token for its key, as the user's", async (t) => {
  const node = await startNode('node', SETTINGS);
  t.teardown(() => node.close());
  for (const [listener, address] of node.addresses.clients.entries()) {
    const jwt = token(...FLAGS, '--listener', `${listener}`, '--ttl', '15m', '--claims', '{"role":"a"}').stdout.trim();
    const { iat = 0, ...claims } = decodeJwt(jwt);
    t.strictSame(claims, { uid: 'ann', iss: 'shop', aud: 'chat', exp: iat + 900, role: 'a' });
    const client = await Client.open(address, `/?token=${jwt}`);
    t.hasStrict(await client.request({ op: 'subscribe', channel: 'user:ann' }), { success: true });
  }
});

t.test('lumesh token: explains why it cannot sign', async (t) => {
  const cases: [string[], string][] = [
    [[], 'set clients.token.hmacSecret'],
    [['--set', 'clients.token.jwksUrl=https://login.example.com/keys'], 'has only public keys'],
    [['--listener', '5'], 'servers.5 does not exist'],
    [['--ttl', 'soon'], '--ttl must be'],
    [['--claims', '[1]'], '--claims must be'],
    [['--sub', ''], '--sub is empty'],
  ];
  for (const [args, stderr] of cases) t.match(token(...args), { status: 2, stdout: /^$/, stderr }, stderr);
});
