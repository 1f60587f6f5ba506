/** Measures the costs that must not grow with the age of a cluster. */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { cpuOf, untilIdle } from '../lib/process.mjs';
import { DISK_NODES, GATEWAY, STEADY_NODE } from './cluster.mjs';

const SAMPLES = 9;
/** A jump of about 20 minutes passes the deadlines for deleting empty channels and for erasing. */
const CLEANUP_DAYS = 1 / 64;
const CLEANUP_MS = 2000;
const sum = (values) => values.reduce((a, b) => a + b, 0);

/** Counts the bytes that the processes have written to files and sockets. */
const outputOf = (servers) =>
  sum(servers.map(({ pid }) => Number(/^wchar: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'latin1'))[1])));

/** The median leaves out the calls that coincide with background work. */
async function bytesPerCall(servers, call) {
  const samples = [];
  while (samples.length < SAMPLES) {
    const before = outputOf(servers);
    await call();
    samples.push(outputOf(servers) - before);
  }
  return samples.sort((a, b) => a - b)[SAMPLES >> 1];
}

/** `archive` is the room that has kept its messages through all restarts. */
export async function measureCosts(cluster, archive, idleSeconds) {
  const { servers, api } = cluster;
  // The first jump causes removals, and the second one their compaction.
  for (let jumps = 0; jumps < 2; jumps++) {
    await cluster.advance(CLEANUP_DAYS);
    await sleep(CLEANUP_MS);
  }
  await untilIdle(servers);
  const cpuBefore = cpuOf(servers);
  await sleep(1000 * idleSeconds);
  const idleCpu = (cpuOf(servers) - cpuBefore) / 1000 / idleSeconds;
  const stores = await cluster.settled();
  const heaps = (await cluster.memory()).map(({ heapUsed }) => heapUsed);
  const resident = servers.map((server) => server.anonymousMemory());
  const ofDiskNodes = (values) => sum(DISK_NODES.map((node) => values[node])) / DISK_NODES.length;
  const read = () => api.call('history', { channel: archive.channel, limit: 1 });
  return {
    channels: ofDiskNodes(stores.map(({ channels }) => channels)),
    messages: ofDiskNodes(stores.map(({ entries }) => entries)),
    'disk KB': ofDiskNodes(stores.map(({ diskBytes }) => diskBytes)) / 1e3,
    'node heap MB': heaps[STEADY_NODE] / 1e6,
    'node memory MB': resident[STEADY_NODE] / 1e6,
    'gateway heap MB': heaps[GATEWAY] / 1e6,
    'gateway memory MB': resident[GATEWAY] / 1e6,
    'idle CPU ms/s': idleCpu,
    'bytes/publish': await bytesPerCall(servers, () => archive.post()),
    'bytes/read': await bytesPerCall(servers, read),
  };
}
