/** History and presence queries of clients that are not subscribed to the channel. */
import t, { type Test } from 'tap';
import { checkScripts } from '../../../src/node/checks/check-script.js';
import { loadSettings, post, startNode } from '../../node/cluster.js';
import { RawClient } from './proxy-backend.js';
import { connect, SECRET, shipped, sign, urlOf } from './servers.js';

const KEY = { token_hmac_secret: SECRET, allow_anonymous_connect_without_token: true };
const ALL = { allow_history_for_client: true, allow_presence_for_client: true };
const servers = {
  closed: shipped({ ...KEY, allow_history_for_anonymous: true, allow_presence_for_anonymous: true }),
  listed: shipped({ ...KEY, allow_history_for_client: 'room.* news', allow_presence_for_client: 'lobby' }),
  anonymous: shipped({ ...KEY, ...ALL, allow_history_for_anonymous: 'news', allow_presence_for_anonymous: 'lobby' }),
  ruled: shipped({ ...KEY, ...ALL, subscribe: 'user:{user} dialog#* $*' }),
};
type Name = keyof typeof servers;
const history = [{ channels: ['*'], size: 10, presence: true }];
const node = await startNode('node-1', { servers: Object.values(servers), history });
t.teardown(() => node.close());
const url = (name: Name) => urlOf(node, Object.keys(servers).indexOf(name));

/** Returns a function that lists the queries that the client may make on a channel. */
async function reader(t: Test, name: Name, sub?: string) {
  const client = await RawClient.open(url(name));
  t.teardown(() => client.socket.close());
  await client.call('connect', sub ? { token: await sign({ sub }) } : {});
  return async (channel: string) => {
    const allowed = [];
    for (const method of ['history', 'presence', 'presence_stats']) {
      const outcome = await client.outcome(method, { channel });
      if (outcome !== 'error 103') allowed.push(outcome === 'ok' ? method : outcome);
    }
    return allowed.join(' ');
  };
}

t.test('Centrifugo queries: need a subscription unless an option for clients allows them', async (t) => {
  for (const sub of ['ann', undefined]) t.equal(await (await reader(t, 'closed', sub))('news'), '');
});

t.test('Centrifugo queries: each option allows its own query on its own channels', async (t) => {
  const allowed = await reader(t, 'listed', 'ann');
  t.equal(await allowed('room.1'), 'history');
  t.equal(await allowed('lobby'), 'presence presence_stats');
  t.equal(await allowed('other'), '');
});

t.test('Centrifugo queries: an anonymous client also needs the option for anonymous clients', async (t) => {
  t.equal(await (await reader(t, 'listed'))('news'), '');
  const allowed = await reader(t, 'anonymous');
  t.equal(await allowed('news'), 'history');
  t.equal(await allowed('lobby'), 'presence presence_stats');
  t.equal(await allowed('other'), '');
});

t.test('Centrifugo queries: the subscribe rule, "#" and "$" still apply', async (t) => {
  const allowed = await reader(t, 'ruled', 'ann');
  for (const channel of ['user:ann', 'dialog#ann,cy'])
    t.equal(await allowed(channel), 'history presence presence_stats');
  for (const channel of ['user:bob', 'dialog#bob,cy', '$staff']) t.equal(await allowed(channel), '', channel);
});

t.test('Centrifugo queries: centrifuge-js reads history without a subscription', async (t) => {
  await post(node, '/v2/publish', { channel: 'room.7', data: { text: 'hi' } });
  const client = connect(t, url('listed'), { token: await sign({ sub: 'ann' }), timeout: 60_000 });
  const { publications } = await client.history('room.7', { limit: 10 });
  t.strictSame(
    publications.map(({ data }) => data),
    [{ text: 'hi' }],
  );
});

t.test('config check: reports a channel option with an invalid value', async (t) => {
  const { problems } = await checkScripts(
    loadSettings('a', { servers: [shipped({ allow_history_for_client: 'a'.repeat(2000) })] }),
  );
  t.match(problems, [{ text: /allow_history_for_client must be true, false or/ }]);
});

t.test('Centrifugo clients: a pattern subscription is refused as unsupported', async (t) => {
  const client = await RawClient.open(url('closed'));
  t.teardown(() => client.socket.close());
  const { client: id } = JSON.parse(await client.call('connect')).connect;
  t.match(
    await post(node, '/v2/connections.subscribePatterns', { client: id, patterns: ['room.*'] }),
    /Centrifugo clients cannot subscribe to patterns/,
  );
});
