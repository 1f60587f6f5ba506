/** The cost of connections and subscriptions. */
import { higher, lower, quick } from '../lib/measure.mjs';
import { idleMemory, manyChannels, manySubscriptions } from '../lib/workloads.mjs';
import { CENTRIFUGO, LUMESH, NATS, SOCKET_IO } from '../systems/index.mjs';

export const CONNECTIONS = {
  connections: {
    title: '10,000 connections',
    description:
      'Clients connect to two nodes, 400 at a time, and each subscribes to its own channel. Messages then go to random clients.',
    systems: [LUMESH, NATS, CENTRIFUGO],
    metrics: {
      'connections/s': higher('Connections per second'),
      'arrival p99 ms': lower('Connect and subscribe, p99 ms'),
      'deliveries/s': higher('Messages per second'),
      'p99 ms': lower('Delivery at saturation, p99 ms'),
    },
    run: (start) => manyChannels(() => start(2), { channels: quick ? 1000 : 10_000 }),
  },
  memory: {
    title: 'Memory per connection',
    description:
      'Growth in resident memory from 5,000 to 15,000 idle connections, each with its own channel. Kernel socket buffers are not included.',
    systems: [LUMESH, NATS, CENTRIFUGO, SOCKET_IO],
    metrics: { 'KB/connection': lower('KB per idle connection') },
    run: (start) => idleMemory(() => start(1)),
  },
  subscribes: {
    title: 'Bulk subscribes',
    description:
      '100 connections on two nodes subscribe to 1,000 channels each. Messages then go to random channels out of the 100,000.',
    caveat:
      'A lumesh client lists all 1,000 channels in one message and gets one acknowledgment, while the others send one command per channel. One message per subscribe costs lumesh far more; see [Other measurements](#other-measurements).',
    systems: [LUMESH, NATS, CENTRIFUGO],
    metrics: { 'us CPU/subscribe': lower('CPU µs per subscribe'), 'us CPU/delivery': lower('CPU µs per message') },
    run: (start) => manySubscriptions(() => start(2)),
  },
};
