/** `api.redisPublishToAllNodes` on two real nodes. */
import t from 'tap';
import { startMesh } from '../../node/cluster.js';
import { Raw, words } from './raw.js';

t.test(
  'Redis listener: with redisPublishToAllNodes, a PUBLISH reaches an unconfirmed subscriber on another node once',
  async (t) => {
    const nodes = await startMesh(2, { api: { redisPublishToAllNodes: true } });
    t.teardown(() => Promise.all(nodes.map((node) => node.close())));
    const [subscriber, publisher] = await Promise.all(nodes.map(({ addresses }) => Raw.open(t, addresses.redis)));
    for (const client of [subscriber, publisher]) await client.expectReply('PING\r\n', '+PONG\r\n');
    for (let i = 1; i <= 9; i++) {
      subscriber.socket.write(`SUBSCRIBE c${i}\r\n`);
      await publisher.exchange(`PUBLISH c${i} early\r\n`);
      await subscriber.expect(`*3\r\n$9\r\nsubscribe\r\n$2\r\nc${i}\r\n:${i}\r\n${words('message', `c${i}`, 'early')}`);
    }
    t.equal(await publisher.exchange('PUBLISH c1 late\r\n'), ':1\r\n');
    await subscriber.expectReply('PING\r\n', words('message', 'c1', 'late') + words('pong', ''));
  },
);
