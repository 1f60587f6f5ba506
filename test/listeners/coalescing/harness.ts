/** A listener with real clients, on which the test decides how much time the writes seem to take. */
import { once } from 'node:events';
import { get } from 'node:http';
import { Listeners } from '../../../src/listeners/listeners.js';
import { SeededRandom } from '../../../src/sim/world/random.js';
import { until } from '../../support/until.js';
import { Client, CONFIG, Counts, Lines, RecordingScript, TestAudience, TestClock, turn } from '../harness.js';

export async function startRoom(t, { sockets = 1, streams = 0, server = {} } = {}) {
  const [clock, script, rooms] = [new TestClock(), new RecordingScript(), []];
  // Each reading of the CPU time takes `sliceMs`, and each reading of the clock `readMs`.
  const cost = { sliceMs: 0, readMs: 0 };
  let [spentMs, lastId] = [0, 0];
  const now = () => {
    spentMs += cost.readMs;
    return clock.now() + spentMs;
  };
  const listeners = new Listeners({
    clock: { now, after: (ms, run) => clock.after(ms, run), defer: clock.defer },
    cpuMs: () => (spentMs += cost.sliceMs),
    random: new SeededRandom(1),
    meter: new Counts(),
    log: new Lines(),
    newClientId: () => String(++lastId),
    subscribe: (_connection, _channel, done) => done({ ok: true, degraded: false }),
    unsubscribe(subscriber) {
      for (const room of rooms) if (room.subscribers.has(subscriber)) room.leave(subscriber);
    },
  });
  t.teardown(() => listeners.close());
  const { port } = await listeners.listenWebSocket({ ...CONFIG, idleTimeoutSeconds: 0, ...server }, script);
  const clients = [];
  for (let i = 0; i < sockets + streams; i++) {
    const client = await (i < sockets ? openSocket(port) : openStream(port));
    clients.push({ ...client, connection: script.handshakes.all.at(-1).connection });
  }
  const scheduler = clients[0].connection.shared.coalescing;

  /** `others` further subscribers, which accept every message, determine the kind of fan-out. */
  function addRoom(name: string, others: number) {
    const room = new TestAudience(name, listeners);
    for (let i = 0; i < others; i++) room.join({ id: `other-${i}`, onMessage: () => true });
    for (const { connection } of clients) room.join(connection);
    rooms.push(room);
    return room;
  }

  /** Publishes until the messages wait for a pass, and then discards what the clients have received. */
  async function makeBusy(room: TestAudience) {
    cost.sliceMs = 100;
    room.publish('warm-up');
    await turn();
    cost.sliceMs = 0;
    while (scheduler.isEmpty) {
      room.publish('warm-up');
      await turn();
    }
    for (const { connection } of clients) connection.send(Buffer.from('warm'), false);
    await until(() => clients.every(({ texts }) => texts.at(-1) === 'warm'));
    for (const { texts } of clients) texts.length = 0;
  }
  return { listeners, script, clock, cost, scheduler, clients, addRoom, makeBusy };
}

async function openSocket(port: number) {
  const { socket, closed } = await Client.open(port);
  const texts = [];
  socket.on('message', (data) => texts.push(String(data).trim()));
  return { socket, closed, texts };
}

async function openStream(port: number) {
  const [response] = await once(get({ port, path: '/sse?channel=room', agent: false }), 'response');
  const texts = [];
  let rest = '';
  response.on('error', () => {});
  response.on('data', (chunk) => {
    const events = (rest + chunk).split('\n\n');
    rest = events.pop();
    for (const event of events) if (!event.includes('event: ')) texts.push(event.split('data: ')[1].trim());
  });
  return { socket: response, closed: new Promise((resolve) => response.once('close', resolve)), texts };
}

/** Runs random operations, and compares the clients' messages and the counts with a model that delivers at once. */
export async function compareWithDirectDelivery(t, seed: number) {
  const random = new SeededRandom(seed);
  const { listeners, clock, cost, scheduler, clients, addRoom, makeBusy } = await startRoom(t, {
    sockets: 12,
    streams: 3,
  });
  const rooms = [40, 40, 40, 20, 0].map((others, i) => addRoom(`room${i}`, others));
  const expected = new Map(clients.map(({ connection }) => [connection, []]));
  const [counts, expectedCounts] = [[], []];
  let [number, ticksWithDelay] = [0, 0];
  function publish(room, length = 0, exclude = undefined) {
    const text = String(++number);
    const message = { channel: room.channel, data: Buffer.from(text.padEnd(length)), binary: false, exclude };
    const recipients = [...room.subscribers].filter((one) => one.id !== exclude && one.wants?.(message) !== false);
    for (const one of recipients) expected.get(one)?.push(text);
    expectedCounts.push({ success: recipients.length, fail: 0 });
    counts.push(listeners.sockets.deliver(room, message));
  }
  function toggle(room, connection) {
    if (room.subscribers.has(connection)) return room.leave(connection);
    const format = random.chance(0.5) ? 'default' : { wants: ({ data }) => data.at(-1) % 2 === 0, published: (m) => m };
    connection.records = new Map(connection.records).set(room.channel, { start: 'now', format });
    if (connection.isOpen) room.join(connection);
  }
  function send(_room, connection) {
    if (connection.send(Buffer.from(String(++number)), false) === 'sent') expected.get(connection).push(String(number));
  }
  async function endTick() {
    await new Promise((resolve) => setImmediate(resolve));
    if (!scheduler.isEmpty) ticksWithDelay++;
  }
  const operations = [
    [50, (room) => publish(room, random.pick([0, 0, 0, 0, 3000]))],
    [40, endTick],
    [10, (room, { id }) => publish(room, 0, id)],
    [10, toggle],
    [10, send],
    [4, () => clock.advance(random.integer(1, 250))],
    [3, () => Object.assign(cost, { sliceMs: random.pick([0, 40]), readMs: random.pick([0, 3]) })],
    [2, (_room, connection) => connection.ping()],
    [1, (room) => publish(room, 20_000)],
    [1, (room) => Array.from({ length: 70 }, () => publish(room))],
    [1, (_room, connection) => connection.close()],
  ].flatMap(([weight, run]) => Array(weight).fill(run));
  await makeBusy(rooms[0]);
  for (let i = 0; i < 400; i++) await random.pick(operations)(random.pick(rooms), random.pick(clients).connection);
  for (const { connection } of clients) connection.close();
  await Promise.all(clients.map(({ closed }) => closed));
  t.strictSame(
    clients.map(({ texts }) => texts.join()),
    [...expected.values()].map((texts) => texts.join()),
  );
  t.equal(JSON.stringify(counts), JSON.stringify(expectedCounts));
  t.ok(ticksWithDelay > 10, `messages waited in ${ticksWithDelay} ticks`);
  t.ok(scheduler.isEmpty);
}
