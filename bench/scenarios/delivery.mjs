/** Throughput and latency of message delivery. */
import { fileURLToPath } from 'node:url';
import { higher, lower, quick } from '../lib/measure.mjs';
import { canPin } from '../lib/process.mjs';
import { fanOut, latency, latencyPinned, manyChannels } from '../lib/workloads.mjs';
import { BARE, CENTRIFUGO, LUMESH, NATS, SOCKET_IO, WS } from '../systems/index.mjs';

const SYSTEMS = [LUMESH, NATS, CENTRIFUGO];
const THROUGHPUT = { 'deliveries/CPU s': higher('Deliveries per CPU second') };
const COST = 'us CPU/delivery';

const certificate = (name) => fileURLToPath(new URL(`../../test/peer-transport/tls/${name}`, import.meta.url));
const tls = { cert: certificate('node-a.crt'), key: certificate('node-a.key') };

/** Socket.IO and ws build up seconds of delay with the default window. */
const windowFor = (name) => (name === 'lumesh' ? {} : { window: 64 });
const UNEQUAL_WINDOW = 'lumesh has 512 messages in flight and the others have 64, which favors lumesh.';

async function largeMessages(start) {
  const result = {};
  for (const kilobytes of [16, 64]) {
    const size = kilobytes * 1024;
    // The message rate is low, so the JIT compiler needs a longer warm-up.
    const load = {
      node: 1,
      subscribers: quick ? 10 : 100,
      size,
      window: 512 / kilobytes,
      warmUpMs: quick ? 500 : 5000,
    };
    result[`${kilobytes} KB`] = ((await fanOut(() => start(2), load))[COST] / size) * 1e3;
  }
  return result;
}

export const DELIVERY = {
  fanout: {
    title: 'Fan-out on one node',
    description: 'One publisher sends to 500 subscribers of one channel.',
    caveat: 'Centrifugo uses Redis here, although a single node would normally use its default memory engine.',
    systems: [...SYSTEMS, BARE],
    metrics: THROUGHPUT,
    run: (start) => fanOut(() => start(1)),
  },
  'fanout-remote': {
    title: 'Fan-out across two nodes',
    description: 'One publisher on node 1 sends to 500 subscribers on node 2.',
    systems: SYSTEMS,
    metrics: THROUGHPUT,
    run: (start) => fanOut(() => start(2), { node: 1 }),
  },
  'fanout-single': {
    title: 'Fan-out without batching',
    description: 'The two-node fan-out with one message in flight, so every delivery needs a system call.',
    systems: SYSTEMS,
    metrics: THROUGHPUT,
    run: (start) => fanOut(() => start(2), { node: 1, window: 1 }),
  },
  tls: {
    title: 'Fan-out over TLS',
    description: 'The two-node fan-out with TLS between the subscribers and the server.',
    systems: SYSTEMS,
    metrics: THROUGHPUT,
    run: (start) => fanOut(() => start(2, { tls }), { node: 1 }),
  },
  'large-messages': {
    title: 'Large messages',
    description: 'Node 1 publishes to 100 subscribers on node 2, with 512 KB in flight.',
    systems: [...SYSTEMS, BARE],
    metrics: { '16 KB': lower('CPU ms per MB, 16 KB messages'), '64 KB': lower('CPU ms per MB, 64 KB messages') },
    run: largeMessages,
  },
  channels: {
    title: 'One channel per user',
    description: 'Messages go to random channels out of 5,000, each with one subscriber on one of two nodes.',
    systems: [...SYSTEMS, BARE],
    metrics: THROUGHPUT,
    run: (start) => manyChannels(() => start(2)),
  },
  'six-nodes': {
    title: 'Six nodes',
    description: 'The 5,000-channel workload on six nodes, with 256 messages in flight per node.',
    caveat: 'lumesh warms up for 20 s and NATS for the default time.',
    systems: [LUMESH, NATS],
    metrics: { [COST]: lower('CPU µs per delivery') },
    run: (start, name) => {
      const warmUp = name === 'lumesh' && !quick ? { warmUpMs: 20_000 } : {};
      return manyChannels(() => start(6), { nodes: 6, window: 6 * 256, ...warmUp });
    },
  },
  latency: {
    title: 'Latency',
    description:
      'Node 1 publishes 200 messages per second to 100 subscribers on node 2. Pinned runs give node 2 its own core.',
    systems: [LUMESH, NATS],
    rounds: 5,
    metrics: {
      'p50 ms': lower('p50 ms'),
      'p99 ms': lower('p99 ms'),
      'pinned p50': lower('p50 ms, pinned'),
      'pinned p99': lower('p99 ms, pinned'),
    },
    async run(start) {
      const result = await latency(() => start(2));
      if (!canPin()) return result;
      const pinned = await latencyPinned(() => start(2));
      return { ...result, 'pinned p50': pinned['p50 ms'], 'pinned p99': pinned['p99 ms'] };
    },
  },
  'node-libraries': {
    title: 'Socket.IO and ws on one node',
    description: 'The single-node fan-out, compared with two Node.js libraries.',
    caveat: UNEQUAL_WINDOW,
    systems: [LUMESH, SOCKET_IO, WS],
    metrics: { [COST]: lower('CPU µs per delivery') },
    run: (start, name) => fanOut(() => start(1), windowFor(name)),
  },
  socketio: {
    title: 'Socket.IO on two nodes',
    description: 'The two-node fan-out, 5,000-channel and latency workloads.',
    caveat: UNEQUAL_WINDOW,
    systems: [LUMESH, SOCKET_IO],
    metrics: {
      fanout: lower('CPU µs per delivery, fan-out'),
      channels: lower('CPU µs per delivery, 5,000 channels'),
      p99: lower('Latency p99 ms'),
    },
    run: async (start, name) => ({
      fanout: (await fanOut(() => start(2), { node: 1, ...windowFor(name) }))[COST],
      channels: (await manyChannels(() => start(2), windowFor(name)))[COST],
      p99: (await latency(() => start(2)))['p99 ms'],
    }),
  },
};
