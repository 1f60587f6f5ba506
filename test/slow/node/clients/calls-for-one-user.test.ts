/** The work of a call for one user does not grow with the number of other users. */
import t from 'tap';
import { Revocations } from '../../../../src/access/revocations.js';
import { LedChannels } from '../../../../src/core/history/durable/service/led-channels.js';
import { Listeners } from '../../../../src/listeners/listeners.js';
import { startNode } from '../../../node/cluster.js';
import { openWith, TOKEN_SECRET, tokenOf } from '../../../node/tokens.js';
import { until } from '../../../support/until.js';

const node = await startNode('node-1', {
  clients: { token: { hmacSecret: TOKEN_SECRET } },
  storage: { directory: t.testdir(), bootstrap: 1 },
  history: [{ channels: ['user:*'], size: 10, durable: true }],
});
t.teardown(() => node.close());

async function post(path: string, params: object) {
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(params) };
  return (await fetch(`http://${node.addresses.api}${path}`, request)).json();
}
const spy = (t, { prototype }, name) => t.capture(prototype, name, prototype[name]);
const range = (length: number) => Array.from({ length }, (_, i) => i);

t.test("Calls for one user: visit only that user's connections, among 10 others and among 100", async (t) => {
  const lookups = spy(t, Listeners, 'connectionsOf');
  const checks = spy(t, Revocations, 'revokedSessions');
  const open = async (user: string, sid = 'other') => openWith(node, await tokenOf(user, { sid }));
  for (const added of [10, 90]) {
    await Promise.all(range(added).map((i) => open(`other-${i}`)));
    const user = `ann-${added}`;
    const [phone, laptop] = [await open(user, `phone-${added}`), await open(user)];
    t.equal((await post('/v2/connections.list', { user })).connections.length, 2);
    checks();
    t.equal((await post('/v2/tokens.revoke', { sid: `phone-${added}`, ttlSeconds: 600 })).closed, 1);
    t.equal(checks().length, 1);
    await phone.closed;
    await post('/api/disconnect', { user });
    await laptop.closed;
    t.equal((await post('/v2/connections.close', { user })).closed, 0);
    t.strictSame(
      lookups().map(({ returned }) => [...returned].length <= 2),
      [true, true, true],
    );
  }
});

t.test('consumers.list: reads one page of channels for a prefix, among 300 channels and among 3,000', async (t) => {
  await until(async () => !(await post('/v2/publish', { channel: 'user:1', data: 1 })).error);
  const channels = ['user:1', 'user:1:', 'user:1:a', 'user:1:b', 'user:2:a'];
  for (const channel of channels) await post('/v2/consumers.pull', { channel, consumer: 'w', waitSeconds: 0 });
  const reads = spy(t, LedChannels, 'list');
  const list = async (params: object) => {
    const { consumers, nextCursor } = await post('/v2/consumers.list', { prefix: 'user:1:', ...params });
    return [consumers.map(({ channel }) => channel), nextCursor];
  };
  for (const size of [300, 3000]) {
    const publish = (i) =>
      new Promise((done) =>
        node.mesh.publish({ channel: `user:${i}:x`, data: Buffer.from('1'), binary: false }, {}, done),
      );
    await Promise.all(range(size).map(publish));
    reads();
    t.strictSame(await list({}), [channels.slice(1, 4), null]);
    t.equal(reads().length, 1);
  }
  await list({ prefix: '', user: 'ann' });
  t.ok(reads().length > 2, 'without a prefix, all channels are read');
  const [first, cursor] = await list({ limit: 2 });
  t.strictSame([first, await list({ cursor })], [channels.slice(1, 3), [['user:1:b'], null]]);
  t.strictSame(await list({ user: '' }), [channels.slice(1, 4), null]);
  t.strictSame(await list({ channel: 'user:2:a' }), [[], null]);
});
