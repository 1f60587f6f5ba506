/** Maps: the cost of a write and of a subscribe. Both systems have the same clients. */
import { Agent, request } from 'node:http';
import { json } from 'node:stream/consumers';
import { MapSubscriber } from '../clients/centrifuge-map.mjs';
import { CPU_AIM_ROUNDS, lower, MEASURE_MS, quick, WARM_UP_MS } from '../lib/measure.mjs';
import { cpuOf, untilIdle } from '../lib/process.mjs';
import { waitFor } from '../lib/wait.mjs';
import { using } from '../lib/workloads.mjs';
import { startCentrifugo } from '../systems/centrifugo.mjs';
import { CENTRIFUGO, LUMESH } from '../systems/index.mjs';
import { startLumesh } from '../systems/lumesh.mjs';

const NODES = 3;
const CHANNEL = 'board';
const KEYS = quick ? 100 : 1000;
const SUBSCRIBERS = quick ? 10 : 100;
const WRITERS = 64;
const SUBSCRIBES_PER_WRITE = 20;
const CHANGES_KEPT = 1000;
const TEXT = 'x'.repeat(80);

const times = (count, make) => Promise.all(Array.from({ length: count }, (_, i) => make(i)));

/** Returns a function that sets the next key, on each node in turn. */
function writerOf(system, agent) {
  let n = 0;
  return async () => {
    const body = JSON.stringify({ channel: CHANNEL, key: `key-${n % KEYS}`, data: { n, text: TEXT } });
    const target = {
      host: '127.0.0.1',
      port: system.apis[n++ % NODES],
      path: '/api/map_publish',
      method: 'POST',
      agent,
    };
    const { error } = await json(
      await new Promise((resolve, reject) => request(target, resolve).once('error', reject).end(body)),
    );
    if (error) throw new Error(`map_publish failed: ${error.message}`);
  };
}

/** Repeats `step`, which resolves with its number of operations, and returns the servers' CPU time per operation. */
async function cpuPer({ servers }, step, warmUpMs = WARM_UP_MS) {
  const repeat = async (ms) => {
    let count = 0;
    for (const end = performance.now() + ms; performance.now() < end;) count += await step();
    await untilIdle(servers);
    return count;
  };
  await repeat(warmUpMs);
  const before = cpuOf(servers);
  const count = await repeat(MEASURE_MS);
  return (cpuOf(servers) - before) / count;
}

async function measure(system) {
  const agent = new Agent({ keepAlive: true });
  const write = writerOf(system, agent);
  const subscribers = await times(SUBSCRIBERS, (i) => MapSubscriber.open(system.address(i).port));
  const writeAllKeys = async (audience) => {
    for (const subscriber of audience) subscriber.received = 0;
    let left = KEYS;
    await times(WRITERS, async () => {
      while (left-- > 0) await write();
    });
    await waitFor('all changes', () => audience.every(({ received }) => received === KEYS), 1);
    return KEYS;
  };
  const subscribe = async (subscriber) => {
    await subscriber.unsubscribe(CHANNEL);
    subscriber.received = 0;
    await subscriber.subscribe(CHANNEL, KEYS);
    if (subscriber.received < KEYS) throw new Error(`a subscriber received ${subscriber.received} of ${KEYS} keys`);
  };
  let next = 0;
  /** The write is included in the cost. Without it, a server could repeat one reply. */
  const subscribeInTurn = async () => {
    await write();
    for (let i = 0; i < SUBSCRIBES_PER_WRITE; i++) await subscribe(subscribers[next++ % SUBSCRIBERS]);
    return SUBSCRIBES_PER_WRITE;
  };
  const subscribeAll = async () => {
    await write();
    return (await Promise.all(subscribers.map(subscribe))).length;
  };
  try {
    await writeAllKeys([]);
    await subscribeAll();
    await untilIdle(system.servers);
    return {
      write: await cpuPer(system, () => writeAllKeys(subscribers), 2 * WARM_UP_MS),
      single: await cpuPer(system, subscribeInTurn),
      together: await cpuPer(system, subscribeAll),
    };
  } finally {
    for (const subscriber of subscribers) subscriber.close();
    agent.destroy();
  }
}

const history = JSON.stringify([{ channels: [CHANNEL], size: CHANGES_KEPT, map: {} }]);
const namespace = { subscription_type: 'map', map: { mode: 'persistent', stream_size: CHANGES_KEPT } };
const aim = { limit: 1, of: CENTRIFUGO.name };

export const maps = {
  title: 'Maps',
  description:
    'A map in memory on three nodes has 1,000 keys of 100 bytes and 100 subscribers on the Centrifuge protocol. 64 writers call `map_publish` over HTTP. Each subscribe fetches the whole map, and one key changes after every 20 single subscribes or 100 simultaneous ones.',
  caveat:
    'Centrifugo keeps the map in one Redis server, whose CPU time is included, and clients ask for pages of 1,000 keys. lumesh keeps it on several replicas, and each node reuses the unchanged entries of its last read.',
  systems: [
    { ...LUMESH, start: () => startLumesh(NODES, { history }, { protocol: 'centrifuge' }) },
    { ...CENTRIFUGO, start: () => startCentrifugo(NODES, namespace) },
  ],
  metrics: {
    write: lower('Server CPU µs per write', { aim }),
    single: lower('Server CPU µs per subscribe, one at a time', { aim }),
    together: lower('Server CPU µs per subscribe, 100 at once', { aim }),
  },
  rounds: CPU_AIM_ROUNDS,
  run: (start) => using(start, measure),
};
