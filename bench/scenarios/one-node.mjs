/** The basic operations on a single node that has been running for a while. */
import { openConnections, publishToRandomChannels } from '../lib/connections.mjs';
import { lower, quick } from '../lib/measure.mjs';
import { untilIdle } from '../lib/process.mjs';
import { measureFanOut, onNodes } from '../lib/workloads.mjs';
import { CENTRIFUGO, LUMESH, NATS } from '../systems/index.mjs';

const CONNECTIONS = quick ? 200 : 5000;
const WARM_UP_ROUNDS = 2;
const COST = 'us CPU/delivery';

async function measure(system) {
  const close = ({ clients }) => {
    for (const client of clients) client.close();
    return untilIdle(system.servers);
  };
  for (let round = 0; round < WARM_UP_ROUNDS; round++) await close(await openConnections(system, CONNECTIONS));
  const opened = await openConnections(system, CONNECTIONS);
  const published = await publishToRandomChannels(system, opened.clients);
  await close(opened);
  const fanOut = await measureFanOut(system);
  return { connect: opened.arrival['us CPU/connection'], publish: published[COST], fanOut: fanOut[COST] };
}

export const oneNode = {
  title: 'One warm node',
  description:
    '5,000 clients connect to one node and subscribe to a channel each, three times, of which the last is measured. A backend then publishes to random ones of those channels, and finally to one channel with 500 subscribers, both with 512 messages in flight.',
  caveat: 'NATS does not respond to publishes. Centrifugo needs a connect command before the subscribe.',
  systems: [LUMESH, NATS, CENTRIFUGO],
  metrics: {
    connect: lower('CPU µs per connection'),
    publish: lower('CPU µs per message to one subscriber'),
    fanOut: lower('CPU µs per delivery to 500 subscribers'),
  },
  run: onNodes(1, measure),
};
