/** A phone that reconnects, on a real node in virtual time. The tests replace members of globalThis. */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { get } from 'node:http';
import { join } from 'node:path';
import t from 'tap';
import { WebSocket } from 'ws';
import { connect, next, subscribe } from '../../adapters/centrifuge/servers.js';
import { temporaryDirectory } from '../../support/directories.js';
import { offsetOf, range, startStage, tokenFor } from './stage.js';

const ROOM = { 'lumesh.consumer': 'read', 'lumesh.shared': true, 'lumesh.acks': true, 'lumesh.replay': false };
const INBOX = { op: 'subscribe', channel: 'inbox', consumer: 'phone' };

const centrifuge = (t, { address }) => connect(t, `ws://${address}/connection/websocket`, { token: tokenFor() });

/** Connects with the default protocol and sends the requests. With `acks`, the client acknowledges every message. */
function open(t, { address }, requests: object[], { acks = false, autoPong = true, token = tokenFor() } = {}) {
  const socket = new WebSocket(`ws://${address}/?token=${token}`, { autoPong }).on('error', () => {});
  t.teardown(() => socket.terminate());
  const frames = [];
  const send = (request) => socket.send(JSON.stringify(request));
  socket.on('open', () => requests.forEach(send));
  socket.on('message', (text) => {
    const frame = JSON.parse(String(text));
    frames.push(frame);
    if (acks && frame.op === 'message') send({ op: 'ack', channel: frame.channel, position: frame.position });
  });
  return { socket, send, frames, all: (op: string) => frames.filter((frame) => frame.op === op) };
}

const slowData = () => new Promise((resolve) => setTimeout(resolve, 1000, ROOM));

t.test('lumesh.ack: waits for a pending subscribe', async (t) => {
  const stage = await startStage(t);
  await stage.publish('room:1', 3);
  const client = centrifuge(t, stage);
  client.newSubscription('room:1', { data: ROOM }).subscribe();
  await stage.time.wait(client.rpc('lumesh.ack', { channel: 'room:1', offset: 2 }));
  t.equal(await stage.acknowledged('room:1'), 2);
});

for (const [when, missed] of [
  ['before the subscribe', 0],
  ['for a room that has missed too much', 100],
] as const)
  t.test(`lumesh.ack: is stored if a reconnect sends it ${when}`, async (t) => {
    const stage = await startStage(t);
    await stage.publish('room:1', 3);
    const client = centrifuge(t, stage);
    await stage.time.wait(subscribe(client, 'room:1', { getData: slowData }));
    client.disconnect();
    await stage.publish('room:1', missed);
    client.connect();
    await stage.time.wait(client.rpc('lumesh.ack', { channel: 'room:1', offset: 2 }));
    t.equal(await stage.acknowledged('room:1'), 2);
  });

t.test('lumesh.ack: fails without a subscribe, and for an offset of another history', async (t) => {
  const stage = await startStage(t);
  await stage.publish('room:1', 3);
  const client = centrifuge(t, stage);
  const ack = () => stage.time.wait(client.rpc('lumesh.ack', { channel: 'room:1', offset: 2 }));
  await t.rejects(ack(), { code: 107, temporary: true });
  client.newSubscription('room:1', { getData: slowData, since: { epoch: 'lost-1', offset: 2 } }).subscribe();
  await t.rejects(ack(), { code: 112 });
  t.equal(await stage.acknowledged('room:1'), 0);
});

const OWN_SCRIPT = `function on_message(message)
  local conn, request = mix.websocket(), mix.json_decode(message.data)
  conn:set_user("ann")
  if request.position then return conn:ack("inbox", request.position) end
  conn:subscribe("inbox", { consumer = "phone" })
end
function on_publish(_, message)
  return mix.json_encode { op = "message", position = message.position, data = message.data }
end`;
const entry = join(temporaryDirectory(t), 'own.lua');
writeFileSync(entry, OWN_SCRIPT);
const rooms = (count: number) => range(count).map((n) => ({ op: 'subscribe', channel: `room:${n}` }));

for (const [name, queued, settings] of [
  ['the default script', [], {}],
  ['50 queued subscribes', rooms(50), {}],
  ['a full queue', rooms(100), {}],
  ['a queued list of channels', [{ op: 'subscribe', channel: ['a', 'b'] }], {}],
  [
    'a script without read_ahead',
    [],
    { server: { entry, centrifuge: false, options: [{ name: 'inherit_clients', value: false }] } },
  ],
] as const)
  t.test(`Slow replay: a link that breaks every 8 seconds makes progress with ${name}`, async (t) => {
    const stage = await startStage(t, settings);
    await stage.publish('inbox', 1000);
    const link = await stage.openLink(128);
    for (const round of [1, 2]) {
      const client = open(t, link, [INBOX, ...queued], { acks: true });
      await stage.time.pass(8000);
      link.lose();
      const received = offsetOf(client.all('message').at(-1).position);
      const stored = await stage.acknowledged('inbox');
      t.ok(received > 150 * round && stored > received - 20, `${stored} of ${received} messages are acknowledged`);
    }
  });

t.test('Slow replay: pings and logins overtake it, and other requests keep their order', async (t) => {
  const { time, publish, openLink } = await startStage(t);
  await publish('inbox', 1000);
  const [position] = await publish('room:1', 1);
  const room = [
    { ...INBOX, channel: 'room:1' },
    { op: 'ack', channel: 'room:1', position },
  ];
  const link = await openLink(128);
  const client = open(t, link, [INBOX, ...room], { token: tokenFor(10) });
  await time.pass(5000);
  client.send({ op: 'login', token: tokenFor(3600, { padding: 'x'.repeat(3000) }) });
  client.send({ op: 'ping' });
  await time.until(() => client.all('pong').length > 0, 3000);
  await time.until(() => client.all('ack').length > 0);
  t.strictSame(
    client.frames.map(({ op }) => op).filter((op) => op !== 'message'),
    ['login', 'pong', 'subscribe', 'subscribe', 'ack'],
  );
  t.ok(link.maxQueuedBytes < 32_000, 'the replay is still paced');
});

for (const pongMs of [null, 2000])
  t.test(`Replay: outruns the retention of a busy channel with ${pongMs ? 'late' : 'no'} pongs`, async (t) => {
    const stage = await startStage(t);
    const [since] = await stage.publish('busy', 100, 1000);
    const client = open(t, stage, [{ op: 'subscribe', channel: 'busy', positions: true, since }], { autoPong: false });
    if (pongMs) client.socket.on('ping', (id) => setTimeout(() => client.socket.pong(id), pongMs));
    await stage.time.until(() => client.frames.length > 0);
    for (const _ of range(300)) await stage.publish('busy', 1, 1000);
    await stage.time.pass(10_000);
    t.match(client.all('subscribe'), [{ recovered: true }]);
    t.equal(client.all('message').length, 399);
  });

for (const missed of [100, 10])
  t.test(`Waking: 50 rooms that have missed ${missed} messages each take under 100 KB`, async (t) => {
    const { time, publish, openLink } = await startStage(t);
    const channels = range(50).map((n) => `room:${n}`);
    const link = await openLink(400);
    const client = centrifuge(t, link);
    for (const channel of channels) await publish(channel, 1);
    const opened = await time.wait(Promise.all(channels.map((channel) => subscribe(client, channel, { data: ROOM }))));
    client.disconnect();
    for (const channel of channels) await publish(channel, channel === 'room:0' ? 2 : missed);
    link.deliveredBytes = 0;
    client.connect();
    const events = await time.wait(Promise.all(opened.map(([room]) => next(room, 'subscribed'))), 3000);
    await time.pass(10_000);
    t.ok(link.deliveredBytes < 100_000, `${link.deliveredBytes} bytes`);
    t.match(events[0], { recovered: true }, 'a short absence is recovered');
    t.match(events[49], { wasRecovering: true, recovered: false, data: { 'lumesh.unread': missed + 1 } });
    await publish('room:49', 1);
    await time.pass(500);
    t.strictSame([opened[0][1].length, opened[49][1].length], [2, 1]);
  });

t.test('maxConnectionsPerUser: a lost connection makes room, and a live one does not', async (t) => {
  const stage = await startStage(t, { clients: { maxConnectionsPerUser: 2 } });
  const { time } = stage;
  const link = await stage.openLink(1000);
  const desktop = open(t, stage, []);
  await time.wait(Promise.all([once(desktop.socket, 'open'), once(open(t, link, []).socket, 'open')]));
  link.lose();
  await time.wait(centrifuge(t, link).ready(), 5000);
  link.lose();
  await time.wait(once(open(t, link, []).socket, 'open'), 5000);
  t.equal(link.connections, 3, 'no attempt was refused');
  t.match(await time.wait(next(centrifuge(t, stage), 'disconnected')), { code: 3504 });
  t.equal(desktop.socket.readyState, WebSocket.OPEN);
});

for (const [what, others, count, sendsRequest] of [
  ['one large message', 0, 1, false],
  ['one large message after it has sent a request', 0, 1, true],
  ['the messages of a channel with many subscribers', 8, 10, false],
] as const)
  t.test(`maxConnectionsPerUser: a phone stays connected while it downloads ${what}`, async (t) => {
    const stage = await startStage(t, { clients: { maxConnectionsPerUser: 1 } });
    const { time } = stage;
    const link = await stage.openLink(128);
    const subscribe = [{ op: 'subscribe', channel: 'news' }];
    const phone = open(t, link, subscribe);
    const crowd = range(others).map((i) => open(t, stage, subscribe, { token: tokenFor(3600, { sub: `user-${i}` }) }));
    await time.until(() => [phone, ...crowd].every(({ frames }) => frames.length > 0));
    await stage.publish('news', count, 80_000 / count);
    if (sendsRequest) phone.send({ op: 'ping' });
    await time.pass(200);
    const second = centrifuge(t, stage);
    t.match(await time.wait(Promise.race([next(second, 'error'), next(second, 'connected')])), {
      error: { code: 111 },
    });
    t.match(await time.wait(next(second, 'disconnected')), { code: 3504 }, 'the phone has answered in the end');
    t.equal(phone.socket.readyState, WebSocket.OPEN);
  });

t.test('maxConnectionsPerUser: a lost connection makes room once it has had the time to read', async (t) => {
  const stage = await startStage(t, { clients: { maxConnectionsPerUser: 1 } });
  const link = await stage.openLink(128);
  const phone = open(t, link, [{ op: 'subscribe', channel: 'news' }]);
  await stage.time.until(() => phone.frames.length > 0);
  link.lose();
  await stage.publish('news', 1, 40_000);
  const second = centrifuge(t, stage);
  t.match(await stage.time.wait(next(second, 'error')), { error: { code: 111 } });
  // The idle timeout would take more than a minute.
  await stage.time.wait(second.ready(), 30_000);
});

for (const [what, others, sendsRequests] of [
  ['its own messages', 0, false],
  ['the messages of a channel with many subscribers', 8, false],
  ['its messages, and was never idle', 0, true],
] as const)
  t.test(`maxConnectionsPerUser: a lost connection makes room at once if it had read ${what}`, async (t) => {
    const stage = await startStage(t, { clients: { maxConnectionsPerUser: 1 } });
    const { time } = stage;
    const link = await stage.openLink(100_000);
    const subscribe = [{ op: 'subscribe', channel: 'news' }];
    const phone = open(t, link, subscribe);
    const crowd = range(others).map((i) => open(t, stage, subscribe, { token: tokenFor(3600, { sub: `user-${i}` }) }));
    await time.until(() => [phone, ...crowd].every(({ frames }) => frames.length > 0));
    for (const _ of range(4)) await stage.publish('news', 25, 10_000);
    for (const _ of range(4)) {
      if (sendsRequests) phone.send({ op: 'ping' });
      await time.pass(9000);
    }
    link.lose();
    await time.wait(once(open(t, stage, []).socket, 'open'), 5000);
    t.equal(phone.frames.filter(({ text }) => text).length, 100);
  });

t.test('maxConnectionsPerUser: clients retry if a connection cannot be probed', async (t) => {
  const stage = await startStage(t, { clients: { maxConnectionsPerUser: 1 } });
  const url = `http://${stage.address}/sse?channel=c&token=${tokenFor()}`;
  const eventSource = () =>
    stage.time.wait(once(get(url, { headers: { accept: 'text/event-stream' }, agent: false }), 'response'));
  const [first] = await eventSource();
  const [second] = await eventSource();
  t.equal(second.statusCode, 200);
  t.match(String(await second.toArray()), /^retry: \d+\n: too many connections/);
  const client = centrifuge(t, stage);
  t.match(await stage.time.wait(next(client, 'error')), { error: { code: 111, temporary: true } });
  first.destroy();
  await stage.time.wait(client.ready());
});

t.test('Idle timeout: messages to a lost connection do not keep it subscribed', async (t) => {
  const { time, node, publish, openLink } = await startStage(t);
  const link = await openLink(1000);
  const client = open(t, link, [INBOX]);
  await time.until(() => client.frames.length > 0);
  link.lose();
  for (const end = time.now + 67_000; time.now < end; await time.pass(1000)) await publish('inbox', 1, 5000);
  t.equal(node.mesh.subscriptions.subscribersOf('inbox'), 0);
});
