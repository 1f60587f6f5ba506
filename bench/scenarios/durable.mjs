/** Durable history: the restart of a whole cluster. */
import { CHANNELS, publishWhile, untilAvailable } from '../lib/durable-load.mjs';
import { lower, quick } from '../lib/measure.mjs';
import { startDurableLumesh } from '../systems/durable.mjs';
import { LUMESH } from '../systems/index.mjs';

const RETAINED = quick ? 10 : 1000;
const WINDOW = 256;

/** The cluster of the cold start scenario. All rounds share it, because filling it takes longer than restarting it. */
let filled = null;

async function fillCluster() {
  const system = await startDurableLumesh(RETAINED);
  const writer = await system.writer();
  await untilAvailable(writer);
  await publishWhile(writer, 4 * WINDOW, (sent) => sent < (RETAINED - 1) * CHANNELS);
  writer.close();
  return system;
}

async function coldStart() {
  filled ??= await fillCluster();
  await filled.stop();
  const began = performance.now();
  await filled.restart();
  const writer = await filled.writer();
  const lowestOffset = await untilAvailable(writer);
  const seconds = (performance.now() - began) / 1000;
  writer.close();
  if (!(lowestOffset > RETAINED))
    throw new Error(`a channel continued at offset ${lowestOffset}, although it had ${RETAINED} messages`);
  const metrics = await (await fetch(`http://127.0.0.1:${filled.apis[0]}/metrics`)).text();
  const entries = Number(/^lumesh_history_entries (\S+)$/m.exec(metrics)?.[1]);
  if (!(entries >= RETAINED * CHANNELS))
    throw new Error(`expected ${RETAINED * CHANNELS} messages after the restart, found ${entries}`);
  return { seconds };
}

export const DURABLE = {
  'durable-restart': {
    title: 'Cold start',
    description:
      "Three nodes each store 1 million messages of 128 bytes in 1,000 channels. All are killed and then started together. The time ends when every channel has acknowledged a new publish. The files are still in the operating system's cache. A node that was killed twice before it had checked its tables [verifies its whole store](../docs/internals/storage-format.md#damage-at-run-time) at startup, so the third round can take longer.",
    systems: [LUMESH],
    metrics: { seconds: lower('Seconds until all channels accept publishes', { aim: { limit: 10 } }) },
    run: coldStart,
  },
};
