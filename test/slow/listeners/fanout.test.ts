/** Continues test/listeners/fanout.test.ts with the tests that take too long for `npm test`. */
import { once } from 'node:events';
import t from 'tap';
import { BUFFER_LIMIT, CHUNK, clientsOn, LARGE, WIDE } from '../../listeners/fanout-helpers.js';
import { Client, CONFIG, setup, TestAudience, turn } from '../../listeners/harness.js';
import { until } from '../../support/until.js';

for (const text of [CHUNK, LARGE]) {
  t.test(
    `Fanout: disconnects slow consumers at the node-wide buffer limit (${text.length}-byte messages)`,
    async (t) => {
      const { listeners, script, counts, log } = setup(false, 4 * BUFFER_LIMIT);
      t.teardown(() => listeners.close());
      const { port } = await listeners.listenWebSocket({ ...CONFIG, maxBackpressureBytes: 100 * BUFFER_LIMIT }, script);
      const clients: Client[] = [];
      for (let i = 0; i < WIDE; i++) clients.push(await Client.open(port));
      const localSubscribers = new TestAudience('news', listeners);
      for (const { connection } of script.handshakes.all) localSubscribers.join(connection);
      const silent = clients.slice(0, WIDE / 2);
      for (const { socket } of silent) socket.pause();
      const reading = clients.slice(WIDE / 2);
      let sent = 0;
      while (script.closes.all.length < silent.length) {
        localSubscribers.publish(text);
        sent++;
        await until(() => !reading.some(({ received }) => received.all.length < sent));
      }
      t.strictSame(new Set(script.closes.all.map(({ error }) => error)), new Set(['slow consumer']));
      t.equal(counts.get('drops_total:waiting_bytes'), silent.length);
      t.equal(listeners.count(), reading.length, 'reading clients stay connected');
      const named = log.warnings.map((fields) => `${fields?.reason} ${fields?.client}`);
      t.strictSame(
        new Set(named),
        new Set(script.closes.all.map(({ connection }) => `waiting_bytes ${connection.id}`)),
      );
    },
  );
}

t.test('Fanout: reports exact counts when a burst exceeds the buffer limit within one tick', async (t) => {
  const { listeners, counts, localSubscribers, clients } = await clientsOn(WIDE, 'drop');
  t.teardown(() => listeners.close());
  for (const client of clients) client.socket.pause();
  let success = 0;
  for (let i = 0; i < 920; i++) success += localSubscribers.publish(CHUNK).success;
  t.ok(success < 920 * WIDE, 'some messages are skipped');
  t.equal(counts.get('deliveries_total'), success);
  t.equal(counts.get('drops_total:slow_consumer_skipped'), 920 * WIDE - success);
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
