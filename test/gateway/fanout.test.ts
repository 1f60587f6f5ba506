import { once } from 'node:events';
import t from 'tap';
import type { Message } from '../../src/core/message.js';
import type { Subscriber } from '../../src/core/ports.js';
import { Client, CONFIG, setup, TestAudience, turn } from './harness.js';

/** Wide for sure, and narrow for sure. */
const WIDE = 20;
const NARROW = 2;
const BOUND = 200_000;
const CHUNK = 'x'.repeat(10_000);
/** Too large for a native topic. */
const LARGE = 'l'.repeat(16 * 1024);

async function clientsOn(count: number, onSlow: 'close' | 'drop' = 'close', servers = 1) {
  const set = setup();
  const audience = new TestAudience('news', set.gateway);
  const clients: Client[] = [];
  for (let s = 0; s < servers; s++) {
    const config = { ...CONFIG, onSlow, maxBackpressureBytes: BOUND };
    const { port } = await set.gateway.listenWebSocket(config, set.script);
    for (let i = 0; i < count; i++) clients.push(await Client.open(port));
  }
  for (const { connection } of set.script.handshakes.all) audience.join(connection);
  return { ...set, audience, clients };
}

/** Publishes, with turns in between so that everybody who reads keeps up, until `done`. */
async function flood(audience: TestAudience, done: (counts: { success: number; fail: number }) => boolean) {
  for (let i = 0; i < 4000; i++) {
    const counts = audience.publish(CHUNK);
    if (done(counts)) return counts;
    await turn();
  }
  throw new Error('the slow client never filled up');
}

for (const size of [NARROW, WIDE]) {
  t.test(
    `with ${size} subscribers, one that does not read is closed with 1013 and the others get everything`,
    async (t) => {
      const { gateway, script, counts, log, audience, clients } = await clientsOn(size);
      t.teardown(() => gateway.close());
      clients[0].socket.pause();
      const refused = await flood(audience, ({ fail }) => fail > 0);
      t.same(refused, { success: size - 1, fail: 1 });
      await turn();
      t.equal(script.closes.all[0].error, 'slow consumer');
      t.equal(counts.get('drops_total:slow_consumer'), 1, 'the drop is counted');
      const [{ connection }] = script.closes.all;
      t.match(log.warnings, [{ event: 'limit', reason: 'slow_consumer', client: connection.id }]);
      t.notOk(connection.isOpen);
      audience.leave(connection);
      t.same(audience.publish('end'), { success: size - 1, fail: 0 });
      const sent = counts.get('deliveries_total');
      clients[0].socket.resume();
      t.match(await clients[0].closed, { code: 1013, reason: 'slow consumer' });
      let received = clients[0].received.all.length;
      for (const client of clients.slice(1)) {
        while (client.received.all.at(-1) !== 'end') await turn();
        received += client.received.all.length;
      }
      t.equal(received, sent, 'every counted delivery arrived, also at the slow one');
    },
  );

  t.test(
    `with ${size} subscribers and onSlow: drop, one that does not read misses messages, counted, and stays`,
    async (t) => {
      const { gateway, counts, audience, clients } = await clientsOn(size, 'drop');
      t.teardown(() => gateway.close());
      clients[0].socket.pause();
      await flood(audience, ({ fail }) => fail > 0);
      t.same(audience.publish(CHUNK), { success: size - 1, fail: 1 });
      t.ok(counts.get('drops_total:slow_consumer_skipped') >= 2);
      t.equal(gateway.count(), size);
      clients[0].socket.resume();
      await flood(audience, ({ fail }) => fail === 0);
      t.same(audience.publish('caught up'), { success: size, fail: 0 });
      let received = 0;
      for (const client of clients) {
        while (client.received.all.at(-1) !== 'caught up') await turn();
        received += client.received.all.length;
      }
      t.equal(received, counts.get('deliveries_total'), 'no more and no less than was counted');
    },
  );
}

for (const text of [CHUNK, LARGE]) {
  t.test(
    `when too much waits for all clients together, those who do not read are cut off (${text.length} bytes)`,
    async (t) => {
      const { gateway, script, counts, log } = setup(false, 4 * BOUND);
      t.teardown(() => gateway.close());
      const { port } = await gateway.listenWebSocket({ ...CONFIG, maxBackpressureBytes: 100 * BOUND }, script);
      const clients: Client[] = [];
      for (let i = 0; i < WIDE; i++) clients.push(await Client.open(port));
      const audience = new TestAudience('news', gateway);
      for (const { connection } of script.handshakes.all) audience.join(connection);
      const silent = clients.slice(0, WIDE / 2);
      for (const { socket } of silent) socket.pause();
      const reading = clients.slice(WIDE / 2);
      let sent = 0;
      while (script.closes.all.length < silent.length) {
        audience.publish(text);
        sent++;
        while (reading.some(({ received }) => received.all.length < sent)) await turn();
      }
      t.same(new Set(script.closes.all.map(({ error }) => error)), new Set(['slow consumer']));
      t.equal(counts.get('drops_total:waiting_bytes'), silent.length);
      t.equal(gateway.count(), reading.length, 'who reads stays, and got everything');
      const named = log.warnings.map((fields) => `${fields?.reason} ${fields?.client}`);
      t.same(new Set(named), new Set(script.closes.all.map(({ connection }) => `waiting_bytes ${connection.id}`)));
    },
  );
}

t.test('a burst beyond the bound within one turn is counted as it really goes', async (t) => {
  const { gateway, counts, audience, clients } = await clientsOn(WIDE, 'drop');
  t.teardown(() => gateway.close());
  for (const client of clients) client.socket.pause();
  let success = 0;
  for (let i = 0; i < 500; i++) success += audience.publish(CHUNK).success;
  t.ok(success < 500 * WIDE, 'not everything fits');
  t.equal(counts.get('deliveries_total'), success);
  t.equal(counts.get('drops_total:slow_consumer_skipped'), 500 * WIDE - success);
  for (const client of clients) client.socket.resume();
  let received = 0;
  await turn();
  for (const client of clients) {
    client.socket.ping();
    await once(client.socket, 'pong');
    received += client.received.all.length;
  }
  t.equal(received, success);
});

t.test('a message larger than the bound still reaches a client that has nothing waiting', async (t) => {
  for (const size of [NARROW, WIDE]) {
    const { gateway, audience, clients } = await clientsOn(size);
    const large = 'y'.repeat(3 * BOUND);
    t.same(audience.publish(large), { success: size, fail: 0 });
    for (const client of clients) t.same(await client.received.first(1), [large]);
    gateway.close();
  }
});

t.test('subscribers of several servers, and ones that are no connections, are served together', async (t) => {
  const { gateway, audience, clients } = await clientsOn(WIDE, 'close', 2);
  t.teardown(() => gateway.close());
  const taken: Message[] = [];
  const taker = {
    id: 'back end',
    willing: true,
    onMessage(message: Message): boolean {
      if (this.willing) taken.push(message);
      return this.willing;
    },
  };
  audience.join(taker);
  t.same(audience.publish('both', true), { success: 2 * WIDE + 1, fail: 0 });
  for (const client of clients) t.same(await client.received.first(1), ['b:both']);
  t.equal(taken.length, 1);
  t.equal(taken[0].binary, true);
  taker.willing = false;
  t.same(audience.publish('again'), { success: 2 * WIDE, fail: 1 });
  audience.leave(taker);
  t.same(audience.publish('third'), { success: 2 * WIDE, fail: 0 });
});

t.test('a client that is gone, or leaving, is not counted as a success', async (t) => {
  const { gateway, script, audience, clients } = await clientsOn(NARROW);
  t.teardown(() => gateway.close());
  const [{ connection }] = script.handshakes.all;
  connection.close();
  t.same(audience.publish('x'), { success: 1, fail: 1 });
  await clients[0].closed;
  t.same(audience.publish('y'), { success: 1, fail: 1 });
  audience.leave(connection);
  t.same(audience.publish('z'), { success: 1, fail: 0 });
  t.same(clients[0].received.all, []);
});

t.test('who closes in the turn of a wide publish still gets what was counted', async (t) => {
  const { gateway, script, audience, clients } = await clientsOn(WIDE);
  t.teardown(() => gateway.close());
  t.same(audience.publish('last'), { success: WIDE, fail: 0 });
  script.handshakes.all[0].connection.close();
  await clients[0].closed;
  t.same(clients[0].received.all, ['last']);
});

t.test('a connection gets one publisher’s messages in order over all its subscriptions, narrow and wide', async (t) => {
  const { gateway, script, audience: wide, clients } = await clientsOn(WIDE);
  t.teardown(() => gateway.close());
  const narrow = new TestAudience('a.1', gateway);
  const [{ connection }] = script.handshakes.all;
  narrow.join(connection);
  const messages = Array.from({ length: 6 }, (_, i) => `m${i}`);
  for (const text of messages) {
    t.same(narrow.publish(text), { success: 1, fail: 0 });
    t.same(wide.publish(text), { success: WIDE, fail: 0 });
  }
  const both = messages.flatMap((text) => [text, text]);
  t.same(await clients[0].received.first(both.length), both);
  t.same(await clients[1].received.first(messages.length), messages, 'who is on one of them is not disturbed');
});

t.test('large and small messages of one turn come in order to all subscribers of a wide channel', async (t) => {
  const { gateway, audience, clients } = await clientsOn(WIDE);
  t.teardown(() => gateway.close());
  const messages = [`1${LARGE}`, `2${LARGE}`, '3', `4${LARGE}`, '5', '6', `7${LARGE}`];
  for (const text of messages) t.same(audience.publish(text), { success: WIDE, fail: 0 });
  for (const client of clients) t.same(await client.received.first(messages.length), messages);
});

t.test('they come in order also to the one whose message made the script publish them, and answer', async (t) => {
  const { gateway, script, audience, clients } = await clientsOn(WIDE);
  t.teardown(() => gateway.close());
  const messages = ['1', `2${LARGE}`, '3'];
  script.message = (connection) => {
    for (const text of messages) audience.publish(text);
    connection.send(Buffer.from('answer'), false);
  };
  clients[0].socket.send('go');
  t.same(await clients[0].received.first(4), [...messages, 'answer']);
  t.same(await clients[1].received.first(3), messages);
});

t.test('a wide channel is sent to once, on its native topic, until a turn brings more than half a bound', async (t) => {
  const { gateway, script, audience, clients } = await clientsOn(WIDE);
  t.teardown(() => gateway.close());
  let taken = 0;
  for (const { connection } of script.handshakes.all) {
    const take = connection.onMessage.bind(connection);
    connection.onMessage = (message: Message): boolean => {
      taken++;
      return take(message);
    };
  }
  const half = Math.floor(BOUND / 2 / (CHUNK.length + 10));
  for (let i = 0; i < half; i++) t.same(audience.publish(CHUNK), { success: WIDE, fail: 0 });
  t.equal(taken, 0, 'nobody was sent to by itself');
  audience.publish('end');
  for (const client of clients) t.equal((await client.received.first(half + 1)).at(-1), 'end');
  t.equal(taken, 0);
  await turn();
  for (let i = 0; i <= half; i++) audience.publish(CHUNK);
  t.equal(taken, WIDE, 'the one that is too much for a topic goes to each');
});

for (const size of [NARROW, WIDE]) {
  t.test(`with ${size} subscribers, those that asked for it get what the script makes of messages`, async (t) => {
    const { gateway, script, counts, audience, clients } = await clientsOn(0);
    t.teardown(() => gateway.close());
    const { port } = await gateway.listenWebSocket(CONFIG, script);
    for (let i = 0; i < 2 * size; i++) clients.push(await Client.open(port));
    const connections = script.handshakes.all.map(({ connection }) => connection);
    for (const [i, connection] of connections.entries()) {
      if (i >= size) connection.setPublishHook('news', true);
      audience.join(connection);
    }
    t.same(audience.publish('one'), { success: 2 * size, fail: 0 });
    t.same(audience.publish('unpresentable'), { success: size, fail: size });
    t.equal(script.presented, 2, 'one call of the script serves all of them');
    t.equal(counts.get('drops_total:on_publish_failed') > 0, true);
    audience.leave(connections[size]);
    audience.join(connections[size]);
    audience.publish('two');
    for (const [i, client] of clients.entries()) {
      const expected = i < size ? ['one', 'unpresentable', 'two'] : ['<one>', i === size ? 'two' : '<two>'];
      t.same(await client.received.first(expected.length), expected, 'forgotten by who left the channel');
    }
  });
}

t.test('a client gets what it missed, however much that is, and is bound again when it has read it', async (t) => {
  const { gateway, script, audience, clients } = await clientsOn(1);
  t.teardown(() => gateway.close());
  const [{ connection }] = script.handshakes.all;
  clients[0].socket.pause();
  const missed = Array.from({ length: 400 }, () => ({ channel: 'news', data: Buffer.from(CHUNK), binary: false }));
  connection.replay(missed);
  t.same(audience.publish('live'), { success: 1, fail: 0 }, 'live messages come as well');
  clients[0].socket.resume();
  t.equal((await clients[0].received.first(401)).at(-1), 'live');
  clients[0].socket.pause();
  t.same(await flood(audience, ({ fail }) => fail > 0), { success: 0, fail: 1 });
});

t.test('who can wait with more messages is told to, and let in by turns', async (t) => {
  const { gateway } = setup();
  const audience = new TestAudience('news', gateway);
  for (let i = 0; i < 1000; i++) audience.join({ id: String(i), onMessage: () => true } as Subscriber);
  const { outflow } = gateway;
  const turns: string[] = [];
  const source = (name: string) => {
    let times = 0;
    const go = () => {
      if (!outflow.isFull) turns.push(name);
      while (!outflow.isFull) audience.publish('x');
      if (++times < 4) outflow.whenFree(go);
    };
    return go;
  };
  audience.publish('x');
  t.notOk(outflow.isFull, 'there is room for more than one');
  source('a')();
  source('b')();
  while (turns.length < 7) await turn();
  t.equal(turns.join(''), 'aababab');
});
