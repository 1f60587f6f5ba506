/**
 * With `slowConsumerPolicy: drop`, a client with positions recovers a dropped message or learns of the loss. The tests replace
 * members of globalThis.
 */
import t from 'tap';
import { WebSocket } from 'ws';
import { connect, next, subscribe } from '../../adapters/centrifuge/servers.js';
import { post } from '../../node/cluster.js';
import { startStage } from './latest-only/stage.js';

async function start(t, otherViewers = 0) {
  const server = { entry: undefined, centrifuge: true, slowConsumerPolicy: 'drop', maxBackpressureBytes: 65_536 };
  const history = [{ channels: ['gifts'], size: 5 }];
  const stage = await startStage(t, 0, { server, history, clients: {} });
  const { time, library, addresses, open, publish } = stage;
  for (let i = 0; i < otherViewers; i++)
    await (await open(addresses.bundled)).ask({ op: 'subscribe', channel: 'gifts' });
  const sockets = [];
  class Recorded extends WebSocket {
    constructor(...args) {
      super(...args);
      sockets.push(this);
    }
  }
  /** Sends gift 1, fills the client's buffer, and sends `later`, of which only the first is too large for the buffer. */
  async function stall(socket, [large, ...small]: number[]) {
    await publish('gifts', [1]);
    socket.pause();
    while ((await publish('comments', [undefined], { text: 'x'.repeat(30_000) }))[0].fail === 0);
    t.match(await publish('gifts', [large], { text: 'x'.repeat(65_000) }), [{ fail: 1 }]);
    await publish('gifts', small);
    socket.resume();
  }
  async function connectViewer() {
    const client = connect(t, `ws://${addresses.scripted}/connection/websocket`, { websocket: Recorded });
    const { client: id } = await time.wait(next(client, 'connected'));
    await time.wait(subscribe(client, 'comments'));
    return { client, id };
  }
  /** Publishes three gifts in one tick. After the first, comments fill the client's buffers, so that the second does not fit. */
  function burst() {
    const send = (channel: string, size: number, n?: number) =>
      library.publish(channel, JSON.stringify({ n, text: 'x'.repeat(size) }));
    const first = send('gifts', 20_000, 1);
    const comments = Array.from({ length: 240 }, () => send('comments', 50_000));
    return time.wait(Promise.all([first, send('gifts', 65_000, 2), send('gifts', 10, 3), ...comments]));
  }
  return { ...stage, sockets, stall, connectViewer, burst };
}

for (const side of ['client', 'server'])
  t.test(`drop policy: a ${side}-side subscription of centrifuge-js recovers on the same connection`, async (t) => {
    const { time, node, publish, sockets, stall, connectViewer } = await start(t);
    const { client, id } = await connectViewer();
    const [source] = side === 'client' ? await time.wait(subscribe(client, 'gifts')) : [client];
    if (side === 'server')
      await time.wait(post(node, '/v2/connections.subscribe', { client: id, channels: ['gifts'] }));
    const got = [];
    source.on('publication', ({ data }) => got.push(data.n));
    await stall(sockets[0], [2, 3]);
    await time.until(() => got.includes(3));
    await publish('gifts', [4]);
    await time.until(() => got.includes(4));
    t.strictSame([got, sockets.length], [[1, 2, 3, 4], 1]);
  });

for (const otherViewers of [10, 32])
  t.test(`drop policy: a message does not overtake one dropped in its tick (${otherViewers} viewers)`, async (t) => {
    const { time, burst, connectViewer } = await start(t, otherViewers);
    const [, got] = await time.wait(subscribe((await connectViewer()).client, 'gifts'));
    t.match((await burst()).slice(0, 2), [{ fail: 0 }, { fail: 1 }]);
    await time.until(() => got.at(-1)?.n === 3);
    t.equal(got.map(({ n }) => n).join(), '1,2,3');
  });

t.test('drop policy: centrifuge-js learns that a dropped message has left the history', async (t) => {
  const { time, sockets, stall, connectViewer } = await start(t);
  const [subscription] = await time.wait(subscribe((await connectViewer()).client, 'gifts'));
  const subscribed = next(subscription, 'subscribed');
  await stall(sockets[0], [2, 3, 4, 5, 6, 7, 8]);
  t.match(await time.wait(subscribed), { wasRecovering: true, recovered: false });
  t.equal(sockets.length, 1);
});

t.test('drop policy: a client of the default protocol receives one gap before its next message', async (t) => {
  const { time, open, addresses, publish, stall } = await start(t);
  const { socket, ask, frames } = await open(addresses.scripted);
  await ask({ op: 'subscribe', channel: 'comments' });
  await ask({ op: 'subscribe', channel: 'gifts', positions: true });
  const events = () => frames.flatMap(({ op, data }) => (op === 'gap' ? op : data ? JSON.parse(data).n : []));
  await stall(socket, [2, 3]);
  await time.until(() => events().length > 1);
  await publish('gifts', [4]);
  await time.until(() => events().includes(4));
  t.strictSame(events(), [1, 'gap', 4]);
});
