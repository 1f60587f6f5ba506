/** The cost of many replays of durable history that stall. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { RawClient } from '../clients/websocket.mjs';
import { CHANNELS, publishDuring } from '../lib/durable-load.mjs';
import { sleep } from '../lib/fanout.mjs';
import { lower, quick } from '../lib/measure.mjs';
import { Server } from '../lib/process.mjs';
import { waitFor } from '../lib/wait.mjs';
import { using } from '../lib/workloads.mjs';
import { LUMESH } from '../systems/index.mjs';
import { equalChannels, scaled, startStored } from '../systems/stored.mjs';

const LIMIT_MS = 10 * 60_000;
const STALLED = scaled(1000);
const STALLED_MESSAGES = 10_000;
const OBSERVE_MS = quick ? 500 : 5000;
const STALLED_CLIENTS = fileURLToPath(new URL('../clients/stalled.py', import.meta.url));

const subscribeFromStart = (channel) => JSON.stringify({ op: 'subscribe', channel: `orders.${channel}`, since: '0' });

/** Replays a channel from its first message, and resolves with the number of messages. */
async function replayLumesh(system, node, channel) {
  const client = await RawClient.open(system.address(node));
  let received = 0;
  const response = await new Promise((resolve, reject) => {
    client.onClose = (_client, code) => reject(new Error(`the connection was closed with code ${code}`));
    client.listen((_client, buffer, start, end) => {
      if (buffer[start] === '{'.charCodeAt(0)) resolve(buffer.toString('utf8', start, end));
      else received++;
    });
    client.send(subscribeFromStart(channel));
  });
  client.close();
  if (JSON.parse(response).recovered !== true) throw new Error(`the replay failed: ${response}`);
  return received;
}

/** Returns the number of bytes that the kernel has queued for sending on the connections to a local port. */
function queuedBytes(port) {
  let bytes = 0;
  for (const line of readFileSync('/proc/net/tcp', 'latin1').trim().split('\n').slice(1)) {
    const [, local, , , queues] = line.trim().split(/\s+/);
    if (Number.parseInt(local.split(':')[1], 16) === port) bytes += Number.parseInt(queues, 16);
  }
  return bytes;
}

/** Starts one replay per channel on the first node, and resolves when none of them makes progress. */
async function stallReplays(system) {
  const args = [STALLED_CLIENTS, system.address(0).port];
  const child = spawn('python3', args, { stdio: ['pipe', 'pipe', 'inherit'] });
  const clients = new Server(child);
  child.stdin.end(Array.from({ length: STALLED }, (_, channel) => subscribeFromStart(channel)).join('\n'));
  const [output] = await Promise.race([once(child.stdout, 'data'), once(child, 'exit')]);
  if (!Buffer.isBuffer(output)) throw new Error('the stalled clients could not connect');
  let before = 0;
  const hasStalled = () => {
    const queued = queuedBytes(system.address(0).port);
    const isQuiet = queued > 0 && queued === before;
    before = queued;
    return isQuiet;
  };
  await waitFor('the replays to stall', hasStalled, 1000);
  return clients;
}

async function stalled(system) {
  await system.fill(equalChannels(STALLED, STALLED_MESSAGES));
  await system.startAll();
  await system.settled();
  const writer = await system.writer();
  const observe = () =>
    publishDuring(
      writer,
      () => Math.floor(Math.random() * Math.min(CHANNELS, STALLED)),
      () => sleep(OBSERVE_MS),
    );
  // Each node has served replays before the baseline, so that the growth of a new heap does not count.
  for (let channel = 0; channel < Math.min(90, STALLED); channel++) await replayLumesh(system, channel % 3, channel);
  const before = await observe();
  const memoryBefore = system.servers.map((server) => server.anonymousMemory());
  const finished = await system.metric(0, 'history_recoveries_total');
  const clients = await stallReplays(system);
  const during = await observe();
  const growth = Math.max(...system.servers.map((server, node) => server.anonymousMemory() - memoryBefore[node]));
  const ended = (await system.metric(0, 'history_recoveries_total')) - finished;
  const connected = await system.metric(0, 'connections');
  await clients.stop();
  writer.close();
  if (ended > 0 || connected < STALLED)
    throw new Error(`expected ${STALLED} stalled replays, but ${ended} ended and ${connected} clients are connected`);
  return {
    growth: growth / 1e6,
    failed: during.failed,
    p50Before: before.p50,
    p50: during.p50,
    slowdown: during.p50 / before.p50,
    p99Before: before.p99,
    p99: during.p99,
    peak: system.peakMemory(),
  };
}

export const stalledReplays = {
  title: '1,000 stalled replays',
  description:
    '1,000 WebSocket clients of one node each request the 10,000 stored messages of a different durable channel at the same time, and never read. 100 messages per second are published to those channels, before the clients connect and after they have stalled. Each node has served 30 complete replays before. The stores are [filled offline](README.md#large-stores).',
  systems: [LUMESH],
  rounds: 1,
  metrics: {
    growth: lower('Additional anonymous memory of a node, MB', { aim: { limit: 64 } }),
    failed: lower('Failed publishes', { aim: { limit: 0 } }),
    slowdown: lower('Median publish latency, as a multiple of that without replays', { aim: { limit: 1.5 } }),
    p99Before: lower('p99 ms without replays'),
    p99: lower('p99 ms with stalled replays'),
  },
  run: () => using(startStored, stalled, LIMIT_MS),
};
