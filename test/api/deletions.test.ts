/** Purges up to a position, and deletions whose name looks like a pattern. */
import t from 'tap';
import { post, startNode } from '../node/cluster.js';
import { temporaryDirectory } from '../support/directories.js';
import { until } from '../support/until.js';

const leader = await startNode('leader', {
  servers: [],
  storage: { directory: temporaryDirectory(t), bootstrap: 1 },
  history: [
    { channels: ['disk-map:*'], durable: true, map: {} },
    { channels: ['memory-map:*'], map: {} },
    { channels: ['disk:*'], durable: true },
    { channels: ['memory:*'] },
  ],
});
const cluster = { seeds: [leader.addresses.peers] };
const gateway = await startNode('gateway', { servers: [], cluster, node: { role: 'gateway' } });
t.teardown(() => Promise.all([gateway.close(), leader.close()]));

const api = async (method, params) => JSON.parse(await post(gateway, `/v2/${method}`, params));
const dataOf = async (channel) => (await api('history', { channel })).messages.map(({ data }) => data);
const PATTERN = { error: { code: 'invalid_argument', message: /patterns are not supported/ } };
await until(async () => !(await api('history', { channel: 'disk:ready' })).error, 'durable channels are available');

for (const kind of ['memory', 'disk']) {
  t.test(`history.purge (${kind}): upTo keeps the later messages`, async (t) => {
    const channel = `${kind}:push`;
    const { position: start } = await api('history', { channel });
    const positions = [];
    for (const data of ['a', 'b', 'c']) positions.push((await api('publish', { channel, data })).position);
    for (const upTo of ['0', '-1', '', 'other-1:1', positions[0].replace(/:1$/, ':9')])
      t.match(await api('history.purge', { channel, upTo }), { error: { code: 'invalid_argument', message: /upTo/ } });
    t.strictSame(await api('history.purge', { channel, upTo: start }), {});
    t.strictSame(await dataOf(channel), ['a', 'b', 'c']);
    for (const upTo of [positions[1], positions[1], positions[0]]) {
      t.strictSame(await api('history.purge', { channel, upTo }), {});
      t.strictSame(await dataOf(channel), ['c']);
    }
  });

  t.test(`history.purge (${kind}): refuses a pattern, unless a channel of that name has messages`, async (t) => {
    const channel = `${kind}:acme:*`;
    t.match(await api('history.purge', { channel }), PATTERN);
    t.match(await post(gateway, '/api/history_remove', { channel }), /"code":107.*patterns are not supported/);
    if (kind === 'disk') t.equal(leader.mesh.history.explain(channel).copy, null, 'no channel was stored');
    await api('publish', { channel, data: 'a' });
    t.strictSame(await api('history.purge', { channel }), {});
    t.strictSame(await dataOf(channel), []);
    t.match(await api('history.purge', { channel }), PATTERN);
  });

  t.test(`map.clear (${kind}): refuses a pattern, unless a map of that name has keys`, async (t) => {
    const channel = `${kind}-map:fleet:*`;
    for (const method of ['map.clear', 'map.compact']) t.match(await api(method, { channel }), PATTERN);
    await api('map.set', { channel, key: 'a', data: 1 });
    t.match(await api('map.clear', { channel }), { applied: true });
    t.strictSame(await api('map.compact', { channel }), {});
    t.match(await api('map.clear', { channel }), PATTERN);
    t.match(await api('map.clear', { channel: `${kind}-map:empty` }), { applied: true });
  });
}
