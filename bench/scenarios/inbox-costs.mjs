/** The CPU time of a message, a reconnect and a read in the offline inbox guide, at a moderate rate. */
import { closeDevices, createDevices, INBOX_CLUSTER } from '../clients/inbox-device.mjs';
import { sleep } from '../lib/fanout.mjs';
import { lower, median } from '../lib/measure.mjs';
import { cpuOf } from '../lib/process.mjs';
import { LUMESH } from '../systems/index.mjs';
import { earlierRelease } from '../systems/release.mjs';
import { scaled, startStored } from '../systems/stored.mjs';

const DEVICES = scaled(2000);
const TURN_DEVICES = 200;
const INTERVAL_MS = 5;
/** A slow machine gets a lower rate, because an overloaded node batches its work. */
const CONCURRENCY = 8;
/** A turn includes the work that a node defers for up to this long. */
const TAIL_MS = 300;

const start = () => startStored(INBOX_CLUSTER);
const PREVIOUS = earlierRelease('0.6.0', { start });

/** Lets every device perform the operation once. Returns each system's CPU time per operation. */
async function costsOf(systems, operation) {
  const costs = systems.map(() => 0);
  for (let first = 0; first < DEVICES; first += TURN_DEVICES)
    for (const [i, { servers, devices }] of systems.entries()) {
      const before = cpuOf(servers);
      const turn = devices.slice(first, first + TURN_DEVICES);
      const work = async (_, lane) => {
        await sleep(lane * INTERVAL_MS);
        while (turn.length > 0) await Promise.all([turn.shift()[operation](), sleep(CONCURRENCY * INTERVAL_MS)]);
      };
      await Promise.all(Array.from({ length: CONCURRENCY }, work));
      await sleep(TAIL_MS);
      costs[i] += (cpuOf(servers) - before) / DEVICES;
    }
  return costs;
}

async function measure(systems) {
  const reconnect = await costsOf(systems, 'reconnect');
  const message = await costsOf(systems, 'message');
  const read = await costsOf(systems, 'read');
  return systems.map(({ devices }, i) => {
    const delivery = median(devices.map(({ deliveryMs }) => deliveryMs));
    return { message: message[i], reconnect: reconnect[i], read: read[i], delivery };
  });
}

async function runRounds(starts, rounds) {
  const systems = [];
  try {
    for (const startSystem of starts) {
      const system = await startSystem();
      systems.push({ ...system, devices: await createDevices(system, DEVICES) });
    }
    const results = [];
    while (results.length <= rounds) results.push(await measure(systems));
    return results.slice(1);
  } finally {
    closeDevices(systems.flatMap(({ devices }) => devices));
    await Promise.all(systems.map((system) => system.stop()));
  }
}

const cpuPer = (operation) => lower(`CPU µs per ${operation}`, { aim: { limit: 0.85, of: PREVIOUS.name } });

export const inboxCosts = {
  title: 'A message, a reconnect and a read of an inbox',
  description:
    'On three nodes, each of 2,000 devices has a token, a durable inbox and a shared consumer. A message is published over HTTP with an idempotency key, delivered and acknowledged. Each operation runs up to 200 times per second on each release in turn, after one round to warm up.',
  systems: [{ ...LUMESH, start }, PREVIOUS],
  metrics: {
    message: cpuPer('message'),
    reconnect: cpuPer('reconnect'),
    read: cpuPer('read'),
    delivery: lower('Delivery p50, ms'),
  },
  runRounds,
};
