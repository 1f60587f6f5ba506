/** A listener with `clients.latestOnly` and a manual clock, and its WebSocket clients. */
import { Listeners } from '../../src/listeners/listeners.js';
import { Client, CONFIG, Counts, Lines, RecordingScript, TestAudience, TestClock, turn } from './harness.js';

export async function start(
  t,
  { clients: count = 1, name = 'price', intervalMs = 1000, autoPong = true, ...limits } = {},
) {
  const [clock, counts, script] = [new TestClock(), new Counts(), new RecordingScript()];
  const settings = { rules: [{ channels: ['price*'], intervalMs }] };
  let lastId = 0;
  const listeners = new Listeners({
    clock,
    random: { fraction: () => 0.5, uint32: () => 7 },
    meter: counts,
    log: new Lines(),
    newClientId: () => String(++lastId),
    subscribe() {},
    unsubscribe: (subscriber) => audience.subscribers.has(subscriber) && audience.leave(subscriber),
    latestOnly: () => settings.rules,
    requests: limits.requests,
    waitingBytes: limits.waitingBytes,
  });
  t.teardown(() => listeners.close());
  const audience = new TestAudience(name, listeners);
  const { port } = await listeners.listenWebSocket({ ...CONFIG, ...limits.server }, script);
  async function join() {
    const { socket, closed } = await Client.open(port, '/', { autoPong });
    const { connection } = script.handshakes.all.at(-1);
    const [texts, pings] = [[], []];
    socket.on('message', (data) => texts.push(String(data).trim())).on('ping', (payload) => pings.push(payload));
    audience.join(connection);
    /** Returns the messages since the last call. The node has also handled the client's earlier frames by then. */
    async function take() {
      socket.send('sync');
      await script.messages.next();
      await turn();
      connection.send(Buffer.from('end'), false);
      while (texts.at(-1) !== 'end') await turn();
      return texts.splice(0).slice(0, -1);
    }
    return { connection, socket, closed, pings, take };
  }
  const clients = [];
  for (let i = 0; i < count; i++) clients.push(await join());
  const publish = (text: string, more = {}) =>
    listeners.sockets.deliver(audience, { channel: 'price', data: Buffer.from(text), binary: false, ...more });
  return { clock, counts, settings, audience, clients, join, publish };
}
