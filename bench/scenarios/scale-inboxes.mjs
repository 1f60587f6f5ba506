/** How the CPU time of an inbox message and of a login grows with the number of nodes. */
import { closeDevices, createDevices, INBOX_CLUSTER } from '../clients/inbox-device.mjs';
import { sleep } from '../lib/fanout.mjs';
import { higher, lower, quick } from '../lib/measure.mjs';
import { untilIdle } from '../lib/process.mjs';
import { LUMESH } from '../systems/index.mjs';
import { scaled, startStored } from '../systems/stored.mjs';

const CLUSTERS = [
  { name: '3 nodes', nodes: 3, gateways: 0 },
  { name: '6 nodes', nodes: 6, gateways: 0 },
  { name: '12 nodes', nodes: 12, gateways: 0 },
  { name: '3 nodes and 3 gateways', nodes: 3, gateways: 3 },
];
/** The load grows with the nodes that have disks, so that all clusters are equally warm and equally able to batch. */
const DEVICES_PER_NODE = scaled(200);
const IN_FLIGHT_PER_NODE = 4;
const TURNS = quick ? 1 : 2;
const WARM_UP_ROUNDS = quick ? 0 : 3;
/** A turn includes the work that a node defers for up to this long. */
const TAIL_MS = 100;
const OPERATIONS = { login: (device) => device.move(), message: (device) => device.message() };

const sum = (numbers) => numbers.reduce((total, number) => total + number, 0);

/** Lets every device perform the operation once. Returns the CPU µs per operation, by cluster and node. */
async function costsOf(clusters, operation) {
  const costs = clusters.map(({ servers }) => servers.map(() => 0));
  for (let turn = 0; turn < TURNS; turn++)
    for (const [i, { nodes, servers, devices }] of clusters.entries()) {
      const waiting = devices.slice((turn * devices.length) / TURNS, ((turn + 1) * devices.length) / TURNS);
      const work = async () => {
        while (waiting.length > 0) await operation(waiting.shift());
      };
      const before = servers.map((server) => server.cpu());
      await Promise.all(Array.from({ length: nodes * IN_FLIGHT_PER_NODE }, work));
      await sleep(TAIL_MS);
      for (const [node, server] of servers.entries()) costs[i][node] += (server.cpu() - before[node]) / devices.length;
    }
  return costs;
}

async function measure(clusters) {
  const results = {};
  for (const [operation, perform] of Object.entries(OPERATIONS)) {
    console.log(`  ${Math.round(process.uptime())} s: one ${operation} per device`);
    const costs = await costsOf(clusters, perform);
    for (const [i, { name, nodes, gateways }] of clusters.entries()) {
      results[`${operation} ${name}`] = sum(costs[i].slice(0, nodes));
      if (gateways > 0) results[`${operation} gateways ${name}`] = sum(costs[i].slice(nodes));
      if (i > 0) results[`${operation} rate ${name}`] = Math.max(...costs[0]) / Math.max(...costs[i]);
    }
  }
  return results;
}

async function runRounds(starts, rounds) {
  if (starts.length > 1) throw new Error('scale-inboxes measures one build; use BENCH_MAIN instead of --against');
  const clusters = [];
  try {
    for (const { name, nodes, gateways } of CLUSTERS) {
      const system = await startStored({ ...INBOX_CLUSTER, nodes, gateways });
      const devices = await createDevices(system, nodes * DEVICES_PER_NODE, gateways > 0 ? nodes : 0);
      clusters.push({ ...system, name, nodes, gateways, devices });
      console.log(`  ${Math.round(process.uptime())} s: started ${name}`);
    }
    // Starting a cluster can stall the earlier ones, and new nodes continue to compile code for a while.
    await untilIdle(clusters.flatMap(({ servers }) => servers));
    for (const cluster of clusters) await cluster.settled();
    const results = [];
    while (results.length < WARM_UP_ROUNDS + rounds) results.push([await measure(clusters)]);
    return results.slice(WARM_UP_ROUNDS);
  } finally {
    closeDevices(clusters.flatMap(({ devices }) => devices));
    await Promise.all(clusters.map((cluster) => cluster.stop()));
  }
}

const metricsOf = (operation) =>
  CLUSTERS.flatMap(({ name }) => [
    [`${operation} ${name}`, lower(`${name}: CPU µs per ${operation} on the nodes with disks`)],
    [`${operation} gateways ${name}`, lower(`${name}: CPU µs per ${operation} on the gateways`)],
    [`${operation} rate ${name}`, higher(`${name}: ${operation} rate relative to ${CLUSTERS[0].name}`)],
  ]);

export const scaleInboxes = {
  title: 'Inboxes on 3, 6 and 12 nodes',
  description:
    'Four clusters run at the same time and take turns. For each node with a disk, a cluster has 200 devices and 4 operations in flight. In a round, every device logs in on another node, and receives and acknowledges one message, as in `inbox-costs`. If a cluster has gateways, they serve all devices and backend calls. Three rounds warm up the nodes. A relative rate is calculated from the CPU time of the busiest node.',
  systems: [LUMESH],
  metrics: Object.fromEntries(Object.keys(OPERATIONS).flatMap(metricsOf)),
  runRounds,
};
