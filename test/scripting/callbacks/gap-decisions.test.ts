/** What the result of `on_gap` does to the clients that have missed messages. */
import t from 'tap';
import { Pattern, patternName } from '../../../src/core/channels/pattern.js';
import { scripted } from '../../adapters/centrifuge/servers.js';
import { webSocket } from '../../conformance/adapters/protocols.js';
import { startNode } from '../../node/cluster.js';
import { Arrivals } from '../../support/arrivals.js';
import { until } from '../../support/until.js';

const SUBSCRIBE = `
function on_publish(channel, message) return message.data end
function on_message(msg)
  local conn, request = mix.websocket(), mix.json_decode(msg.data)
  if request.pattern then conn:psubscribe(request.pattern) else conn:subscribe("room", { positions = request.positions }) end
  conn:send("subscribed")
end
`;
const REQUESTS = [{ positions: true }, {}, { pattern: 'ro*' }];

/** The events of a subscriber with positions, a plain one and one with a pattern. `next` is the next message. */
const CASES = {
  '': ['1013', '1013', '1013'],
  'function on_gap() end': ['next', 'next', 'next'],
  'function on_gap() return false end': ['1013', '1013', '1013'],
  'function on_gap() error("bug") end': ['1013', '1013', '1013'],
  'function on_gap(channel) return channel and "gap in " .. channel end': ['gap in room', '1013', 'next'],
  'function on_gap(channel) return "gap" end': ['gap', '1013', '1013'],
};

async function subscribe(t, address: string, request: object) {
  const events = new Arrivals<string>();
  const client = webSocket(`ws://${address}/`, [request], (frame) => events.push(frame));
  void client.ended.then((code) => events.push(code));
  t.teardown(() => client.destroy());
  t.equal(await events.next(), 'subscribed');
  return events;
}

const servers = Object.keys(CASES).map((lua) => scripted(t, SUBSCRIBE + lua, { protocol: 'websocket' }));
const node = await startNode('gaps', { servers, history: [{ channels: ['log.*'] }] });
t.teardown(() => node.close());
const { mesh, addresses } = node;

t.test('on_gap: its result decides which subscribers are notified or closed', async (t) => {
  const clients = await Promise.all(
    addresses.clients.map((address) => Promise.all(REQUESTS.map((request) => subscribe(t, address, request)))),
  );
  mesh.gaps.notices.add('room', { channel: 'room', hasHistory: false });
  mesh.gaps.notices.add(patternName('ro*'), { channel: null, hasHistory: false });
  await until(() => mesh.gaps.notices.count === 0);
  mesh.publish({ channel: 'room', data: Buffer.from('next'), binary: false });
  for (const [i, [lua, expected]] of Object.entries(CASES).entries())
    t.strictSame(await Promise.all(clients[i].map((events) => events.next())), expected, lua || 'without on_gap');
});

t.test('Gaps: a client with a pattern is closed if it cannot recover the messages of a history', async (t) => {
  const gaps = {
    'log.a*': () => mesh.gaps.raiseForPatterns([new Pattern('log.a1')]),
    'log.b*': () => mesh.gaps.raiseForPatternsOn('log.b1', 'test'),
    'log.c*': () => mesh.gaps.raise('log.c1', null, 'test'),
  };
  const plain = await subscribe(t, addresses.clients[0], { pattern: 'news.*' });
  const last = await subscribe(t, addresses.clients[0], { pattern: 'log.d*' });
  const clients = await Promise.all(
    Object.keys(gaps).map((pattern) => subscribe(t, addresses.clients[0], { pattern })),
  );
  for (const raise of Object.values(gaps)) raise();
  t.strictSame(await Promise.all(clients.map((events) => events.next())), ['1013', '1013', '1013']);
  mesh.gaps.raise(null, null, 'test');
  t.equal(await last.next(), '1013');
  mesh.publish({ channel: 'news.a', data: Buffer.from('next'), binary: false });
  t.equal(await plain.next(), 'next');
});
