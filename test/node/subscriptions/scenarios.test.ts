/** Tests overlapping requests, script errors and changes of rules on the transports that the model test does not use. */
import { once } from 'node:events';
import { createConnection } from 'node:net';
import t from 'tap';
import { connect, next, urlOf } from '../../adapters/centrifuge/servers.js';
import { join, pusherJs } from '../../adapters/pusher/harness.js';
import { extendDeadlines } from '../../support/long-timeouts.js';
import { until } from '../../support/until.js';
import { Client } from '../cluster.js';
import { tokenOf } from '../tokens.js';
import { startStage } from './stage.js';

t.after(extendDeadlines());

const stage = await startStage(t);
const { api, library, node } = stage;

async function openBackend(t) {
  const client = await Client.open(node.addresses.api, '/ws/v2');
  t.teardown(() => client.close());
  const subscribe = (params: object) => client.request({ jsonrpc: '2.0', id: 1, method: 'subscribe', params });
  return { subscribe, next: async () => JSON.parse(await client.text()) };
}

/** Opens an SSE stream. The returned function reads until the text so far matches. */
async function openEvents(t, query: string) {
  const response = await fetch(`http://${node.addresses.clients[0]}/sse?${query}&token=${await tokenOf('ann')}`);
  const reader = response.body.getReader();
  t.teardown(() => reader.cancel());
  let text = '';
  return async (pattern: RegExp) => {
    while (!pattern.test(text)) text += Buffer.from((await reader.read()).value);
    return text;
  };
}

t.test('A consumer gets the message that on_publish failed on after the script is fixed', async (t) => {
  const channel = 'durable.typo';
  const { exchange, received } = await stage.open(t);
  const subscribe = { op: 'subscribe', channel, consumer: 'phone' };
  const events = await openEvents(t, `channel=${channel}&positions=true`);
  await exchange(subscribe);
  await exchange({ op: 'ack', channel, position: (await library.publish(channel, '1')).position });
  await exchange({ op: 'sabotage', broken: true });
  await library.publish(channel, '2');
  t.strictSame(await received(), ['unsubscribed interrupted']);
  t.match((await exchange(subscribe)).response, { error: /on_publish/, retry: true });
  await exchange({ op: 'sabotage', broken: false });
  await library.publish(channel, '3');
  t.strictSame((await exchange(subscribe)).frames, ['message 2', 'message 3']);
  t.match(await events(/"data":"3"/), /"data":"1".*event: reset.*"not_sent".*"data":"3"/s);
});

t.test("A backend's subscribe does not stop a replay of several pages", async (t) => {
  const channel = 'durable.long';
  const numbers = Array.from({ length: 1200 }, (_, i) => i);
  await Promise.all(numbers.map((i) => library.publish(channel, String(i))));
  const { id, exchange } = await stage.open(t);
  const [{ frames }, result] = await stage.overlap(
    () => exchange({ op: 'subscribe', channel, consumer: 'phone' }),
    () => api('connections.subscribe', { client: id, channels: [channel] }),
  );
  t.equal(frames.join(), numbers.map((i) => `message ${i}`).join());
  t.strictSame(result, {});
});

t.test('A repeated consumer subscribe causes no presence events', async (t) => {
  const channel = 'room.again';
  const { exchange } = await stage.open(t);
  const subscribe = () => exchange({ op: 'subscribe', channel, consumer: 'phone' });
  await subscribe();
  await until(async () => (await api('presence', { channel })).clients === 1);
  const before = await api('presence', { channel });
  t.match((await subscribe()).response, { success: true });
  t.strictSame(await api('presence', { channel }), before);
});

t.test("A backend's refused request leaves its subscriptions as they were", async (t) => {
  const backend = await openBackend(t);
  await backend.subscribe({ channels: ['durable.jobs'], consumer: 'a' });
  const refused = await backend.subscribe({ channels: ['durable.jobs', 'news'], consumer: 'b' });
  t.match(refused, { error: { message: /news is not durable/ } });
  await library.publish('durable.jobs', '1');
  t.match(await backend.next(), { params: { channel: 'durable.jobs', data: '1' } });
  t.equal((await library.consumers.list({ channel: 'durable.jobs' })).consumers.length, 1);
});

t.test('Centrifuge: join and leave events do not count toward maxSubscriptions', async (t) => {
  const client = connect(t, urlOf(node, 1), { token: await tokenOf('ann') });
  for (let i = 1; i <= 6; i++) {
    const room = client.newSubscription(`room.${i}`, { joinLeave: true });
    const event = next(room, i <= 5 ? 'join' : 'unsubscribed');
    room.subscribe();
    t.match(await event, i <= 5 ? { info: { user: 'ann' } } : { code: 106 });
  }
});

t.test('Every transport learns that its channel has become a map', async (t) => {
  const channel = 'changing';
  const backend = await openBackend(t);
  await backend.subscribe({ channels: [channel] });
  const events = await openEvents(t, `channel=${channel}`);
  const reasons = [];
  await library.subscribe(channel, () => t.fail('no message arrives'), { onEnd: (why) => reasons.push(why) });
  const subscription = connect(t, urlOf(node, 1), { token: await tokenOf('ann') }).newSubscription(channel);
  subscription.subscribe();
  await subscription.ready();
  const pusher = await join(
    pusherJs(t, { addresses: { ...node.addresses, clients: node.addresses.clients.slice(3) } }),
    channel,
  );
  const redis = createConnection(Number(node.addresses.redis.split(':')[1]), '127.0.0.1');
  redis.write(`SUBSCRIBE ${channel}\r\n`);
  await once(redis, 'data');
  const ended = Promise.all([next(subscription, 'unsubscribed'), once(redis.resume(), 'close')]);

  await stage.setRule(channel, { map: {} }, (mesh) => mesh.rules.allows(channel, 'map'));
  await library.map.set(channel, 'k', '1');
  t.match([await backend.next(), await backend.next()], [{ method: 'gap' }, { params: { reason: 'kind_changed' } }]);
  t.match(await events(/kind_changed/), /event: close/);
  t.match(await pusher.events.next(), ['pusher:subscription_error', { error: /is a map/ }]);
  t.match((await ended)[0], { reason: /is a map/ });
  t.strictSame([reasons, node.mesh.subscriptions.subscribersOf(channel)], [['kind_changed'], 0]);
});

t.test('The subscription of a consumer ends when its channel is no longer durable', async (t) => {
  const channel = 'durable.demoted';
  const { exchange, received } = await stage.open(t);
  await exchange({ op: 'subscribe', channel, consumer: 'phone' });
  await stage.setRule(channel, { size: 10, ttlSeconds: 60 }, (mesh) => !mesh.rules.allows(channel, 'consume'));
  t.strictSame(await received(), ['unsubscribed kind_changed']);
});

t.test('The default protocol honors or refuses the fields of other interfaces', async (t) => {
  const { exchange } = await stage.open(t);
  const channel = 'history.fields';
  const send = async (fields: object) => (await exchange({ op: 'publish', channel, data: '1', ...fields })).response;
  const { position } = await send({ idempotencyKey: 'a' });
  t.equal((await send({ idempotencyKey: 'a' })).position, position);
  t.match(await send({ ifPosition: '0' }), { code: 'conflict', retry: false });
  t.match(await send({ ifPosition: position }), { position: /:2$/ });
  for (const fields of [
    { ifPosition: false },
    { ifPosition: 'soon' },
    { idempotencyKey: '' },
    { idempotencyKey: 'a', key: 'b' },
    { exclude: '1' },
    { wait: 'no' },
    { op: 'history', withTimes: true },
    { op: 'subscribe', positions: 'true' },
    { op: 'set', version: 2 },
  ])
    t.equal((await send(fields)).code, 'invalid_request', JSON.stringify(fields));
  t.equal((await library.history(channel)).messages.length, 2);

  const set = { op: 'set', channel: 'map.fields', key: 'k' };
  await exchange({ op: 'subscribe', channel: set.channel, map: true });
  const first = await send({ ...set, only: 'new', idempotencyKey: 'a' });
  t.strictSame(await send({ ...set, only: 'new', idempotencyKey: 'a' }), { ...first, success: true, duplicate: true });
  t.match(await send({ ...set, only: 'new' }), { code: 'conflict', error: /key_exists/ });
  t.equal((await send({ ...set, ifUnchangedSince: first.position })).success, true);
  t.equal((await send({ ...set, op: 'remove', ifUnchangedSince: first.position })).code, 'conflict');
});

t.test('SSE honors since, and refuses the options that it does not support', async (t) => {
  const channel = 'history.events';
  const { position } = await library.publish(channel, '1');
  await library.publish(channel, '2');
  const events = await openEvents(t, `channel=${channel}&since=${position}`);
  t.strictSame([...(await events(/ready/)).match(/data: \d/g)], ['data: 2']);
  for (const name of ['since', 'consumer', 'shared', 'start', 'map']) {
    const response = await fetch(`http://${node.addresses.clients[0]}/sse?channel=${channel}&${name}=true`);
    t.match([response.status, await response.text()], [400, name]);
  }
});

t.test('TCP: a consumer gets nothing after a message that protocol_encode fails on', async (t) => {
  const channel = 'durable.tcp';
  const socket = createConnection(Number(node.addresses.clients[2].split(':')[1]), '127.0.0.1');
  t.teardown(() => socket.destroy());
  let received = '';
  socket.on('data', (chunk) => (received += chunk));
  socket.write(`${channel}\n`);
  await until(() => received === 'ok\n');
  await Promise.all(['-1', '1', '2', '3'].map((data) => library.publish(channel, data)));
  await until(() => received.includes('interrupted'));
  socket.write(`${channel}\n`);
  await until(() => received.includes('failed'));
  t.equal(received, 'ok\n1\ninterrupted\n1\nfailed\n');
});

t.test('A script skips a message without a gap if on_publish returns nothing', async (t) => {
  for (const [i, options] of [{ consumer: 'phone' }, { positions: true, since: '0' }].entries()) {
    const channel = `durable.filtered${i}`;
    const { exchange, received } = await stage.open(t);
    for (const data of ['-1', '1']) await library.publish(channel, data);
    const { frames, response } = await exchange({ op: 'subscribe', channel, ...options });
    for (const data of ['-1', '2']) await library.publish(channel, data);
    await until(() => node.mesh.history.positionOf(channel)?.offset === 4);
    t.strictSame([frames, response.recovered, await received()], [['message 1'], true, ['message 2']]);
  }
});
