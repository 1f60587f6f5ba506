/** Workloads with many connections that each have their own channels. Every delivery is verified. */
import { numberAt, payloadOf } from '../clients/payload.mjs';
import { openClient } from '../clients/websocket.mjs';
import { checkCounts, sleep, until } from './fanout.mjs';
import { MEASURE_MS, percentile, WARM_UP_MS } from './measure.mjs';
import { cpuOf, untilIdle } from './process.mjs';

/** Concurrent connection attempts, limited to avoid overflowing the listen backlog. */
const CONCURRENT_CONNECTS = 400;
const SIZE = 64;

/** All names have the same length, which the NATS client requires. */
const nameOf = (channel) => `c${String(channel).padStart(6, '0')}`;

/** Opens and subscribes `count` connections as fast as possible, spread over `nodes` nodes. */
export async function openConnections(system, count, nodes = 1) {
  const clients = [];
  const times = [];
  let next = 0;
  const opener = async () => {
    while (next < count) {
      const number = next++;
      const began = performance.now();
      const client = await openClient(system.address(number % nodes));
      await system.subscribe(client, nameOf(number));
      times.push(performance.now() - began);
      clients[number] = client;
    }
  };
  const cpu = cpuOf(system.servers);
  const began = performance.now();
  await Promise.all(Array.from({ length: Math.min(CONCURRENT_CONNECTS, count) }, opener));
  const seconds = (performance.now() - began) / 1000;
  await untilIdle(system.servers);
  const cost = (cpuOf(system.servers) - cpu) / count;
  const arrival = {
    'connections/s': count / seconds,
    'us CPU/connection': cost,
    'arrival p99 ms': percentile(times, 0.99),
  };
  return { clients, arrival };
}

/** Opens `count` connections, which then send `each` subscribe messages without waiting for a response. */
export async function subscribeWithoutWaiting(system, { count, each, nodes }) {
  const clients = await Promise.all(
    Array.from({ length: count }, (_, number) => openClient(system.address(number % nodes))),
  );
  const cpu = cpuOf(system.servers);
  const began = performance.now();
  const channelsOf = (number) => Array.from({ length: each }, (_, n) => nameOf(n * count + number));
  await Promise.all(clients.map((client, number) => system.subscribeAll(client, channelsOf(number))));
  const seconds = (performance.now() - began) / 1000;
  await untilIdle(system.servers);
  const subscribes = count * each;
  const cost = (cpuOf(system.servers) - cpu) / subscribes;
  return { clients, figures: { 'subscribes/s': subscribes / seconds, 'us CPU/subscribe': cost } };
}

/** Publishes from the first node to random channels, with `window` messages in flight. */
export async function publishToRandomChannels(system, clients, { channels = clients.length, window = 512 } = {}) {
  const published = new Uint32Array(channels);
  const received = new Uint32Array(channels);
  const sum = { published: 0, delivered: 0, wrong: 0 };
  let scheduled = false;
  let stop = false;
  const publisher = await system.publisher(0);
  const payload = payloadOf(SIZE);
  const fill = () => {
    scheduled = false;
    if (stop) return;
    const before = sum.published;
    while (sum.published - sum.delivered < window) {
      const channel = Math.floor(Math.random() * channels);
      const number = ++published[channel];
      publisher.publish(nameOf(channel), payload.number(number * channels + channel));
      sum.published++;
    }
    if (sum.published > before) publisher.flush();
  };
  for (const [at, client] of clients.entries()) {
    client.listen((_client, buffer, start) => {
      const sequence = numberAt(buffer, start);
      const channel = sequence % channels;
      const number = Math.floor(sequence / channels);
      if (channel % clients.length !== at || number !== ++received[channel]) sum.wrong++;
      sum.delivered++;
      if (scheduled) return;
      scheduled = true;
      setImmediate(fill);
    });
  }
  fill();
  await sleep(WARM_UP_MS);
  const [cpu, before, began] = [cpuOf(system.servers), sum.delivered, performance.now()];
  await sleep(MEASURE_MS);
  const elapsed = (performance.now() - began) / 1000;
  const used = cpuOf(system.servers) - cpu;
  const deliveries = sum.delivered - before;
  stop = true;
  await until(() => sum.delivered >= sum.published, 5000);
  if (sum.delivered !== sum.published || sum.wrong > 0)
    throw new Error(`${sum.published - sum.delivered} missing, ${sum.wrong} out of order`);
  await checkCounts(publisher, sum.delivered);
  publisher.close();
  return {
    'deliveries/s': deliveries / elapsed,
    'us CPU/delivery': used / deliveries,
  };
}
