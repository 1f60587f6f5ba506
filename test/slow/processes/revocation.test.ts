/** Token revocations across partitions and restarts, on real processes. */
import { join } from 'node:path';
import t from 'tap';
import { accepts, callTokens, openWith, TOKEN_SECRET, tokenOf, unixSeconds } from '../../node/tokens.js';
import { Cluster, SHORT_TIMEOUTS } from '../../processes/cluster.js';
import { until } from '../../support/until.js';

// This folder outlives the tests, because a test's own folder would be removed while its nodes still write to it.
const root = t.testdir({});

const settingsIn = (folder: string) => (id: string) => [
  `clients.token.hmacSecret=${TOKEN_SECRET}`,
  'clients.subscribe=*',
  `storage.directory=${join(folder, id)}`,
  'storage.bootstrap=2',
];

t.test('Revocation: changes on both sides of a partition converge, and survive a restart of all nodes', async (t) => {
  const settings = settingsIn(join(root, 'partition'));
  const cluster = await Cluster.start(2, (id) => [...settings(id), SHORT_TIMEOUTS]);
  t.teardown(() => cluster.stop());
  const [one, two] = cluster.nodes;
  for (const user of ['undone', 'revoked-again', 'undone-while-down']) await callTokens(one, 'revoke', { user });

  cluster.cut(one, two);
  t.hasStrict(await callTokens(one, 'revoke', { user: 'ann' }), { user: 'ann' });
  const stale = await openWith(two, await tokenOf('ann'));
  const renewed = await openWith(two, await tokenOf('ann', { iat: unixSeconds() + 2 }));
  await callTokens(two, 'revoke', { user: 'revoked-again' });
  for (const user of ['undone', 'revoked-again'])
    t.hasStrict(await callTokens(one, 'restore', { user }), { restored: true });
  t.notOk(await accepts(two, 'undone'), 'the undo has not crossed the partition');

  cluster.heal();
  t.match(await stale.closed, { code: 4401 });
  await until(
    async () => (await accepts(two, 'undone')) && !(await accepts(one, 'revoked-again')),
    'the lists converge',
  );
  t.strictSame(await renewed.request({ op: 'ping' }), { op: 'pong' }, 'a connection with a newer token stays open');

  // A repair is saved in the background. This call returns after both nodes have saved their whole lists.
  await callTokens(two, 'revoke', { user: 'other' });
  await two.end('SIGKILL');
  await callTokens(one, 'restore', { user: 'undone-while-down' });
  await one.end('SIGKILL');
  // The node with the outdated list starts first.
  await two.start([]);
  t.notOk(await accepts(two, 'undone-while-down'));
  await one.start();
  await until(() => accepts(two, 'undone-while-down'), 'the undo reaches the node that missed it');
  for (const node of cluster.nodes) {
    const users = ['ann', 'revoked-again', 'undone', 'undone-while-down'];
    t.strictSame(await Promise.all(users.map((user) => accepts(node, user))), [false, false, true, true], node.id);
  }
});

t.test(
  'Revocation: a diskless node that starts while its seeds are down admits no client without the list',
  async (t) => {
    const stored = [`storage.directory=${join(root, 'seed')}`, 'storage.bootstrap=1'];
    const secret = `clients.token.hmacSecret=${TOKEN_SECRET}`;
    const cluster = await Cluster.start(
      1,
      (id) => [secret, 'clients.subscribe=*', ...(id === 'node-1' ? stored : [])],
      { direct: true },
    );
    t.teardown(() => cluster.stop());
    const [seed] = cluster.nodes;
    const { peers } = seed.addresses;
    await callTokens(seed, 'revoke', { user: 'ann' });
    await seed.end('SIGKILL');

    const diskless = await cluster.add('node-2');
    const starting = diskless.start([peers]);
    await until(() => diskless.isUp || diskless.logged('client listeners stay closed').length > 0);
    t.notOk(diskless.isUp);
    await Promise.all([seed.start([]), starting]);
    t.notOk(await accepts(diskless, 'ann'));

    t.ok(await accepts(diskless, 'bob', { exp: unixSeconds() + 30 * 86_400 }));
    await until(
      () => diskless.logged('client tokens are valid for longer than a revocation lasts').length > 0,
      'the node warns of long tokens',
    );

    await Promise.all([seed, diskless].map((node) => node.end('SIGKILL')));
    await diskless.start([peers, diskless.proxy.address]);
    t.ok(await accepts(diskless, 'bob'), 'a node that is its own seed starts a cluster');
  },
);
