/** Whether a subscription is effective across the cluster as soon as it is acknowledged. */
import { payloadOf } from '../clients/payload.mjs';
import { RawClient } from '../clients/websocket.mjs';
import { until } from '../lib/fanout.mjs';
import { higher, quick } from '../lib/measure.mjs';
import { using } from '../lib/workloads.mjs';
import { CENTRIFUGO, LUMESH, NATS } from '../systems/index.mjs';

const PUBLISHES = quick ? 200 : 500;
/** Time for the last messages to arrive. */
const WAIT_MS = 1000;

const subscribeThenPublish = (start) =>
  using(start, async (system) => {
    const publisher = await system.publisher(0);
    const payload = payloadOf(64);
    const clients = [];
    let received = 0;
    for (let n = 0; n < PUBLISHES; n++) {
      const client = await RawClient.open(system.address(1));
      await system.subscribe(client, `s${n}`);
      publisher.publish(`s${n}`, payload.number(n));
      publisher.flush();
      client.listen(() => received++);
      clients.push(client);
    }
    await until(() => received === PUBLISHES, WAIT_MS);
    publisher.close();
    for (const client of clients) client.close();
    if (system.name === 'lumesh' && received < PUBLISHES)
      throw new Error(`${PUBLISHES - received} messages were not delivered`);
    return { 'received %': (received / PUBLISHES) * 100 };
  });

export const subscribeGuarantee = {
  title: 'Publish immediately after subscribe',
  description:
    'A client subscribes to a new channel on node 2, and node 1 publishes as soon as that is acknowledged. This repeats 500 times.',
  caveat: 'NATS does not acknowledge subscriptions, so its client waits for the response to a ping.',
  systems: [LUMESH, NATS, CENTRIFUGO],
  metrics: { 'received %': higher('Messages received, %') },
  run: (start) => subscribeThenPublish(() => start(2)),
};
