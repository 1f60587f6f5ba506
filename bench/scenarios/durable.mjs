/** Durable history: the restart of a whole cluster, and disk use under retention. */
import { CHANNELS, directoryBytes, publishWhile, randomPayloads, untilAvailable } from '../lib/durable-load.mjs';
import { lower, quick } from '../lib/measure.mjs';
import { using } from '../lib/workloads.mjs';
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

const DISK = { retained: 5, messageBytes: 2000, messagesPerQuarter: quick ? 1000 : 25_000 };

async function diskUse(system) {
  const writer = await system.writer();
  await untilAvailable(writer);
  const payload = randomPayloads(DISK.messageBytes);
  const peaks = {};
  for (let quarter = 1; quarter <= 4; quarter++) {
    let peak = 0;
    const sample = () => {
      peak = Math.max(peak, ...system.directories.map(directoryBytes));
    };
    const timer = setInterval(sample, 100);
    await publishWhile(writer, WINDOW, (sent) => sent < DISK.messagesPerQuarter, payload);
    clearInterval(timer);
    sample();
    peaks[`quarter ${quarter}`] = peak / 1e6;
  }
  writer.close();
  return peaks;
}

export const DURABLE = {
  'durable-restart': {
    title: 'Cold start',
    description:
      "Three nodes each store 1 million messages of 128 bytes in 1,000 channels. All are killed and then started together. The time ends when every channel has acknowledged a new publish. The files are still in the operating system's cache. A node that was killed twice before it had checked its tables [verifies its whole store](internals/storage-format.md#damage-at-run-time) at startup, so the third round can take longer.",
    systems: [LUMESH],
    metrics: { seconds: lower('Seconds until all channels accept publishes', { aim: { limit: 10 } }) },
    run: coldStart,
  },
  'durable-disk': {
    title: 'Disk use under retention',
    description:
      '1,000 durable channels each retain 5 messages of 2 KB, which is 10 MB per node, while 200 MB of random data is published. Each value is the largest size of any data directory during that part of the run.',
    systems: [LUMESH],
    metrics: Object.fromEntries(
      [1, 2, 3, 4].map((n) => [`quarter ${n}`, lower(`MB on disk, from ${(n - 1) * 50} to ${n * 50} MB published`)]),
    ),
    run: () => using(() => startDurableLumesh(DISK.retained), diskUse),
  },
};
