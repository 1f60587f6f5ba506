/** Throughput and latency of message delivery. */
import { CPU_AIM_ROUNDS, lower, quick, WARM_UP_MS } from '../lib/measure.mjs';
import { measureChannels, measureFanOut, measureLatency, onNodes } from '../lib/workloads.mjs';
import { BARE, BARE_CLUSTER, CENTRIFUGO, LUMESH, NATS, SOCKET_IO, WS } from '../systems/index.mjs';

const SYSTEMS = [LUMESH, NATS, CENTRIFUGO];
const COST = 'us CPU/delivery';
const NO_RESPONSE = 'NATS does not respond to publishes.';
const LARGE_BYTES = 16 * 1024;

async function remoteFanOut(system) {
  const batched = await measureFanOut(system, { node: 1 });
  // The first workload has already warmed up the servers.
  const single = await measureFanOut(system, { node: 1, window: 1, warmUpMs: 500 });
  return { batched: batched[COST], single: single[COST] };
}

async function latency(start) {
  const afterWarmUp = (warmUp) =>
    onNodes(2, (system) => measureLatency(system, { node: 1, warmUp, messages: quick ? 200 : 1400 }))(start);
  const fresh = await afterWarmUp(300);
  return { ...(await afterWarmUp(quick ? 500 : 5000)), 'fresh p99 ms': fresh['p99 ms'] };
}

async function largeMessages(system) {
  // The message rate is low, so the JIT compiler needs a longer warm-up.
  const load = { node: 1, subscribers: quick ? 10 : 100, size: LARGE_BYTES, window: 32, warmUpMs: 2 * WARM_UP_MS };
  return { 'ms CPU/MB': ((await measureFanOut(system, load))[COST] / LARGE_BYTES) * 1e3 };
}

export const DELIVERY = {
  fanout: {
    title: 'Fan-out on one node',
    description:
      'One publisher sends to 500 subscribers of one channel. All systems have 64 messages in flight, because Socket.IO and ws build up seconds of delay with 512.',
    caveat:
      'Only lumesh and Centrifugo respond to publishes. Socket.IO uses its in-memory adapter. ws and bare uWebSockets.js are minimal programs without clustering, scripts or delivery counts.',
    systems: [...SYSTEMS, SOCKET_IO, WS, BARE],
    metrics: { [COST]: lower('CPU µs per delivery') },
    run: onNodes(1, (system) => measureFanOut(system, { window: 64 })),
  },
  'fanout-remote': {
    title: 'Fan-out across two nodes',
    description:
      'One publisher on node 1 sends to 500 subscribers on node 2. With 512 messages in flight, servers can batch their writes. With one, every delivery needs a system call.',
    caveat: NO_RESPONSE,
    systems: [...SYSTEMS, BARE_CLUSTER],
    metrics: {
      batched: lower('CPU µs per delivery, batched', {
        aim: { limit: 0.4, of: NATS.name },
      }),
      single: lower('CPU µs per delivery, one at a time', {
        aim: { limit: 0.75, of: NATS.name },
      }),
    },
    rounds: CPU_AIM_ROUNDS,
    run: onNodes(2, remoteFanOut),
  },
  'large-messages': {
    title: 'Fan-out of 16 KB messages',
    description:
      'Node 1 publishes to 100 subscribers on node 2, with 32 messages in flight, after a warm-up of 4 seconds.',
    caveat:
      'NATS and bare uWebSockets.js do not respond to publishes. Bare uWebSockets.js is one process, so its messages do not cross nodes.',
    systems: [...SYSTEMS, BARE_CLUSTER, BARE],
    metrics: {
      'ms CPU/MB': lower('CPU ms per MB', {
        aim: { limit: 1.1, of: BARE.name },
      }),
    },
    rounds: CPU_AIM_ROUNDS,
    run: onNodes(2, largeMessages),
  },
  channels: {
    title: 'One channel per user',
    description: 'Node 1 publishes to random channels out of 5,000, each with one subscriber on one of two nodes.',
    caveat: `${NO_RESPONSE} lumesh also records every publish for the [past events](../docs/monitoring.md#past-events) of a trace. That adds about 6% to its CPU time, measured against a build without the recording. The largest part in a profile is the write to the table of records; reading the clock takes less than 0.5%.`,
    systems: [...SYSTEMS, BARE_CLUSTER],
    metrics: {
      [COST]: lower('CPU µs per message', {
        aim: { limit: 0.7, of: NATS.name },
      }),
    },
    rounds: CPU_AIM_ROUNDS,
    run: onNodes(2, (system) => measureChannels(system, { channels: quick ? 500 : 5000, nodes: 2 })),
  },
  latency: {
    title: 'Latency',
    description:
      "Node 1 publishes 200 messages per second for 7 seconds to 100 subscribers on node 2, after a warm-up of 5,000 messages. Fresh servers are new processes with a warm-up of only 300 messages. Latency is the time from the publisher's write to a subscriber's read. The p99.9 depends on the slowest two or three messages, so it varies widely. lumesh's slow deliveries come from V8's background JIT compilation, which continues after the warm-up and competes for the cores, rather than from garbage collection.",
    caveat: NO_RESPONSE,
    systems: [...SYSTEMS, BARE_CLUSTER],
    metrics: {
      'p50 ms': lower('p50 ms'),
      'p99 ms': lower('p99 ms', {
        aim: { limit: 1, of: NATS.name },
      }),
      'p99.9 ms': lower('p99.9 ms', { aim: { limit: 1, of: NATS.name } }),
      'fresh p99 ms': lower('p99 ms, fresh servers'),
    },
    run: latency,
  },
};
