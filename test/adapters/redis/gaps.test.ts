/** `api.redisDisconnectOnGap` on a real node. */
import t from 'tap';
import { Pattern } from '../../../src/core/channels/pattern.js';
import { startNode } from '../../node/cluster.js';
import { until } from '../../support/until.js';
import { Raw, words } from './raw.js';

const history = [{ channels: ['orders.*'] }, { channels: ['state.*'], map: {} }];
const COMMANDS = [
  'SUBSCRIBE orders.a',
  'SUBSCRIBE news.a',
  'PSUBSCRIBE orders.[ab]',
  'PSUBSCRIBE news.*',
  'PSUBSCRIBE *',
];

const GAPS = {
  'messages have left the history': ({ gaps }) => gaps.raise('orders.a', null, 'test'),
  'another channel has a gap': ({ gaps }) => gaps.raiseForPatternsOn('orders.c', 'test'),
  'a leader is lost': ({ gaps }) => gaps.raiseForPatterns([new Pattern('orders.*')]),
  'a peer has lost messages': ({ gaps }) => gaps.notify(null),
  'a channel without history has a loss': ({ gaps }) =>
    gaps.notices.add('news.a', { channel: 'news.a', hasHistory: false }),
  'a map is cleared': ({ gaps }) => gaps.mapCleared('state.a'),
};

for (const [setting, gap, expected] of [
  [undefined, 'messages have left the history', ['SUBSCRIBE orders.a', 'PSUBSCRIBE orders.[ab]', 'PSUBSCRIBE *']],
  [undefined, 'another channel has a gap', ['PSUBSCRIBE *']],
  [undefined, 'a leader is lost', ['PSUBSCRIBE orders.[ab]', 'PSUBSCRIBE *']],
  [undefined, 'a peer has lost messages', ['PSUBSCRIBE orders.[ab]', 'PSUBSCRIBE *']],
  ['always', 'a peer has lost messages', COMMANDS.slice(1)],
  [undefined, 'a channel without history has a loss', ['SUBSCRIBE news.a']],
  ['always', 'a channel without history has a loss', ['SUBSCRIBE news.a']],
  ['history', 'a channel without history has a loss', []],
  ['never', 'a channel without history has a loss', []],
  ['history', 'a leader is lost', ['PSUBSCRIBE orders.[ab]', 'PSUBSCRIBE *']],
  ['always', 'a map is cleared', []],
  ['never', 'messages have left the history', []],
])
  t.test(
    `Redis gaps: with ${setting ?? 'the default'}, ${expected.length} subscribers are disconnected if ${gap}`,
    async (t) => {
      const node = await startNode('gaps', { history, api: setting ? { redisDisconnectOnGap: setting } : {} });
      t.teardown(() => node.close());
      const closed = new Set();
      const clients = [];
      for (const command of COMMANDS) {
        const client = await Raw.open(t, node.addresses.redis);
        await client.exchange(words(...command.split(' ')), ':1\r\n');
        void client.closed.then(() => closed.add(command));
        clients.push(client);
      }
      GAPS[gap](node.mesh);
      await until(() => node.mesh.gaps.notices.count === 0);
      for (const { socket } of clients) socket.write('PING\r\n');
      await until(() => clients.every(({ text }, i) => text.includes('pong') || closed.has(COMMANDS[i])));
      t.strictSame(closed, new Set(expected));
    },
  );
