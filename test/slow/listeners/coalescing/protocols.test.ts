/** The real clients of each protocol on a node that is always busy. The tests replace members of globalThis. */
import { once } from 'node:events';
import t from 'tap';
import { WebSocket } from 'ws';
import { WriteLoad } from '../../../../src/listeners/coalescing/write-load.js';
import { connect, connectBinary, subscribe } from '../../../adapters/centrifuge/servers.js';
import { join, pusherJs } from '../../../adapters/pusher/harness.js';
import { post } from '../../../node/cluster.js';
import { startStage } from '../latest-only/stage.js';

const range = (from: number, to: number): number[] => Array.from({ length: to - from + 1 }, (_, i) => from + i);

async function startBusyRoom(t, latestOnly = []) {
  const stage = await startStage(t, 0, { clients: { latestOnly } });
  const { time, open, addresses, publish } = stage;
  // Writes take no virtual time, so the node would never become busy.
  time.replace(WriteLoad.prototype, {
    update() {
      Object.assign(this, { isBusy: true, writeMs: 100 });
    },
  });
  const viewers = await Promise.all(range(1, 33).map(() => open(addresses.scripted)));
  const replies = await Promise.all(viewers.map(({ ask }) => ask({ op: 'subscribe', channel: 'kept' })));
  async function comment(numbers: number[]) {
    for (const n of numbers) await publish('kept', [n], { text: 'x'.repeat(300) });
  }
  return { ...stage, viewers, ids: replies.map(({ id }) => id), comment };
}

t.test(
  'coalesced messages: every protocol receives each message once, and only Centrifugo frames are joined',
  async (t) => {
    const { time, node, addresses, viewers, comment } = await startBusyRoom(t);
    const url = (path: string, scheme = 'ws') => `${scheme}://${addresses.bundled}/connection/${path}`;
    const frames = [];
    class Recording extends WebSocket {
      constructor(...args) {
        super(...args);
        this.on('message', (data) => frames.push(String(data)));
      }
    }
    const stream = [{ transport: 'http_stream', endpoint: url('http_stream', 'http') }];
    const subscribed = await time.wait(
      Promise.all([
        subscribe(connect(t, url('websocket'), { websocket: Recording }), 'kept'),
        subscribe(connect(t, url('websocket')), 'kept', { delta: 'fossil' }),
        subscribe(connectBinary(t, url('websocket')), 'kept'),
        subscribe(connect(t, stream, { emulationEndpoint: `http://${addresses.bundled}/emulation` }), 'kept'),
      ]),
    );
    const oneWay = [];
    const { events } = await time.wait(join(pusherJs(t, node), 'kept'));
    const socket = new WebSocket(url('uni_websocket?cf_connect={}')).on('error', () => {});
    t.teardown(() => socket.terminate());
    const { client } = JSON.parse((await time.wait(once(socket, 'message')))[0]).connect;
    socket.on('message', (text) => oneWay.push(...[JSON.parse(text).pub?.data ?? []].flat()));
    await time.wait(post(node, '/v2/connections.subscribe', { client, channels: ['kept'] }));

    await comment(range(1, 30));
    const lists = [...subscribed.map(([, got]) => got), oneWay, viewers[0].frames];
    await time.pass(400);
    const numberOf = (data) => (data instanceof Uint8Array ? JSON.parse(Buffer.from(data)) : data).n ?? [];
    for (const list of lists) t.strictSame(list.flatMap(numberOf), range(1, 30));
    t.strictSame(
      JSON.stringify(events.all)
        .match(/(?<="n":)\d+/g)
        .map(Number),
      range(1, 30),
    );
    t.ok(frames.filter((frame) => frame.includes('"pub"')).length < 15);
  },
);

t.test('coalesced messages: a client that reconnects recovers each message once', async (t) => {
  const { time, addresses, comment } = await startBusyRoom(t);
  const client = connect(t, `ws://${addresses.bundled}/connection/websocket`);
  const [, got] = await time.wait(subscribe(client, 'kept'));
  await comment(range(1, 4));
  t.ok(got.length < 4, 'messages are waiting');
  client.disconnect();
  client.connect();
  await comment(range(5, 30));
  await time.pass(400);
  t.strictSame(
    got.map(({ n }) => n),
    range(1, 30),
  );
});

t.test(
  'coalesced messages: an unsubscribe and a close by the API follow the earlier messages, and end the later',
  async (t) => {
    const { time, node, viewers, ids, comment } = await startBusyRoom(t);
    await comment(range(1, 3));
    await viewers[0].ask({ op: 'unsubscribe', channel: 'kept' });
    t.strictSame(viewers[0].numbers(), [1, 2, 3]);
    await time.wait(post(node, '/v2/connections.close', { client: ids[1] }));
    await comment([4]);
    await time.until(() => viewers[2].numbers().length === 4);
    for (const { numbers } of viewers.slice(0, 2)) t.strictSame(numbers(), [1, 2, 3]);
  },
);

t.test('coalesced messages: their delay does not make a client of a latest-only channel skip messages', async (t) => {
  const { time, viewers, comment } = await startBusyRoom(t, [{ channels: ['kept'], intervalMs: 0 }]);
  await comment(range(1, 60));
  await time.until(() => viewers[0].numbers().includes(60));
  t.strictSame(viewers[0].numbers(), range(1, 60));
});
