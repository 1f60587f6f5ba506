/** The cost of a rolling restart in a cluster with durable history. */
import { awaitPublishes, publishingTo } from '../lib/durable-load.mjs';
import { sleep } from '../lib/fanout.mjs';
import { lower } from '../lib/measure.mjs';
import { waitFor } from '../lib/wait.mjs';
import { using } from '../lib/workloads.mjs';
import { LUMESH } from '../systems/index.mjs';
import { equalChannels, scaled, startStored } from '../systems/stored.mjs';

const LIMIT_MS = 45 * 60_000;
const MESSAGE_BYTES = 128;
/** A node that has just started was busy, and is therefore slower to suspect others. */
const WARM_UP_MS = 10_000;

const withCluster = (run, options) => () => using(() => startStored(options), run, LIMIT_MS);

async function secondsOf(action) {
  const began = performance.now();
  await action();
  return (performance.now() - began) / 1000;
}

/** Stops one node, and starts it again after two seconds. Returns the times, and the bytes that all nodes received. */
async function restart(system, node) {
  const received = () => Promise.all(system.servers.map((_, i) => system.metric(i, 'peer_received_bytes_total')));
  const isReady = async () => (await fetch(`http://127.0.0.1:${system.apis[node]}/readyz`)).ok;
  const before = await received();
  const stop = await secondsOf(() => system.servers[node].stop('SIGTERM', LIMIT_MS));
  await sleep(2000);
  const ready = await secondsOf(async () => {
    await system.startNode(node);
    await waitFor('the node to be ready', isReady, 100, LIMIT_MS);
  });
  await system.settled();
  const bytes = (await received()).reduce((sum, after, i) => sum + after - (i === node ? 0 : before[i]), 0);
  return { stop, ready, bytes };
}

/** Restarts a node while the next one receives publishes. */
async function restartUnderLoad(system, node, channels) {
  const step = {};
  const run = async () => Object.assign(step, await restart(system, node));
  return Object.assign(step, await publishingTo(system, node + 1, channels, run));
}

/** Restarts each node in turn. */
async function restartAll(system, channels) {
  const steps = [];
  for (const node of system.servers.keys()) steps.push(await restartUnderLoad(system, node, channels));
  const most = (name) => Math.max(...steps.map((step) => step[name]));
  const total = (name) => steps.reduce((sum, step) => sum + step[name], 0);
  return {
    bytes: total('bytes'),
    failed: total('failed'),
    slowest: most('slowest'),
    stop: most('stop'),
    ready: most('ready'),
  };
}

const restartWithChannels = (channels) => async (system) => {
  await system.fill(equalChannels(channels, 1));
  await system.startAll();
  await awaitPublishes(system);
  await publishingTo(system, 1, channels, () => sleep(scaled(WARM_UP_MS)));
  const { bytes, ...result } = await restartAll(system, channels);
  return { ...result, received: bytes / 1e6, memory: system.peakMemory() };
};

const rollingRestart = (channels, messages) => async (system) => {
  await system.fill(equalChannels(channels, messages));
  await system.startAll();
  await system.settled();
  const { bytes, ...result } = await restartAll(system, channels);
  return { share: (100 * bytes) / (channels * messages * MESSAGE_BYTES), ...result };
};

const FILLED = 'The stores are [filled offline](README.md#large-stores).';
const FAILED = lower('Failed publishes', { aim: { limit: 0 } });
const SLOWEST = lower('Slowest publish, ms');
const STOP = lower('Longest stop of a node, seconds');
const READY = lower('Longest time until a restarted node is ready, seconds');
const scenario = (fields) => ({ systems: [LUMESH], rounds: 1, ...fields });

export const RESTARTS = {
  'rolling-restart': scenario({
    title: 'A rolling restart of five nodes',
    description: `Five nodes store 1 GB of 128-byte messages in 10,000 channels. Each node in turn is stopped with SIGTERM and started 2 seconds later, while another node receives 100 publishes per second to random channels. The traffic includes those publishes. ${FILLED}`,
    metrics: {
      share: lower('Traffic between the nodes, % of the stored messages', { aim: { limit: 5 } }),
      failed: FAILED,
      slowest: SLOWEST,
      stop: STOP,
      ready: READY,
    },
    run: withCluster(rollingRestart(10_000, scaled(1e9 / MESSAGE_BYTES / 10_000)), { nodes: 5 }),
  }),
  'restart-channels': scenario({
    title: 'A rolling restart with 3 million channels',
    description: `Three nodes each store 3 million channels with one message of 128 bytes. Each node in turn is stopped with SIGTERM and started 2 seconds later, while another node receives 100 publishes per second to random channels. The first stop is that of the coordinator. It comes 10 seconds after a cold start, while the nodes are still comparing their channels. ${FILLED}`,
    metrics: {
      failed: FAILED,
      slowest: SLOWEST,
      stop: STOP,
      ready: READY,
      received: lower('Traffic between the nodes, MB'),
      memory: lower('Most anonymous memory of a node, MB'),
    },
    run: withCluster(restartWithChannels(scaled(3_000_000))),
  }),
};
