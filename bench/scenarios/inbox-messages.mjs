/** The cost of one message to a connected device, beside a system that does the same work and one that does less. */
import { openBackend, openJetStreamDevice } from '../clients/jetstream-device.mjs';
import { openCentrifugeDevice } from '../clients/steady-device.mjs';
import { atRate, RATE } from '../lib/device-workload.mjs';
import { sleep, until } from '../lib/fanout.mjs';
import { lower, percentile, quick } from '../lib/measure.mjs';
import { cpuOf, killAll } from '../lib/process.mjs';
import { using } from '../lib/workloads.mjs';
import { startCentrifugoCluster, startLumeshCluster } from '../systems/device-clusters.mjs';
import { startJetStream } from '../systems/durable.mjs';
import { CENTRIFUGO, LUMESH, NATS } from '../systems/index.mjs';

const DEVICES = quick ? 20 : 1000;
const CONCURRENT_LOGINS = 20;
const [WARM_UP_MS, MEASURE_MS] = quick ? [500, 1000] : [15_000, 5000];
const TEXT = 'x'.repeat(100);

const withCentrifugeDevices = (cluster) => ({
  servers: cluster.servers,
  open: (user, events) => openCentrifugeDevice(cluster, user, events),
  publish: (user, data) => cluster.publish({ channel: `user:${user}`, data }),
  stop: () => killAll(cluster.servers),
});

async function startJetStreamInboxes() {
  const nats = await startJetStream(1000, 1);
  const backend = await openBackend(nats.address(0));
  return {
    servers: nats.servers,
    open: (user, events) => openJetStreamDevice(backend, nats.address(user), user, events),
    publish: (user, data) => backend.request(`orders0.${user}`, data),
    stop: () => killAll(nats.servers).then(backend.close),
  };
}

async function measure(system) {
  const sentAt = new Map();
  let [published, finished, latencies] = [0, 0, []];
  const events = {
    finished: () => finished++,
    delivered(user, { id }) {
      latencies.push(performance.now() - sentAt.get(id));
      if (id % DEVICES !== user || !sentAt.delete(id)) throw new Error(`device ${user} did not expect message ${id}`);
    },
  };
  const devices = [];
  while (devices.length < DEVICES) {
    const logins = Array.from({ length: CONCURRENT_LOGINS }, (_, i) => system.open(devices.length + i, events));
    devices.push(...(await Promise.all(logins)));
  }
  const publishFor = async (ms) => {
    latencies = [];
    const cpu = cpuOf(system.servers);
    const stop = atRate(RATE, () => {
      const id = published++;
      sentAt.set(id, performance.now());
      return system.publish(id % DEVICES, { id, text: TEXT });
    });
    await sleep(ms).then(stop);
    await until(() => finished === published, 15_000);
    if (finished !== published) throw new Error(`${published - finished} messages were not delivered and confirmed`);
    return { cpu: (cpuOf(system.servers) - cpu) / latencies.length / 1000, p99: percentile(latencies, 0.99) };
  };
  await publishFor(WARM_UP_MS);
  const result = await publishFor(MEASURE_MS);
  for (const device of devices) device.close();
  return result;
}

/** Centrifugo always keeps its history in memory and has no acknowledgements, so one measurement serves all comparisons. */
async function run(start, name) {
  const result = await using(start, measure);
  if (name === NATS.name) return result;
  const inMemory = (replicas) =>
    name === CENTRIFUGO.name ? result : using(() => start({ isInMemory: true, replicas }), measure);
  const [three, one] = [await inMemory(3), await inMemory(1)];
  return { ...result, memoryCpu: three.cpu, memoryP99: three.p99, oneCopyCpu: one.cpu, oneCopyP99: one.p99 };
}

export const inboxMessages = {
  title: 'A message to a connected inbox',
  description:
    'Three nodes serve 1,000 devices over WebSocket, each with its own inbox. A backend sends 200 messages per second to the first node, one per request and each with an idempotency key. After 15 seconds of warm-up, 5 seconds are measured, including the idle CPU time of the servers. Every message must reach its device exactly once.',
  caveat:
    'lumesh and NATS store each message on three disks, and confirm the acknowledgement that the device sends for it. NATS runs JetStream with `sync_interval: always`, one stream, and a push consumer with three replicas for each user; its backend uses a WebSocket instead of HTTP. **Centrifugo does less work:** it keeps the messages in the memory of one Redis server, and has no acknowledgements. For the rows without disks and acknowledgements, lumesh runs again with its history in memory and without consumers, and the figures of Centrifugo are repeated. lumesh then still sends each message between nodes: to the leader of its channel, to two more replicas, and to the node of the device. The rows with one copy also set `cluster.ring.replicas: 1`, which gives the same guarantee as Centrifugo.',
  systems: [
    { ...LUMESH, start: (variant) => startLumeshCluster({ protocols: [], ...variant }).then(withCentrifugeDevices) },
    { ...NATS, start: startJetStreamInboxes },
    { ...CENTRIFUGO, start: () => startCentrifugoCluster().then(withCentrifugeDevices) },
  ],
  metrics: {
    cpu: lower('CPU ms per message'),
    p99: lower('Delivery p99, ms'),
    memoryCpu: lower('CPU ms per message, without disks and acknowledgements'),
    memoryP99: lower('Delivery p99 in ms, without disks and acknowledgements'),
    oneCopyCpu: lower('CPU ms per message, with one copy in memory'),
    oneCopyP99: lower('Delivery p99 in ms, with one copy in memory'),
  },
  run,
};
