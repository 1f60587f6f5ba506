/** Workloads that run against any started system, with the same clients, warm-up and duration for all. */
import { numberAt, payloadOf } from '../clients/payload.mjs';
import { openClient } from '../clients/websocket.mjs';
import { openConnections, publishToRandomChannels } from './connections.mjs';
import { Audience, checkCounts, saturate, sleep, until } from './fanout.mjs';
import { MEASURE_MS, percentile, quick } from './measure.mjs';
import { untilIdle } from './process.mjs';

const SIZE = 64;
const LIMIT_MS = 120_000;

/** Starts a system, calls `run` with a timeout, and always stops the system. */
export async function using(start, run, limitMs = LIMIT_MS) {
  const system = await start();
  let timer;
  const late = new Promise((_resolve, reject) => {
    timer = setTimeout(
      () => reject(new Error(`${system.name}: the workload timed out after ${limitMs / 1000} s`)),
      limitMs,
    );
  });
  try {
    return await Promise.race([run(system), late]);
  } finally {
    clearTimeout(timer);
    await system.stop();
  }
}

/** Returns a scenario's `run` function, which starts `nodes` nodes and passes the system to `workload`. */
export const onNodes = (nodes, workload) => (start) => using(() => start(nodes), workload);

/** Publishes on the first node to `subscribers` clients on `node`, with `window` messages of `size` bytes in flight. */
export async function measureFanOut(
  system,
  { subscribers = quick ? 20 : 500, window = 512, node = 0, size = SIZE, warmUpMs } = {},
) {
  const audience = await Audience.open(subscribers, system.address(node), (client) => system.subscribe(client, 'c'));
  await untilIdle(system.servers);
  const publisher = await system.publisher(0);
  const payload = payloadOf(size);
  const result = await saturate({
    audience,
    window,
    seconds: MEASURE_MS / 1000,
    warmUpMs,
    servers: system.servers,
    publish: (n) => publisher.publish('c', payload.number(n)),
    flush: publisher.flush,
  });
  await checkCounts(publisher, audience.delivered);
  publisher.close();
  audience.close();
  await untilIdle(system.servers);
  return result;
}

/** Publishes to random channels with one subscriber each, spread over `nodes` nodes. */
export async function measureChannels(system, { channels, nodes }) {
  const { clients } = await openConnections(system, channels, nodes);
  const result = await publishToRandomChannels(system, clients);
  for (const client of clients) client.close();
  return result;
}

/**
 * Measures delivery latency from the first node to 100 clients on `node`, at 200 messages per second. The `warmUp`
 * messages are sent at 1,000 per second, because JIT compilation would take over ten seconds at the measured rate.
 */
export async function measureLatency(system, { node, warmUp, messages }) {
  const subscribers = 100;
  const times = [];
  const sentAt = [];
  let warm = 0;
  const clients = await Promise.all(
    Array.from({ length: subscribers }, async () => {
      const client = await openClient(system.address(node));
      await system.subscribe(client, 'c');
      client.listen((_client, buffer, start) => {
        const number = numberAt(buffer, start);
        const time = performance.now() - sentAt[number];
        if (number < warmUp) warm++;
        else times.push(time);
      });
      return client;
    }),
  );
  await untilIdle(system.servers);
  const publisher = await system.publisher(0);
  const payload = payloadOf(SIZE);
  const send = async (from, to, everyMs) => {
    const began = performance.now();
    for (let n = from; n < to; n++) {
      const due = began + (n - from) * everyMs;
      const waitMs = due - performance.now();
      if (waitMs > 0) await sleep(waitMs);
      sentAt[n] = performance.now();
      publisher.publish('c', payload.number(n));
      publisher.flush();
    }
  };
  await send(0, warmUp, 1);
  await until(() => warm >= warmUp * subscribers, 5000);
  await send(warmUp, warmUp + messages, 5);
  const expected = messages * subscribers;
  await until(() => times.length >= expected, 5000);
  if (times.length !== expected) throw new Error(`expected ${expected} deliveries, received ${times.length}`);
  publisher.close();
  for (const client of clients) client.close();
  return { 'p50 ms': percentile(times, 0.5), 'p99 ms': percentile(times, 0.99), 'p99.9 ms': percentile(times, 0.999) };
}
