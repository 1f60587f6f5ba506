/** Counts the round trips between nodes that the main operations take. The table in docs/clustering.md comes from here. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Lumesh } from 'lumesh-client';
import { RawClient } from '../clients/websocket.mjs';
import { lower, median } from '../lib/measure.mjs';
import { using } from '../lib/workloads.mjs';
import { LUMESH } from '../systems/index.mjs';
import { startLumeshAtDistance } from '../systems/lumesh.mjs';

/** This is long enough to make the nodes' own work negligible. */
const ROUND_TRIP_MS = 200;
const SAMPLES = 9;
const ENTRIES = { 'full node': 0, gateway: 3 };
const SUBSCRIBER_NODE = 1;
const HISTORY = [{ channels: ['memory.*'] }, { channels: ['durable.*'], durable: true, size: 100, ttlSeconds: 300 }];

const subscribe = ({ system, client }, channel) => system.subscribe(client, channel);
const publish = ({ backend }, channel) => backend.publish(channel, 'x');
const OPERATIONS = {
  Subscribe: { prefix: 'live', act: subscribe },
  'Subscribe with history': { prefix: 'durable', act: subscribe },
  'Publish to an offline user': { prefix: 'live', act: publish },
  'Publish to an online user': { prefix: 'live', act: publish, isOnline: true },
  'Publish with history in memory': { prefix: 'memory', act: publish, isOnline: true },
  'Durable publish': { prefix: 'durable', act: publish, isOnline: true },
  'Read history': { prefix: 'durable', act: ({ backend }, channel) => backend.history(channel) },
};

async function measure(system) {
  const subscriber = await RawClient.open(system.address(SUBSCRIBER_NODE));
  const result = {};
  let channelCount = 0;
  for (const [entry, node] of Object.entries(ENTRIES)) {
    const backend = new Lumesh({ url: `http://127.0.0.1:${system.apis[node]}` });
    const caller = { system, backend, client: await RawClient.open(system.address(node)) };
    for (const [name, { prefix, act, isOnline }] of Object.entries(OPERATIONS)) {
      const channels = Array.from({ length: SAMPLES }, () => `${prefix}.${channelCount++}`);
      await Promise.all(channels.map((channel) => publish(caller, channel)));
      if (isOnline) await system.subscribeAll(subscriber, channels);
      subscriber.onMessage = () => {};
      const times = [];
      for (const channel of channels) {
        const began = performance.now();
        await act(caller, channel);
        times.push(performance.now() - began);
      }
      result[`${name}, ${entry}`] = median(times) / ROUND_TRIP_MS;
    }
    caller.client.close();
  }
  subscriber.close();
  return result;
}

function run() {
  const directory = mkdtempSync(join(tmpdir(), 'lumesh-bench-'));
  const settingsOf = (node) => ({
    'cluster.profile': 'wan',
    history: JSON.stringify(HISTORY),
    ...(node === ENTRIES.gateway ? { 'node.role': 'gateway' } : { 'storage.directory': join(directory, String(node)) }),
  });
  return using(() => startLumeshAtDistance(ROUND_TRIP_MS, 4, settingsOf), measure, 300_000).finally(() =>
    rmSync(directory, { recursive: true }),
  );
}

const labels = Object.keys(OPERATIONS).flatMap((name) => Object.keys(ENTRIES).map((entry) => `${name}, ${entry}`));

export const roundTrips = {
  title: 'Round trips between nodes',
  description:
    'Three full nodes and a gateway are 200 ms apart. Each figure is the median time until the response on nine idle channels, divided by that round trip. The backend uses lumesh-client, and an online user is on another full node.',
  systems: [LUMESH],
  metrics: Object.fromEntries(labels.map((label) => [label, lower(label)])),
  rounds: 1,
  run,
};
