/** Durable history: acknowledged publishes, the restart of a whole cluster, and disk use under retention. */
import { CHANNELS, directoryBytes, publishWhile, randomPayloads, untilAvailable } from '../lib/durable-load.mjs';
import { higher, lower, MEASURE_MS, percentile, quick, WARM_UP_MS } from '../lib/measure.mjs';
import { using } from '../lib/workloads.mjs';
import { startBareSync, startDurableLumesh, startJetStream } from '../systems/durable.mjs';
import { LUMESH, NATS } from '../systems/index.mjs';

const RETAINED = quick ? 10 : 1000;
const WINDOW = 256;
const STREAMS = 1;

async function publishFor(ms, writer, window) {
  const began = performance.now();
  const times = await publishWhile(writer, window, () => performance.now() < began + ms);
  return { rate: (times.length * 1000) / (performance.now() - began), p99: percentile(times, 0.99) };
}

async function acknowledgedPublishes(system) {
  const writer = await system.writer();
  await untilAvailable(writer);
  await publishFor(2 * WARM_UP_MS, writer, WINDOW);
  const many = await publishFor(MEASURE_MS, writer, WINDOW);
  await publishFor(WARM_UP_MS / 4, writer, 1);
  const one = await publishFor(MEASURE_MS, writer, 1);
  writer.close();
  return { oneRate: one.rate, oneP99: one.p99, manyRate: many.rate, manyP99: many.p99 };
}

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

const TWICE_NATS = { limit: 2, of: NATS.name };
const NO_WORSE = { limit: 1, of: NATS.name };

export const DURABLE = {
  durable: {
    title: 'Durable publishes',
    description:
      'One connection publishes 128-byte messages to 1,000 channels in turn and waits for the acknowledgments. Three nodes sync every message to disk, and all use the same device.',
    caveat:
      'NATS runs JetStream with three replicas and `sync_interval: always`. It has one stream with 1,000 subjects, and the publisher connects to its leader. JetStream acknowledges when two replicas have the message, and lumesh when all three have it. "Bare disk syncs" appends each batch to three files and syncs them, without servers or a network.',
    systems: [
      { ...LUMESH, start: () => startDurableLumesh(RETAINED) },
      { ...NATS, start: () => startJetStream(RETAINED, STREAMS) },
      { name: 'Bare disk syncs', start: startBareSync },
    ],
    metrics: {
      oneRate: higher('Publishes per second, 1 in flight', {
        aim: TWICE_NATS,
        headline: 'Durable publishes per second, 1 in flight',
      }),
      oneP99: lower('p99 ms, 1 in flight', { aim: NO_WORSE }),
      manyRate: higher('Publishes per second, 256 in flight', {
        aim: TWICE_NATS,
        headline: 'Durable publishes per second, 256 in flight',
        inReadme: true,
      }),
      manyP99: lower('p99 ms, 256 in flight', { aim: NO_WORSE }),
    },
    run: (start) => using(start, acknowledgedPublishes),
  },
  'durable-restart': {
    title: 'Cold start',
    description:
      "Three nodes each store 1 million messages of 128 bytes in 1,000 channels. All are killed and then started together. The time ends when every channel has acknowledged a new publish. The files are still in the operating system's cache.",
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
