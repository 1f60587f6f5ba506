/** The CPU time that `clients.latestOnly` saves on a busy channel, and its cost with an interval of 0. */
import { numberAt, payloadOf } from '../clients/payload.mjs';
import { RawClient } from '../clients/websocket.mjs';
import { sleep, until } from '../lib/fanout.mjs';
import { lower, quick } from '../lib/measure.mjs';
import { cpuOf, untilIdle } from '../lib/process.mjs';
import { using } from '../lib/workloads.mjs';
import { LUMESH } from '../systems/index.mjs';
import { startLumesh } from '../systems/lumesh.mjs';

const SUBSCRIBERS = quick ? 100 : 1000;
const PUBLISHES_PER_SECOND = 100;
/** The warm-up is long, because the compiler needs many intervals to optimize the code that runs once in each. */
const [WARM_UP_SECONDS, SECONDS] = quick ? [0.2, 0.5] : [12, 8];
const CHANNEL = 'ticker:BTC-USD';
const DRAIN_TIMEOUT_MS = 15_000;

/** Returns the node's CPU milliseconds per second. Every client must receive rising numbers, and the last one. */
async function measure(system) {
  const clients = [];
  let outOfOrder = 0;
  const onMessage = (client, buffer, start) => {
    const number = numberAt(buffer, start);
    if (number <= client.lastNumber) outOfOrder++;
    client.lastNumber = number;
  };
  const add = async () => {
    const client = await RawClient.open(system.address());
    await system.subscribe(client, CHANNEL);
    client.lastNumber = -1;
    client.listen(onMessage);
    clients.push(client);
  };
  while (clients.length < SUBSCRIBERS) await Promise.all(Array.from({ length: 50 }, add));
  const publisher = await system.publisher();
  const payload = payloadOf(100);
  let next = 0;
  const publishFor = async (seconds) => {
    const began = performance.now();
    for (let i = 1; i <= seconds * PUBLISHES_PER_SECOND; i++) {
      publisher.publish(CHANNEL, payload.number(next++));
      publisher.flush();
      await sleep(Math.max(0, began + (1000 * i) / PUBLISHES_PER_SECOND - performance.now()));
    }
    const behind = () => clients.filter(({ lastNumber }) => lastNumber !== next - 1).length;
    await until(() => behind() === 0, DRAIN_TIMEOUT_MS);
    if (behind() > 0 || outOfOrder > 0)
      throw new Error(`delivery check failed: ${behind()} clients lack the last message, ${outOfOrder} out of order`);
  };
  await publishFor(WARM_UP_SECONDS);
  // The node may still be compiling the code that handled the subscribes.
  await untilIdle(system.servers);
  const before = cpuOf(system.servers);
  await publishFor(SECONDS);
  const cpuUs = cpuOf(system.servers) - before;
  for (const client of [...clients, publisher]) client.close();
  return cpuUs / 1000 / SECONDS;
}

const ruleWith = (intervalMs) => ({ 'clients.latestOnly': JSON.stringify([{ channels: [CHANNEL], intervalMs }]) });
const measureWith = (settings) => using(() => startLumesh(1, settings), measure);

export const latestOnly = {
  title: 'Only the latest message',
  description:
    'One node has 1,000 subscribers on a channel that gets 100 messages of 100 bytes per second, with and without a rule in `clients.latestOnly`.',
  systems: [LUMESH],
  metrics: {
    plain: lower('CPU ms per second, without the rule'),
    interval: lower('CPU time with an interval of 100 ms, as a multiple', { aim: { limit: 0.25 } }),
    immediate: lower('CPU time with an interval of 0, as a multiple'),
  },
  async run() {
    const plain = await measureWith({});
    const interval = await measureWith(ruleWith(100));
    const immediate = await measureWith(ruleWith(0));
    return { plain, interval: interval / plain, immediate: immediate / plain };
  },
};
