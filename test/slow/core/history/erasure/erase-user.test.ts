/** Follows "Erasing a user" in docs/history.md on three nodes, and searches their data directories. */
import t from 'tap';
import type { RunningNode } from '../../../../../src/node/running-node.js';
import { post, startNode } from '../../../../node/cluster.js';
import { openWith, TOKEN_SECRET, tokenOf } from '../../../../node/tokens.js';
import { holdsText } from '../../../../storage/stores.js';
import { temporaryDirectory } from '../../../../support/directories.js';
import { until } from '../../../../support/until.js';

const PRIVATE = ['a private message', 'a copied message', 'a private setting', 'a private note', 'private-laptop'];
const KEPT = ['a message for bob', 'a note by bob'];

t.test('Erasing a user: the documented steps remove their data from every disk, and keep that of others', async (t) => {
  const directories = [0, 1, 2].map(() => temporaryDirectory(t));
  const nodes: RunningNode[] = [];
  t.teardown(() => Promise.all(nodes.map((node) => node.close())));
  for (const [i, directory] of directories.entries()) {
    const settings = {
      cluster: { profile: 'wan', seeds: nodes.map(({ addresses }) => addresses.peers) },
      storage: { directory, eraseSeconds: 1 },
      history: [
        { channels: ['settings:*', 'board'], durable: true, map: {} },
        { channels: ['user:*'], durable: true, size: 100, ttlSeconds: 0, forward: [{ to: 'push' }] },
        { channels: ['room', 'push'], durable: true, size: 100, ttlSeconds: 0 },
      ],
      clients: { token: { hmacSecret: TOKEN_SECRET }, subscribe: ['user:{user}'] },
    };
    nodes.push(await startNode(`node-${i + 1}`, settings));
  }
  const api = async (method: string, params: object) => {
    let result = null;
    await until(async () => {
      result = JSON.parse(await post(nodes[0], `/v2/${method}`, params));
      return !result.error?.retry;
    }, method);
    t.equal(result.error, undefined, method);
    return result;
  };
  const stored = (): string[][] | null => {
    try {
      return directories.map((directory) => [...PRIVATE, ...KEPT].filter((text) => holdsText(directory, text)));
    } catch (error) {
      // A node has replaced a file during the search.
      if (error.code === 'ENOENT') return null;
      throw error;
    }
  };
  const untilStored = (texts: string[]) =>
    until(() => stored()?.every((found) => `${found}` === `${texts}`) ?? false, `each disk has only ${texts}`);

  await api('publish', { channel: 'user:bob', data: KEPT[0] });
  const device = await openWith(nodes[1], await tokenOf('ann'));
  t.teardown(() => device.close());
  t.match(await device.request({ op: 'subscribe', channel: 'user:ann', consumer: PRIVATE[4] }), { success: true });
  await api('publish', { channel: 'user:ann', data: PRIVATE[0] });
  await api('publish', { channel: 'room', data: PRIVATE[1] });
  await api('map.set', { channel: 'settings:ann', key: 'address', data: PRIVATE[2] });
  await api('map.set', { channel: 'board', key: 'ann', data: PRIVATE[3] });
  await api('map.set', { channel: 'board', key: 'bob', data: KEPT[1] });
  await untilStored([...PRIVATE, ...KEPT]);
  const pool = { channel: 'push', consumer: 'pushers' };
  const lagOfPool = async () => (await api('consumers.list', { channel: 'push' })).consumers[0].lag;
  for (let sent = 0; sent < 2; sent++) {
    const { messages } = await api('consumers.pull', { ...pool, max: 1, waitSeconds: 20 });
    await api('consumers.ack', { ...pool, leases: [messages[0].lease] });
  }
  const { position: upTo } = await api('history', { channel: 'push', limit: 0 });
  await api('publish', { channel: 'user:bob', data: 'a waiting push' });
  await until(async () => (await lagOfPool()) === 1, 'the push is waiting');

  for (const channel of ['user:ann:*', 'other:*'])
    t.match(JSON.parse(await post(nodes[0], '/v2/history.purge', { channel })).error, {
      code: 'invalid_argument',
      message: /patterns are not supported/,
    });

  const user = 'ann';
  t.equal((await api('tokens.revoke', { user })).closed, 1);
  for (const { channel, consumer } of (await api('consumers.list', { user })).consumers)
    await api('consumers.delete', { channel, consumer, user });
  for (const channel of ['user:ann', 'room']) await api('history.purge', { channel });
  await api('history.purge', { channel: 'push', upTo });
  await api('map.clear', { channel: 'settings:ann' });
  await api('map.remove', { channel: 'board', key: 'ann' });
  for (const channel of ['settings:ann', 'board']) await api('map.compact', { channel });

  await untilStored(KEPT);
  t.match(await api('consumers.pull', pool), { messages: [{ data: 'a waiting push' }], gap: false });
  t.strictSame((await api('map.get', { channel: 'board' })).entries, [{ key: 'bob', data: KEPT[1], asString: true }]);
});
