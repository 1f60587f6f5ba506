/** Failures, overload and CPU time in a cluster that is full of users. lib/device-workload.mjs has the workload. */
import { setTimeout as sleep } from 'node:timers/promises';
import { atRate, DEVICES, DeviceWorkload, RATE, repeat } from '../lib/device-workload.mjs';
import { higher, lower, quick } from '../lib/measure.mjs';
import { killAll, workersOf } from '../lib/process.mjs';
import { NODES, startCentrifugoCluster, startLumeshCluster } from '../systems/device-clusters.mjs';
import { CENTRIFUGO } from '../systems/index.mjs';

const PHASE_MS = quick ? 2000 : 10_000;
/** The code of a publish must be optimized before a node stops, as it is in a running cluster. */
const WARM_UP_MS = 2 * PHASE_MS;
const SOAK_SECONDS = Number(process.env.BENCH_SOAK_SECONDS ?? (quick ? 1 : 1800));
const SOAK_PAUSE_SECONDS = quick ? 2 : 60;
const BATCH_SIZE = 100;
const IDLE_INBOXES = 10 * DEVICES;
const NORMAL_LATENCY_MS = 250;
const SYSTEMS = [
  { name: 'lumesh', start: startLumeshCluster },
  { ...CENTRIFUGO, start: startCentrifugoCluster },
];

async function kill(workload, warmUpMs = WARM_UP_MS) {
  const seconds = await workload.withTraffic(() => sleep(warmUpMs).then(() => workload.stopNode(0, 'SIGKILL')));
  return { seconds, ...(await workload.failures()) };
}

async function killWithoutHistory(workload) {
  // This warm-up has as many publishes as the usual one, but takes less time.
  await repeat((RATE * WARM_UP_MS) / 1000, 8, () => workload.publish());
  const { undelivered: _, ...result } = await kill(workload, PHASE_MS / 5);
  return result;
}

async function restart(workload) {
  let seconds = 0;
  await workload.withTraffic(async () => {
    await sleep(WARM_UP_MS);
    for (const node of NODES) {
      seconds = Math.max(seconds, await workload.stopNode(node, 'SIGTERM'));
      if (workload.fleet.out > 0) return;
      await workload.startNode(node);
    }
  });
  return { offline: workload.fleet.offlineMs / 1000 / DEVICES, seconds, ...(await workload.failures()) };
}

async function createIdleInboxes(cluster) {
  for (let first = 0; first < IDLE_INBOXES; first += BATCH_SIZE) {
    const publishes = Array.from({ length: BATCH_SIZE }, (_, i) => ({ channel: `user:idle-${first + i}`, data: 0 }));
    const { results } = await cluster.client.call('batch', { publishes });
    const failed = results.find(({ error }) => error);
    if (failed) throw new Error(`cannot create an idle inbox: ${failed.error.message}`);
  }
}

async function restartMachines(workload) {
  const { cluster } = workload;
  await createIdleInboxes(cluster);
  let [compared, ready] = [0, 0];
  await workload.withTraffic(async () => {
    for (const node of NODES) {
      await workload.stopNode(node, 'SIGTERM');
      const began = performance.now();
      await workload.startNode(node);
      ready = Math.max(ready, (performance.now() - began) / 1000);
      const count = (await cluster.settled()).reduce((sum, { comparedChannels }) => sum + comparedChannels, 0);
      console.log(
        `  ${Math.round(process.uptime())} s: machine ${node + 1} is back, and ${count} channels were compared`,
      );
      compared = Math.max(compared, count);
    }
  });
  const failures = await workload.failures();
  // The workers of a killed supervisor would continue to run while they drain.
  const workers = cluster.servers.flatMap(workersOf);
  await killAll(cluster.servers);
  for (const pid of workers) process.kill(pid, 'SIGKILL');
  return { compared, ready, ...failures };
}

/** Resolves with the confirmed messages per second while each node has two batches in flight. */
async function measureCapacity(workload, ms) {
  const began = performance.now();
  const write = async (node) => {
    let confirmed = 0;
    while (performance.now() - began < ms) confirmed += await workload.batch(node, BATCH_SIZE);
    return confirmed;
  };
  const counts = await Promise.all([...NODES, ...NODES].map(write));
  return (counts.reduce((sum, count) => sum + count) * 1000) / (performance.now() - began);
}

/** Offers `rate` messages per second. Confirmations count only after the queues have had time to fill. */
async function flood(workload, rate) {
  let confirmed = 0;
  const stop = atRate(rate / BATCH_SIZE, async (i) => {
    const count = await workload.batch(i % NODES.length, BATCH_SIZE);
    confirmed += count;
  });
  await sleep(PHASE_MS / 2);
  confirmed = 0;
  await sleep(PHASE_MS);
  const useful = (confirmed * 1000) / PHASE_MS;
  const [seconds] = await Promise.all([untilNormalLatency(workload), stop()]);
  return { useful, seconds };
}

/** Resolves with the seconds until every node confirms a small batch in the normal time, or with 60. */
async function untilNormalLatency(workload) {
  for (const began = performance.now(); performance.now() - began < 60_000; await sleep(100)) {
    const sentAt = performance.now();
    const counts = await Promise.all(NODES.map((node) => workload.batch(node, 3)));
    if (counts.every((count) => count === 3) && performance.now() - sentAt < NORMAL_LATENCY_MS)
      return (sentAt - began) / 1000;
  }
  return 60;
}

async function overload(workload) {
  await measureCapacity(workload, PHASE_MS);
  const capacity = await measureCapacity(workload, PHASE_MS / 2);
  const result = { capacity };
  for (const factor of [2, 5]) {
    const { useful, seconds } = await flood(workload, factor * capacity);
    Object.assign(result, { [`useful ${factor}`]: useful / capacity, [`normal ${factor}`]: seconds });
  }
  if (workload.cluster.deaths) result.deaths = await workload.cluster.deaths();
  return { ...result, undelivered: (await workload.failures()).undelivered };
}

/** Resolves with the smallest heap size during a pause, in MB, which is close to the size after a garbage collection. */
async function lowestHeap(api) {
  let lowest = Number.POSITIVE_INFINITY;
  for (let second = 0; second < SOAK_PAUSE_SECONDS; second++) {
    const text = await (await fetch(`http://127.0.0.1:${api}/metrics`)).text();
    lowest = Math.min(lowest, Number(/^nodejs_heap_size_used_bytes\S* (\d+)$/m.exec(text)[1]) / 1e6);
    await sleep(1000);
  }
  return lowest;
}

/** The first node is never killed, so that a leak accumulates in it. */
async function soak(workload) {
  const { cluster, fleet } = workload;
  const heaps = [];
  let seconds = 0;
  await workload.withTraffic(async () => {
    for (const end = performance.now() + SOAK_SECONDS * 1000; performance.now() < end;) {
      const node = 1 + (heaps.length % 2);
      seconds = Math.max(seconds, await workload.stopNode(node, 'SIGKILL'));
      await workload.startNode(node);
      for (const { pid } of cluster.servers) process.kill(pid, 'SIGHUP');
      // Without this, all devices would end up on the first node.
      await fleet.connect(DEVICES);
      heaps.push(await lowestHeap(cluster.apis[0]));
      console.log(`  heap after kill ${heaps.length}: ${heaps.at(-1).toFixed(0)} MB`);
    }
  });
  const third = Math.ceil(heaps.length / 3);
  const growth = Math.min(...heaps.slice(-third)) / Math.min(...heaps.slice(-2 * third).slice(0, third));
  const failures = await workload.failures();
  return { growth, seconds, ...failures, timeouts: failures.timeouts / heaps.length };
}

const aim = (limit, of) => ({ aim: { limit, of } });
const RECOVERY = {
  seconds: lower('Seconds until all devices are back', {
    ...aim(30),
  }),
  out: lower('Devices that did not return within 120 seconds', aim(0)),
  timeouts: lower('Timeouts per device', aim(0.5)),
  failed: lower('Failed backend calls', aim(0)),
  undelivered: lower('Confirmed messages that were not delivered', aim(0)),
};
const LIVE_RECOVERY = {
  seconds: RECOVERY.seconds,
  out: RECOVERY.out,
  timeouts: RECOVERY.timeouts,
  failed: RECOVERY.failed,
};
const RESTART = {
  offline: lower('Mean seconds that a device is offline'),
  ...RECOVERY,
  seconds: lower('Seconds until all devices have left a node and are back'),
};
const MACHINES = {
  compared: lower('Most channels compared after a restart', aim(DEVICES)),
  ready: lower('Longest time until a machine is ready, seconds'),
  out: RECOVERY.out,
  failed: RECOVERY.failed,
  undelivered: RECOVERY.undelivered,
};
const OVERLOAD = {
  capacity: higher('Capacity, in messages/s'),
  'useful 2': higher('Share of the capacity that is confirmed at twice the load', aim(0.7)),
  'useful 5': higher('Share of the capacity that is confirmed at five times the load', aim(0.7)),
  'normal 2': lower('Seconds until latency is below 250 ms, after twice the load', aim(5)),
  'normal 5': lower('Seconds until latency is below 250 ms, after five times the load', aim(5)),
  deaths: lower('Nodes declared dead', aim(0)),
  undelivered: RECOVERY.undelivered,
};
const SOAK = { growth: lower('Heap in the last third, relative to the second', aim(1.1)), ...RECOVERY };

/** Only lumesh runs a scenario with a `variant`. */
const scenario = (title, measure, metrics, variant) => ({
  title,
  description:
    'Three nodes serve 20,000 devices. Each has a JWT, a durable inbox and a shared consumer, and uses the timeout and backoff of centrifuge-js. Of these devices, 10% join a presence room. A backend sends 200 publishes per second over HTTP with idempotency keys.',
  caveat:
    'Centrifugo keeps the inboxes in the memory of one Redis server, which never fails here, and its devices send no acknowledgements.',
  systems: variant ? SYSTEMS.slice(0, 1) : SYSTEMS,
  rounds: 1,
  metrics,
  run: (start) => DeviceWorkload.run(start, variant, measure),
});
const killWith = (what, variant) => scenario(`A killed node with ${what}`, kill, RECOVERY, variant);

export const DEVICE_SCENARIOS = {
  'devices-kill': { ...killWith('20,000 devices'), rounds: 3 },
  'devices-kill-live': {
    title: 'A killed node without history',
    description:
      'The workload is that of [a killed node with 20,000 devices](#a-killed-node-with-20000-devices), but the channels have no history or consumers, and the backend has a password. The node is killed after a warm-up of 4,000 publishes and 2 seconds of steady traffic. In both systems, a device misses the messages that are published while it reconnects.',
    caveat: 'Centrifugo depends on one Redis server, which never fails here.',
    systems: SYSTEMS,
    metrics: LIVE_RECOVERY,
    run: (start) => DeviceWorkload.run(start, { isLiveOnly: true, hasPassword: true }, killWithoutHistory),
  },
  'devices-restart': {
    ...scenario('A rolling restart with 20,000 devices', restart, RESTART),
    description:
      'The workload is that of [a killed node](#a-killed-node-with-20000-devices). Each node in turn is stopped with SIGTERM, and started again when its devices are ready on the others. A device is offline from the loss of its connection until all its subscriptions are confirmed, which includes a backoff of at least 0.5 seconds. The mean covers the whole restart, in which a device reconnects 1.6 times on average.',
    caveat:
      'lumesh closes the connections of a node gradually, and Centrifugo closes them all at once. Redis is not restarted.',
    rounds: 3,
  },
  'devices-workers': {
    ...scenario('A rolling restart of machines with workers', restartMachines, MACHINES, { workers: 2 }),
    description:
      'The workload of `devices-restart` runs on three machines with `--workers 2`, which also store ten idle inboxes for each device. Each machine in turn is stopped with SIGTERM, and returns with a new zone name, as after a reboot.',
  },
  'devices-overload': scenario('Overload with 20,000 devices', overload, OVERLOAD),
  'devices-soak': scenario('30 minutes of kills and reloads with 20,000 devices', soak, SOAK, { hasForwarding: true }),
  'devices-mixed': killWith('three protocols, maps, revocations and forwarding', {
    protocols: ['centrifuge', 'sse', 'pusher'],
    hasMaps: true,
    hasRevocations: true,
    hasForwarding: true,
  }),
};
