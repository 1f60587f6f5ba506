/** The highest rate of inbox messages that clusters of several sizes sustain within a latency limit. */
import { closeDevices, createDevices, INBOX_CLUSTER } from '../clients/inbox-device.mjs';
import { atRate } from '../lib/device-workload.mjs';
import { sleep } from '../lib/fanout.mjs';
import { higher, lower, percentile, quick } from '../lib/measure.mjs';
import { cpuOf } from '../lib/process.mjs';
import { LUMESH } from '../systems/index.mjs';
import { startStored } from '../systems/stored.mjs';

const DEVICES = quick ? 50 : 3000;
const MAX_P99_MS = 250;
const STEP_MS = quick ? 500 : 5000;
const WARM_UP_ROUNDS = 8;
const IN_FLIGHT = 100;
const RATE_FACTOR = 1.2;

/** Lets every device perform the operation once. Resolves with the operations per second. */
async function onEach(devices, operation) {
  const [waiting, began] = [[...devices], performance.now()];
  const work = async () => {
    while (waiting.length > 0) await waiting.pop()[operation]();
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, work));
  return (devices.length * 1000) / (performance.now() - began);
}

/** Offers a fixed rate. Resolves with the CPU ms per message, or with null if the cluster misses the latency limit. */
async function tryRate(servers, devices, rate) {
  const [idle, latencies, cpu, began] = [[...devices], [], cpuOf(servers), performance.now()];
  const stop = atRate(rate, async (i) => {
    const device = idle.shift();
    if (device === undefined) return latencies.push(Number.POSITIVE_INFINITY);
    await device.message();
    // The latency starts at the scheduled time, so that a late publisher cannot hide an overload.
    latencies.push(device.publishedAt + device.deliveryMs - began - (i * 1000) / rate);
    idle.push(device);
  });
  await sleep(STEP_MS).then(stop);
  const p99 = percentile(latencies, 0.99);
  console.log(`  ${servers.length} nodes, ${Math.round(rate)} messages per second: p99 ${Math.round(p99)} ms`);
  return p99 <= MAX_P99_MS ? (cpuOf(servers) - cpu) / latencies.length / 1000 : null;
}

async function capacityOf({ servers }, devices) {
  for (let round = 0; round < 2; round++) await onEach(devices, 'move');
  const logins = await onEach(devices, 'move');
  let rate;
  for (let round = 0; round < WARM_UP_ROUNDS; round++) rate = await onEach(devices, 'message');
  // The search goes up from the rate of the warm-up until a step fails, or down until one passes.
  let [best, hasFailed] = [null, false];
  while (best === null || !hasFailed) {
    if (rate < 10) throw new Error(`no rate has a p99 below ${MAX_P99_MS} ms; use an idle machine`);
    const cpu = await tryRate(servers, devices, rate);
    if (cpu === null) hasFailed = true;
    else best = { rate, cpu, logins };
    rate *= cpu === null ? 1 / RATE_FACTOR : RATE_FACTOR;
  }
  return best;
}

async function run(sizes) {
  const results = {};
  for (const nodes of sizes) {
    const system = await startStored({ ...INBOX_CLUSTER, nodes });
    const devices = await createDevices(system, DEVICES);
    try {
      for (const [key, value] of Object.entries(await capacityOf(system, devices))) results[`${key} ${nodes}`] = value;
    } finally {
      closeDevices(devices);
      await system.stop();
    }
  }
  return results;
}

const metricsOf = (nodes) => [
  [`rate ${nodes}`, higher(`${nodes} nodes: messages per second`)],
  [`cpu ${nodes}`, lower(`${nodes} nodes: CPU ms per message at that rate`)],
  [`logins ${nodes}`, higher(`${nodes} nodes: logins per second`)],
];

const scenario = (title, sizes) => ({
  title,
  description:
    'Each of 3,000 devices has a token, a durable inbox and a shared consumer. A message is published over HTTP with an idempotency key, stored on three disks, delivered and acknowledged. The rate changes by 20% every 5 seconds, and the result is the highest one with a delivery p99 of at most 250 ms. A login verifies the token and subscribes to the inbox. Logins run 100 at a time, without other traffic.',
  systems: [LUMESH],
  metrics: Object.fromEntries(sizes.flatMap(metricsOf)),
  rounds: 1,
  run: () => run(sizes),
});

export const CAPACITY = {
  capacity: scenario('Capacity of three nodes', [3]),
  'capacity-sizes': scenario('Capacity of 3, 6 and 12 nodes', quick ? [3] : [3, 6, 12]),
};
