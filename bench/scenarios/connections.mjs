/** The cost of connections and subscriptions. */
import { openConnections, publishToRandomChannels, subscribeWithoutWaiting } from '../lib/connections.mjs';
import { CPU_AIM_ROUNDS, lower, quick } from '../lib/measure.mjs';
import { onNodes } from '../lib/workloads.mjs';
import { BARE_CLUSTER, CENTRIFUGO, LUMESH, NATS } from '../systems/index.mjs';

const NODES = 2;

async function connections(system) {
  const count = quick ? 1000 : 10_000;
  const memory = () => system.servers.reduce((sum, server) => sum + server.rss(), 0);
  const before = memory();
  const { clients, arrival } = await openConnections(system, count, NODES);
  const after = memory();
  for (const client of clients) client.close();
  return { ...arrival, 'MB before': before / 1e6, 'MB after': after / 1e6 };
}

async function subscribes(system) {
  const [count, each] = [100, quick ? 50 : 1000];
  const { clients, figures } = await subscribeWithoutWaiting(system, { count, each, nodes: NODES });
  const result = await publishToRandomChannels(system, clients, { channels: count * each });
  for (const client of clients) client.close();
  return { ...figures, ...result };
}

export const CONNECTIONS = {
  connections: {
    title: '10,000 connections',
    description:
      'Clients connect to two newly started nodes, 400 at a time, and each subscribes to its own channel. Memory is resident memory, without kernel socket buffers.',
    caveat: 'NATS confirms a subscription before the other node has registered it.',
    systems: [LUMESH, NATS, CENTRIFUGO, BARE_CLUSTER],
    metrics: {
      'us CPU/connection': lower('CPU µs per connection'),
      'arrival p99 ms': lower('Connect and subscribe, p99 ms'),
      'MB before': lower('Memory without connections, MB'),
      'MB after': lower('Memory with connections, MB'),
    },
    rounds: CPU_AIM_ROUNDS,
    run: onNodes(NODES, connections),
  },
  subscribes: {
    title: '100,000 subscriptions',
    description:
      '100 connections on two nodes each send 1,000 subscribe messages without waiting, with one channel per message. Node 1 then publishes to random channels. lumesh runs its default Lua script for each subscribe, and the nodes are newly started, so the cost of a subscribe includes JIT compilation.',
    caveat:
      'lumesh and Centrifugo acknowledge every subscribe. NATS does not, so its clients send one ping after their last subscribe. NATS does not respond to publishes.',
    systems: [LUMESH, NATS, CENTRIFUGO, BARE_CLUSTER],
    metrics: {
      'us CPU/subscribe': lower('CPU µs per subscribe'),
      'us CPU/delivery': lower('CPU µs per message', {
        aim: { limit: 1, of: NATS.name },
      }),
    },
    rounds: CPU_AIM_ROUNDS,
    run: onNodes(NODES, subscribes),
  },
};
