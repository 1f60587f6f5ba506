/** The cost of lumesh's protocol adapters. */
import { lower, quick } from '../lib/measure.mjs';
import { measureChannels, measureFanOut, measureLatency, onNodes } from '../lib/workloads.mjs';
import { CENTRIFUGE_ADAPTER, REDIS, REDIS_ADAPTER } from '../systems/index.mjs';

const COST = 'us CPU/delivery';

async function redisClients(system) {
  const channels = await measureChannels(system, { channels: quick ? 200 : 2000, nodes: 1 });
  // The first workload has already warmed up the server.
  const latency = await measureLatency(system, { node: 0, warmUp: 500, messages: quick ? 100 : 400 });
  return { [COST]: channels[COST], 'p50 ms': latency['p50 ms'] };
}

export const COMPATIBILITY = {
  centrifuge: {
    title: 'Centrifugo clients',
    description:
      'The batched [fan-out across two nodes](#fan-out-across-two-nodes), in which lumesh serves the same Centrifuge clients as Centrifugo does there.',
    systems: [CENTRIFUGE_ADAPTER],
    metrics: { [COST]: lower('CPU µs per delivery') },
    run: onNodes(2, (system) => measureFanOut(system, { node: 1 })),
  },
  redis: {
    title: 'Redis clients',
    description:
      'The same Redis Pub/Sub clients use one lumesh node or one Redis server. Messages go to 2,000 channels with one subscriber each. Latency is then measured at 200 messages per second to 100 subscribers.',
    systems: [REDIS_ADAPTER, REDIS],
    metrics: {
      [COST]: lower('CPU µs per message'),
      'p50 ms': lower('Latency p50 ms'),
    },
    run: onNodes(1, redisClients),
  },
};
