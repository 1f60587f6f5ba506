/** Named consumers: a pool of workers pulls and acknowledges a backlog. */

import { publishWhile, untilAvailable } from '../lib/durable-load.mjs';
import { higher, lower, quick, WARM_UP_MS } from '../lib/measure.mjs';
import { cpuOf } from '../lib/process.mjs';
import { using } from '../lib/workloads.mjs';
import { jetStreamPool, lumeshPool } from '../systems/consumers.mjs';
import { startDurableLumesh, startJetStream } from '../systems/durable.mjs';
import { LUMESH, NATS } from '../systems/index.mjs';

const MESSAGES = quick ? 3000 : 60_000;
const BATCH = 100;
const WORKERS = 6;
/** Each warm-up creates a consumer, and a channel can have only a few dozen. */
const MAX_WARM_UPS = 16;

/** Drains the channel with a new consumer. Each worker has its own connection, and they use the nodes in turn. */
async function drain(system, consumer) {
  const workers = await system.openPool(consumer, WORKERS);
  const cpuBefore = cpuOf(system.servers);
  const began = performance.now();
  let unclaimed = MESSAGES;
  await Promise.all(
    workers.map(async (worker) => {
      while (unclaimed > 0) {
        unclaimed -= BATCH;
        for (let left = BATCH; left > 0;) {
          const batch = await worker.pull(left);
          await worker.ack(batch);
          left -= batch.length;
        }
      }
    }),
  );
  const rate = (MESSAGES * 1000) / (performance.now() - began);
  const cpu = (cpuOf(system.servers) - cpuBefore) / MESSAGES;
  for (const worker of workers) worker.close();
  return { rate, cpu };
}

async function pullAndAcknowledge(system) {
  const writer = await system.writer();
  const { send } = writer;
  await untilAvailable(writer, 1);
  writer.send = (_channel, payload, id) => send(0, payload, id);
  await publishWhile(writer, 256, (sent) => sent < MESSAGES);
  writer.close();
  const warmAt = performance.now() + 2 * WARM_UP_MS;
  for (let i = 0; i < MAX_WARM_UPS && performance.now() < warmAt; i++) await drain(system, `warm-up-${i}`);
  return drain(system, 'measured');
}

const withPool = (start, pool) => async () => {
  const system = await start();
  return { ...system, openPool: (consumer, workers) => pool(system, consumer, workers) };
};

export const consumers = {
  title: 'Worker pools',
  description:
    'Six workers drain a backlog of 60,000 messages of 128 bytes from one durable channel on three nodes. Each worker pulls 100 messages, acknowledges them, and waits for the confirmation. Two workers connect to each node.',
  caveat:
    'NATS runs a JetStream pull consumer with three replicas, explicit acknowledgments and `sync_interval: always`. A worker acknowledges each message, and waits for the confirmation of the last one in its batch. lumesh uses the WebSocket API, and syncs both the pull and the acknowledgment on all three replicas before it responds.',
  systems: [
    { ...LUMESH, start: withPool(() => startDurableLumesh(MESSAGES), lumeshPool) },
    { ...NATS, start: withPool(() => startJetStream(MESSAGES, 1), jetStreamPool) },
  ],
  metrics: {
    rate: higher('Messages pulled and acknowledged per second', { aim: { limit: 0.8, of: NATS.name } }),
    cpu: lower('Server CPU µs per message'),
  },
  run: (start) => using(start, pullAndAcknowledge),
};
