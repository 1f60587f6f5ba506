/** After a restore, every interface refuses the positions of lost messages, and accepts those from before the backup. */
import { promisify } from 'node:util';
import t, { type Test } from 'tap';
import { callApi } from '../../../adapters/centrifuge/map-copy.js';
import { lumeshClient } from '../../../api/grpc/lumesh-client.js';
import { openWith, tokenOf } from '../../../node/tokens.js';
import { until } from '../../../support/until.js';
import { type History, KEPT, producer, restoredHistories, streamRequest } from './histories.js';
import { RestorableCluster } from './restorable-cluster.js';
import {
  CENTRIFUGE,
  CentrifugeSocket,
  requestOnce,
  SUBSCRIBERS,
  type Subscriber,
  sseEvents,
  streamPosition,
} from './subscribers.js';

type Check = (t: Test, cluster: RestorableCluster, history: History) => Promise<void>;

const INVALID = { error: { code: 'invalid_argument' } };
const REFUSED = { recovered: false, texts: [] };
let consumers = 0;

/** Returns a new consumer that has acknowledged the messages up to `cursor`. With 0, its first subscribe creates it. */
async function consumerAt(cluster: RestorableCluster, { name, positions }: History, user: string, cursor: number) {
  const id = { channel: `log.${name}`, user, consumer: `consumer-${++consumers}` };
  if (cursor > 0) await cluster.call('consumers.create', id);
  if (cursor > 0) await cluster.call('consumers.ack', { ...id, position: positions[cursor - 1] });
  return id;
}

async function cursorOf(cluster: RestorableCluster, id: { channel: string; consumer: string }): Promise<number> {
  let list = { consumers: [], unconfirmed: [] };
  // On a busy machine, the leader can miss the timeout of this request.
  await until(async () => {
    list = await cluster.call('consumers.list', { channel: id.channel, limit: 1000 });
    return list.unconfirmed.length === 0;
  }, "a response from the channel's leader");
  return streamPosition(list.consumers.find(({ consumer }) => consumer === id.consumer).position).offset;
}

/** `present` returns a position in the form that the client has. */
function subscribeChecks(title: string, { user, subscribe }: Subscriber, present = (_: History, at: string) => at) {
  const plain: Check = async (t, { entry }, history) => {
    const { name, texts, kept, lost } = history;
    const from = (position: string) => subscribe(entry, `log.${name}`, { since: present(history, position) });
    t.strictSame(await from(lost.log), REFUSED, name);
    t.strictSame(await from(kept.log), { recovered: true, texts: texts.slice(KEPT.length) }, name);
  };
  const withConsumer: Check = async (t, cluster, history) => {
    const { name, texts, kept, lost } = history;
    const from = async (position: string, cursor: number, options = {}) => {
      const { channel, consumer } = await consumerAt(cluster, history, user!, cursor);
      return subscribe(cluster.entry, channel, { since: present(history, position), consumer, ...options });
    };
    for (const cursor of [0, 1, 5, 6].filter((offset) => offset <= texts.length)) {
      const what = `${name} with the cursor at ${cursor}`;
      const missed = texts.slice(Math.min(cursor, KEPT.length));
      const shared = cursor > 0;
      t.strictSame(await from(lost.log, cursor, { shared }), { recovered: false, texts: texts.slice(cursor) }, what);
      t.strictSame(await from(kept.log, cursor, { shared }), { recovered: true, texts: missed }, what);
    }
    t.strictSame(await from(lost.log, 1, { replay: false }), REFUSED, `${name} without a replay`);
  };
  return { [`${title}: subscribe`]: plain, ...(user !== undefined && { [`${title}: consumer`]: withConsumer }) };
}

/** Some Centrifugo libraries keep the epoch of their subscribe while the offset advances. */
const withSubscribedEpoch = ({ subscribedEpochs }: History, position: string): string =>
  `${subscribedEpochs.log}:${streamPosition(position).offset}`;

async function webSocketRequests(t: Test, { entry }: RestorableCluster) {
  const client = await openWith(entry, await tokenOf('ann'));
  t.teardown(() => client.close());
  /** Returns the frames up to and including the response. */
  return async (request: { op: string; [field: string]: unknown }) => {
    client.send(request);
    const frames = [JSON.parse(await client.text())];
    while (frames.at(-1).op !== request.op && !frames.at(-1).error) frames.push(JSON.parse(await client.text()));
    return frames;
  };
}

const READS: Record<string, Check> = {
  async 'history with since and before'(t, cluster, { name, texts, kept, lost }) {
    const channel = `log.${name}`;
    const request = await webSocketRequests(t, cluster);
    const grpc = lumeshClient(cluster.entry.addresses.grpc);
    t.teardown(() => grpc.close());
    for (const read of [
      (range: object) => cluster.call('history', { channel, ...range }),
      (range: object) => request({ op: 'history', channel, ...range }).then(([response]) => response),
      (range: object) => promisify(grpc.History).call(grpc, { channel, ...range }),
    ]) {
      t.match(await read({ since: lost.log }), { recovered: false, messages: [] }, name);
      t.match(await read({ before: lost.log }), { recovered: false, messages: [] }, name);
      t.match(await read({ since: kept.log }), { recovered: true, messages: texts.slice(2).map(() => ({})) }, name);
      t.match(await read({ before: kept.log }), { recovered: true, messages: [{}] }, name);
    }
  },
  async 'Centrifugo history'(t, { entry }, history) {
    const channel = `log.${history.name}`;
    for (const position of [history.lost.log, withSubscribedEpoch(history, history.lost.log)])
      for (const reverse of [false, true]) {
        const request = { channel, since: streamPosition(position), limit: 10, reverse };
        t.match(await requestOnce(entry, { history: request }), { error: { code: 112 } }, history.name);
        t.match(await callApi(entry.addresses.api, 'history', request), { error: { code: 112 } }, history.name);
      }
  },
  async 'Centrifugo server-side subscription'(t, { entry }, { name, lost }) {
    const channel = `log.${name}`;
    const subs = { [channel]: { recover: true, ...streamPosition(lost.log) } };
    const token = await tokenOf('ann', { channels: [channel] });
    const { client, connected } = await CentrifugeSocket.open(entry, { token, subs });
    client.close();
    t.match(connected.subs[channel], { was_recovering: true, recovered: false, publications: undefined }, name);
  },
  async 'a consumer of a trimmed channel'(t, { entry }, { name, texts, lost }) {
    for (const { user, subscribe } of [CENTRIFUGE, SUBSCRIBERS.WebSocket]) {
      const replay = await subscribe(entry, `short.${name}`, { since: lost.short, consumer: `${user}-${++consumers}` });
      t.strictSame(replay, { recovered: false, texts: texts.slice(-2) }, name);
    }
  },
  async 'latest-only channels and cache recovery'(t, { entry }, { name, texts, lost }) {
    for (const { subscribe } of [CENTRIFUGE, SUBSCRIBERS.WebSocket, SUBSCRIBERS['SSE with Last-Event-ID']])
      t.match(await subscribe(entry, `latest.${name}`, { since: lost.latest }), { texts: texts.slice(-1) }, name);
    t.match(
      await CENTRIFUGE.subscribe(entry, `cache.${name}`, { since: lost.cache }),
      { texts: texts.slice(-1) },
      name,
    );
  },
  async 'map subscriptions'(t, cluster, { name, texts, kept, lost, subscribedEpochs }) {
    const channel = `map.${name}`;
    const frames = async (since: string) =>
      (await webSocketRequests(t, cluster))({ op: 'subscribe', channel, map: true, since });
    t.match((await frames(lost.map))[0], { op: 'state', entries: texts.map((key) => ({ key })) }, name);
    t.match((await frames(kept.map)).at(-1), { recovered: true }, name);
    const events = await sseEvents(cluster.entry, { channel }, { 'last-event-id': lost.map });
    t.match(events, [{ event: 'clear' }, ...texts.map(() => ({ event: 'message' }))], name);
    const { epoch, offset } = streamPosition(lost.map);
    for (const own of [epoch, subscribedEpochs.map]) {
      const subscribe = { channel, type: 1, recover: true, epoch: own, offset };
      t.match(await requestOnce(cluster.entry, { subscribe }), { error: { code: 112 } }, name);
    }
  },
  async 'stream reads'(t, cluster, { name, texts, kept, lost, etag }) {
    const read = (query: string, headers = {}) => streamRequest(cluster, `${name}?${query}`, { headers });
    for (const live of ['', '&live=long-poll', '&live=sse'])
      t.match(await read(`offset=${lost.stream}${live}`), { status: 410 }, name);
    t.match(await read('offset=-1&live=sse', { 'last-event-id': lost.stream }), { status: 410 }, name);
    t.equal((await read(`offset=${kept.stream}`)).text, texts.slice(KEPT.length).join(''), name);
    t.equal((await read('offset=-1', { 'if-none-match': etag })).text, texts.join(''), name);
  },
};

const ACKNOWLEDGEMENTS: Record<string, Check> = {
  async 'acknowledgements of a subscription'(t, cluster, history) {
    const { name, kept, lost } = history;
    const id = await consumerAt(cluster, history, 'ann', 1);
    const { channel, consumer } = id;
    const request = await webSocketRequests(t, cluster);
    await request({ op: 'subscribe', channel, consumer });
    t.match(await request({ op: 'ack', channel, position: lost.log }), [{ code: 'invalid_request' }], name);
    for (const method of ['consumers.ack', 'consumers.acknowledged', 'consumers.reset'])
      t.match(await cluster.call(method, { ...id, position: lost.log }), INVALID, `${name}: ${method}`);
    t.equal(await cursorOf(cluster, id), 1, name);
    t.match(await request({ op: 'ack', channel, position: kept.log }), [{ success: true }], name);
  },
  async 'leases of a worker pool'(t, cluster, { name, texts, lost, lease }) {
    const id = { channel: `log.${name}`, consumer: 'pool' };
    await cluster.call('consumers.pull', { ...id, max: 10, leaseSeconds: 3600 });
    for (const method of ['consumers.ack', 'consumers.release', 'consumers.extend'])
      for (const messages of [{ leases: [lease] }, { positions: [lost.log] }])
        t.match(await cluster.call(method, { ...id, ...messages }), INVALID, `${name}: ${method}`);
    const list = await cluster.call('consumers.list', { channel: id.channel, limit: 1000 });
    t.equal(list.consumers.find(({ consumer }) => consumer === 'pool').pending, texts.length, name);
  },
  async 'lumesh.ack before the subscribe'(t, cluster, history) {
    const id = await consumerAt(cluster, history, 'ann', 1);
    const { channel, consumer } = id;
    const position = streamPosition(history.lost.log);
    const socket = await CentrifugeSocket.open(cluster.entry);
    t.teardown(() => socket.client.close());
    const subscribe = { channel, recover: true, ...position, data: { 'lumesh.consumer': consumer } };
    const reply = socket.request({ rpc: { method: 'lumesh.ack', data: { channel, offset: position.offset } } });
    socket.client.send({ id: 2, subscribe });
    t.match(await reply, { error: { code: 112 } }, history.name);
    t.equal(await cursorOf(cluster, id), 1, history.name);
  },
  async 'lumesh.ack that crosses the reply to the subscribe'(t, cluster, history) {
    for (const replay of [true, false]) {
      const id = await consumerAt(cluster, history, 'ann', 1);
      const { channel, consumer } = id;
      const position = streamPosition(history.lost.log);
      const socket = await CentrifugeSocket.open(cluster.entry);
      t.teardown(() => socket.client.close());
      const ack = (offset: number) => socket.request({ rpc: { method: 'lumesh.ack', data: { channel, offset } } });
      // A client that has not read the reply yet has not answered any ping before it either.
      const data = { 'lumesh.consumer': consumer, 'lumesh.replay': replay };
      await socket.request({ subscribe: { channel, recover: true, ...position, data } }, false);
      t.match(await ack(position.offset), { error: { code: 112 } }, history.name);
      t.equal(await cursorOf(cluster, id), 1, history.name);
      socket.client.send({});
      await ack(history.texts.length);
      t.equal(await cursorOf(cluster, id), history.texts.length, `${history.name} after the pong`);
    }
  },
};

/** These checks change the histories, so they run last. */
const WRITES: Record<string, Check> = {
  async 'ifPosition, erases and idempotency keys'(t, cluster, { name, texts, positions, lost }) {
    const channel = `log.${name}`;
    const publish = (options: object) => cluster.call('publish', { channel, data: '1', ...options });
    const request = await webSocketRequests(t, cluster);
    t.match(await publish({ ifPosition: lost.log }), { error: { code: 'conflict' } }, name);
    t.match(await request({ op: 'publish', channel, data: '1', ifPosition: lost.log }), [{ code: 'conflict' }], name);
    t.match(await publish({ erases: [lost.log] }), INVALID, name);
    const retried = await publish({ ifPosition: positions.at(-1), idempotencyKey: 'lost-5' });
    t.match(retried, { duplicate: false, position: new RegExp(`:${texts.length + 1}$`) }, name);
  },
  async ifUnchangedSince(t, cluster, { name, kept, lost }) {
    const entry = { channel: `map.${name}`, key: KEPT[0] };
    const changed = { applied: false, reason: 'key_changed' };
    t.match(await cluster.call('map.set', { ...entry, data: '1', ifUnchangedSince: lost.map }), changed, name);
    t.match(await cluster.call('map.remove', { ...entry, ifUnchangedSince: lost.map }), changed, name);
    const request = { ...entry, data: 1, if_unchanged_since: streamPosition(lost.map) };
    t.match(await callApi(cluster.entry.addresses.api, 'map_publish', request), { result: { suppressed: true } }, name);
    t.match(await cluster.call('map.remove', { ...entry, ifUnchangedSince: kept.map }), { applied: true }, name);
  },
  async 'stream producers'(t, cluster, { name }) {
    const append = (seq: number) =>
      streamRequest(cluster, name, { method: 'POST', body: 'x', headers: producer('first', seq) });
    const { status, headers } = await append(5);
    t.strictSame([status, headers.get('producer-expected-seq')], [409, '2'], name);
    t.match(await append(2), { status: 200 }, `${name}: a lost write is not a duplicate`);
  },
};

const CHECKS: Record<string, Check> = Object.assign(
  {},
  ...Object.entries(SUBSCRIBERS).map(([title, subscriber]) => subscribeChecks(title, subscriber)),
  subscribeChecks('Centrifugo with the epoch of its subscribe', CENTRIFUGE, withSubscribedEpoch),
  READS,
  ACKNOWLEDGEMENTS,
  WRITES,
);

for (const [topology, nodes, hasGateway] of [
  ['one node', 1, false],
  ['three nodes', 3, false],
  ['a gateway of three nodes', 3, true],
] as const)
  t.test(`Restore: positions on ${topology}`, async (t) => {
    const cluster = new RestorableCluster(t, nodes, hasGateway);
    const histories = await restoredHistories(cluster);
    for (const [title, check] of Object.entries(CHECKS))
      await t.test(title, async (t) => void (await Promise.all(histories.map((one) => check(t, cluster, one)))));
  });
