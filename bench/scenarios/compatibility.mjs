/** The cost of lumesh's protocol adapters. */
import { lower, quick } from '../lib/measure.mjs';
import { measureChannels, measureFanOut, measureLatency, onNodes, using } from '../lib/workloads.mjs';
import { startCentrifugeAdapter } from '../systems/centrifugo.mjs';
import { LUMESH, REDIS, REDIS_ADAPTER } from '../systems/index.mjs';
import { startPusherAdapter } from '../systems/pusher.mjs';

const COST = 'us CPU/delivery';

const remoteFanOut = (start) =>
  using(
    () => start(2),
    async (system) => (await measureFanOut(system, { node: 1 }))[COST],
  );

async function redisClients(system) {
  const fanout = (await measureFanOut(system))[COST];
  // The first workload has already warmed up the server.
  const latency = await measureLatency(system, { node: 0, warmUp: 500, messages: quick ? 100 : 400 });
  const channels = (await measureChannels(system, { channels: quick ? 200 : 2000, nodes: 1 }))[COST];
  return { fanout, channels, 'p50 ms': latency['p50 ms'] };
}

export const COMPATIBILITY = {
  adapters: {
    title: 'Protocol adapters',
    description:
      'The batched [fan-out across two nodes](#fan-out-across-two-nodes), with subscribers that use another protocol. The Centrifuge clients are the ones that Centrifugo serves in that scenario.',
    systems: [LUMESH],
    metrics: {
      centrifuge: lower('CPU µs per delivery, Centrifuge protocol'),
      pusher: lower('CPU µs per delivery, Pusher protocol'),
    },
    run: async () => ({
      centrifuge: await remoteFanOut(startCentrifugeAdapter),
      pusher: await remoteFanOut(startPusherAdapter),
    }),
  },
  redis: {
    title: 'Redis clients',
    description:
      'The same Redis Pub/Sub clients use one lumesh node or one Redis server: a fan-out to 500 subscribers, 2,000 channels with one subscriber each, and 200 messages per second to 100 subscribers.',
    systems: [REDIS_ADAPTER, REDIS],
    metrics: {
      fanout: lower('CPU µs per delivery, fan-out'),
      channels: lower('CPU µs per message, 2,000 channels'),
      'p50 ms': lower('Latency p50 ms'),
    },
    run: onNodes(1, redisClients),
  },
};
