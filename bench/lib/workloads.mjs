/** Workloads that run against any system. Each one starts the system, measures it and stops it. */
import { numberAt, payloadOf } from '../clients/payload.mjs';
import { openClient } from '../clients/websocket.mjs';
import { openConnections, percentile, publishToRandomChannels, subscribeInBulk } from './connections.mjs';
import { Audience, checkCounts, saturate, sleep, until } from './fanout.mjs';
import { quick } from './measure.mjs';
import { pin } from './process.mjs';

const SIZE = 64;
const SECONDS = quick ? 0.5 : 4;
const LIMIT_MS = 120_000;

/** Starts a system, calls `run` with a timeout, and always stops the system. */
export async function using(start, run) {
  const system = await start();
  let timer;
  const late = new Promise((_resolve, reject) => {
    timer = setTimeout(
      () => reject(new Error(`${system.name}: the workload timed out after ${LIMIT_MS / 1000} s`)),
      LIMIT_MS,
    );
  });
  try {
    return await Promise.race([run(system), late]);
  } finally {
    clearTimeout(timer);
    await system.stop();
  }
}

/** Publishes on the first node to `subscribers` clients on `node`, with `window` messages of `size` bytes in flight. */
export function fanOut(start, { subscribers = quick ? 20 : 500, window = 512, node = 0, size = SIZE, warmUpMs } = {}) {
  return using(start, async (system) => {
    const audience = await Audience.open(subscribers, system.address(node), (client) => system.subscribe(client, 'c'));
    await system.settle?.();
    const publisher = await system.publisher(0);
    const payload = payloadOf(size);
    const result = await saturate({
      audience,
      window,
      seconds: SECONDS,
      warmUpMs,
      servers: system.servers,
      publish: (n) => publisher.publish('c', payload.number(n)),
      flush: publisher.flush,
    });
    await checkCounts(publisher, audience.delivered);
    publisher.close();
    audience.close();
    return result;
  });
}

/**
 * Publishes to random channels with one subscriber each. With `before`, the same number of clients connect and
 * disconnect first.
 */
export function manyChannels(start, { channels = quick ? 1000 : 5000, nodes = 2, before = false, ...load } = {}) {
  return using(start, async (system) => {
    const first = before ? await connectAndClose(system, channels, nodes) : {};
    const { clients, arrival } = await openConnections(system, channels, nodes);
    await system.settle?.();
    const result = await publishToRandomChannels(system, clients, load);
    for (const client of clients) client.close();
    return { ...arrival, ...first, ...result };
  });
}

/** Time for the servers to finish processing the disconnects. */
const DISCONNECT_MS = 3000;

async function connectAndClose(system, count, nodes) {
  const { clients, arrival } = await openConnections(system, count, nodes);
  for (const client of clients) client.close();
  await sleep(DISCONNECT_MS);
  return { 'us CPU/first connection': arrival['us CPU/connection'] };
}

/** Subscribes each connection to `each` separate channels, then publishes to random channels. */
export function manySubscriptions(start, { connections = 100, each = quick ? 20 : 1000, nodes = 2 } = {}) {
  return using(start, async (system) => {
    const { clients, figures } = await subscribeInBulk(system, { count: connections, each, nodes });
    const result = await publishToRandomChannels(system, clients, { channels: connections * each });
    for (const client of clients) client.close();
    return { ...figures, ...result };
  });
}

/**
 * Warm-up messages, sent at 1,000 per second. At the measured rate, JIT compilation would continue for over ten
 * seconds.
 */
const WARM_UP_MESSAGES = quick ? 1000 : 5000;

/** Measures latency with the subscribers' node on one core and all other processes on another. */
export async function latencyPinned(start) {
  try {
    return await latency(async () => {
      const system = await start();
      for (const server of system.servers.slice(0, -1)) pin(1, server.pid);
      pin(0, system.servers.at(-1).pid);
      pin(1);
      return system;
    });
  } finally {
    pin(null);
  }
}

/** Measures delivery latency from the first node to `subscribers` clients on `node`, at `rate` messages per second. */
export function latency(start, { subscribers = 100, rate = 200, node = 1 } = {}) {
  return using(start, async (system) => {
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
          if (number < WARM_UP_MESSAGES) warm++;
          else times.push(time);
        });
        return client;
      }),
    );
    await system.settle?.();
    const publisher = await system.publisher(0);
    const payload = payloadOf(SIZE);
    const send = async (from, to, everyMs) => {
      const began = performance.now();
      for (let n = from; n < to; n++) {
        const due = began + (n - from) * everyMs;
        if (due > performance.now()) await sleep(due - performance.now());
        sentAt[n] = performance.now();
        publisher.publish('c', payload.number(n));
        publisher.flush();
      }
    };
    await send(0, WARM_UP_MESSAGES, 1);
    await until(() => warm >= WARM_UP_MESSAGES * subscribers, 5000);
    const messages = rate * SECONDS * 2;
    await send(WARM_UP_MESSAGES, WARM_UP_MESSAGES + messages, 1000 / rate);
    await until(() => times.length >= messages * subscribers, 5000);
    if (times.length !== messages * subscribers) throw new Error(`${messages * subscribers - times.length} missing`);
    publisher.close();
    for (const client of clients) client.close();
    return { 'p50 ms': percentile(times, 0.5), 'p99 ms': percentile(times, 0.99) };
  });
}

/** Connections opened before measuring, to exclude one-time costs such as compiled code and heap growth. */
const WARM_UP_CONNECTIONS = quick ? 500 : 5000;

/** Measures the memory per idle connection with one subscription. */
export function idleMemory(start, { connections = quick ? 1000 : 10_000 } = {}) {
  return using(start, async (system) => {
    const clients = [];
    const open = async (count) => {
      for (let i = 0; i < count; i += 100) {
        const batch = Array.from({ length: 100 }, async () => {
          const client = await openClient(system.address(0));
          await system.subscribe(client, `e${clients.push(client)}`);
        });
        await Promise.all(batch);
      }
      await sleep(2000);
    };
    await open(WARM_UP_CONNECTIONS);
    const before = memory(system.servers);
    await open(connections);
    const after = memory(system.servers);
    for (const client of clients) client.close();
    return { 'KB/connection': (after - before) / connections / 1024 };
  });
}

function memory(servers) {
  return servers.reduce((sum, server) => sum + server.rss(), 0);
}
