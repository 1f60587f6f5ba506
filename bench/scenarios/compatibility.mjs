/** The protocol adapters against the servers that they replace, with the same subscribers on both sides. */
import { higher, lower, quick } from '../lib/measure.mjs';
import { fanOut, idleMemory, latency, manyChannels } from '../lib/workloads.mjs';
import { CENTRIFUGE_ADAPTER, CENTRIFUGO, REDIS, REDIS_ADAPTER } from '../systems/index.mjs';

const COST = 'us CPU/delivery';

/** Publishes on the first of `nodes` servers. Fan-out and latency subscribers use the second, if there is one. */
function redisScenario(nodes) {
  const node = nodes > 1 ? 1 : 0;
  const channels = { channels: 2000, nodes, warmUpMs: quick ? 500 : 10_000 };
  return {
    systems: [REDIS_ADAPTER, REDIS],
    metrics: {
      fanout: higher('Deliveries per CPU second, fan-out'),
      channels: higher('Deliveries per CPU second, 2,000 channels'),
      'p50 ms': lower('Latency p50 ms'),
      'p99 ms': lower('Latency p99 ms'),
    },
    run: async (start) => ({
      fanout: 1e6 / (await fanOut(() => start(nodes), { node }))[COST],
      channels: 1e6 / (await manyChannels(() => start(nodes), channels))[COST],
      ...(await latency(() => start(nodes), { node })),
    }),
  };
}

export const COMPATIBILITY = {
  centrifuge: {
    title: 'Centrifugo clients',
    description: 'The fan-out, 10,000-connection and memory workloads over the Centrifuge protocol.',
    caveat: 'The single-node rows run Centrifugo with Redis instead of its default memory engine.',
    systems: [CENTRIFUGE_ADAPTER, CENTRIFUGO],
    metrics: {
      local: lower('CPU µs per delivery, fan-out on one node'),
      remote: lower('CPU µs per delivery, fan-out across two nodes'),
      [COST]: lower('CPU µs per delivery, 10,000 channels'),
      'us CPU/first connection': lower('CPU µs per connection, first 10,000'),
      'us CPU/connection': lower('CPU µs per connection, next 10,000'),
      'KB/connection': lower('KB per idle connection, one node'),
    },
    run: async (start) => ({
      local: (await fanOut(() => start(1)))[COST],
      remote: (await fanOut(() => start(2), { node: 1 }))[COST],
      ...(await manyChannels(() => start(2), { channels: quick ? 1000 : 10_000, before: true })),
      ...(await idleMemory(() => start(1))),
    }),
  },
  redis: {
    title: 'Redis clients on one node',
    description: 'The fan-out, per-user channel and latency workloads over Redis Pub/Sub.',
    ...redisScenario(1),
  },
  'redis-cluster': {
    title: 'Redis clients on three nodes',
    description: 'The same workloads on three lumesh nodes and a three-node Redis Cluster.',
    caveat: "Redis Cluster's latency is unexpectedly high for loopback. The cause is unknown, so do not rely on it.",
    ...redisScenario(3),
  },
};
