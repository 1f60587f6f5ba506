/** How long publishes and new subscribes wait beside a frozen node, in several kinds of cluster. */
import { RawClient } from '../clients/websocket.mjs';
import { awaitPublishes, CHANNELS, publishingTo, publishWhile, untilAvailable } from '../lib/durable-load.mjs';
import { sleep } from '../lib/fanout.mjs';
import { higher, lower, quick } from '../lib/measure.mjs';
import { freezeFor } from '../lib/process.mjs';
import { using } from '../lib/workloads.mjs';
import { LUMESH } from '../systems/index.mjs';
import { equalChannels, scaled, startStored } from '../systems/stored.mjs';

const WARM_UP_MS = quick ? 500 : 12_000;
const SATURATION_MS = quick ? 1000 : 30_000;
const FREEZE_MS = 3000;
const IN_FLIGHT = 256;
const HEALTHY = 2;

const CLUSTERS = {
  'three nodes': () => startStored(),
  '200,000 channels': async () => {
    const system = await startStored();
    await system.fill(equalChannels(scaled(200_000), 1));
    await system.startAll();
    await system.settled();
    return system;
  },
  'five nodes': () => startStored({ nodes: 5 }),
  'wan profile': () => startStored({ settings: { 'cluster.profile': 'wan' } }),
};

async function timeSubscribe(system, client) {
  const began = performance.now();
  await system.subscribe(client, 'orders.new');
  return performance.now() - began;
}

async function freeze(system) {
  await awaitPublishes(system);
  await publishingTo(system, HEALTHY, CHANNELS, () => sleep(WARM_UP_MS));
  const client = await RawClient.open(system.address(HEALTHY));
  let subscribe;
  const publishes = await publishingTo(system, HEALTHY, CHANNELS, async () => {
    [, subscribe] = await Promise.all([freezeFor(system.servers[0], FREEZE_MS), timeSubscribe(system, client)]);
    await sleep(FREEZE_MS);
  });
  client.close();
  return { ...publishes, subscribe };
}

async function saturate(system) {
  const writer = await system.writer();
  await untilAvailable(writer);
  const endsAt = performance.now() + SATURATION_MS;
  const times = await publishWhile(writer, IN_FLIGHT, () => performance.now() < endsAt).finally(() => writer.close());
  const counts = await Promise.all(system.servers.map((_, node) => system.metric(node, 'storage_exclusions_total')));
  return { rate: (1000 * times.length) / SATURATION_MS, exclusions: Math.max(...counts) };
}

async function run() {
  const result = { failed: 0 };
  for (const [name, start] of Object.entries(CLUSTERS)) {
    const { slowest, subscribe, failed } = await using(start, freeze);
    result[name] = slowest;
    result[`subscribe, ${name}`] = subscribe;
    result.failed += failed;
  }
  return { ...result, ...(await using(() => startStored(), saturate)) };
}

export const frozenNode = {
  title: 'A frozen node',
  description:
    'The first node is frozen for 3 seconds, while the third receives 100 publishes per second to 1,000 durable channels. A client subscribes there at the moment of the freeze. A last cluster has no fault, and is saturated for 30 seconds with 256 publishes in flight.',
  systems: [LUMESH],
  metrics: {
    ...Object.fromEntries(
      Object.keys(CLUSTERS).flatMap((name) => [
        [name, lower(`Slowest publish in ms, ${name}`)],
        [`subscribe, ${name}`, lower(`Subscribe in ms, ${name}`)],
      ]),
    ),
    failed: lower('Failed publishes', { aim: { limit: 0 } }),
    rate: higher('Saturated: publishes per second'),
    exclusions: lower('Saturated: exclusions of healthy nodes', { aim: { limit: 0 } }),
  },
  rounds: 1,
  run,
};
