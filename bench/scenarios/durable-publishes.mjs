/** Acknowledged publishes to durable channels: a few busy channels, and more channels than a node keeps in memory. */
import { publishWhile, smallPayload, untilAvailable } from '../lib/durable-load.mjs';
import { higher, lower, MEASURE_MS, percentile, quick, WARM_UP_MS } from '../lib/measure.mjs';
import { cpuOf } from '../lib/process.mjs';
import { using } from '../lib/workloads.mjs';
import { startBareDurable, startDurableLumesh, startJetStream } from '../systems/durable.mjs';
import { LUMESH, NATS } from '../systems/index.mjs';
import { buildRelease } from '../systems/release.mjs';

const BUSY_CHANNELS = 12;
const MANY_CHANNELS = quick ? 2000 : 100_000;
const RETAINED = 1000;
const WINDOW = 256;

/** Publishes while `hasMore(sent)` is true. Resolves with the rate, the CPU time per message and the p99 latency. */
async function measure({ servers }, writer, { window = WINDOW, channels = BUSY_CHANNELS }, hasMore) {
  const [began, cpu] = [performance.now(), cpuOf(servers)];
  const times = await publishWhile(writer, window, hasMore, smallPayload, channels);
  const rate = (times.length * 1000) / (performance.now() - began);
  return { rate, cpu: (cpuOf(servers) - cpu) / times.length, p99: percentile(times, 0.99) };
}

async function busyChannels(system) {
  const writer = await system.writer();
  const publishFor = (ms, load) => {
    const end = performance.now() + ms;
    return measure(system, writer, load, () => performance.now() < end);
  };
  const warmedUp = async (warmUpMs, load) => {
    await publishFor(warmUpMs, load);
    return publishFor(MEASURE_MS, load);
  };
  await untilAvailable(writer, BUSY_CHANNELS);
  const many = await warmedUp(3 * WARM_UP_MS, {});
  const single = await warmedUp(WARM_UP_MS / 2, { channels: 1 });
  const one = await warmedUp(1.5 * WARM_UP_MS, { window: 1 });
  writer.close();
  return {
    manyRate: many.rate,
    manyCpu: many.cpu,
    manyP99: many.p99,
    oneRate: one.rate,
    oneCpu: one.cpu,
    oneP99: one.p99,
    singleRate: single.rate,
  };
}

async function manyChannels(system) {
  const writer = await system.writer();
  const pass = () => measure(system, writer, { channels: MANY_CHANNELS }, (sent) => sent < MANY_CHANNELS);
  await untilAvailable(writer, BUSY_CHANNELS);
  const first = await pass();
  const second = await pass();
  writer.close();
  return { rate: second.rate, cpu: second.cpu, firstRate: first.rate };
}

const CURRENT = { ...LUMESH, start: () => startDurableLumesh(RETAINED) };
const PREVIOUS = { name: 'lumesh 0.4.0', start: async () => startDurableLumesh(RETAINED, await buildRelease('0.4.0')) };
const ONE_STREAM = { ...NATS, start: () => startJetStream(RETAINED, 1) };
const MANY_STREAMS = { ...NATS, name: 'NATS, 12 streams', start: () => startJetStream(RETAINED, BUSY_CHANNELS) };
const BARE = { name: 'Bare cluster', start: startBareDurable };

const aim = (limit, { name }) => ({ limit, of: name });

export const DURABLE_PUBLISHES = {
  durable: {
    title: 'Durable publishes',
    description:
      'One connection publishes 128-byte messages to 12 channels in turn and waits for the acknowledgments. Each channel retains 1,000 messages. Three nodes sync every message to disk, and all use the same device. The three workloads run one after another, with warm-ups of 6, 1 and 3 seconds.',
    caveat:
      'NATS runs JetStream with three replicas and `sync_interval: always`. "NATS" has one stream for all subjects, and the publisher connects to its leader. "NATS, 12 streams" has one stream per channel, so it forwards most publishes to another node, as lumesh does. JetStream acknowledges when two replicas have the message, and lumesh when all three have it. The bare cluster has three leaders and waits for all three syncs, but it writes each batch as one LevelDB record that cannot be read by channel. With 256 in flight on 12 channels, the 2-second measurement can include the first deletion of trimmed messages on the lumesh nodes, which delays publishes.',
    systems: [CURRENT, PREVIOUS, ONE_STREAM, MANY_STREAMS, BARE],
    metrics: {
      manyRate: higher('Publishes per second, 256 in flight', {
        aim: aim(1, MANY_STREAMS),
        headline: 'Durable publishes per second, 256 in flight',
        inReadme: true,
      }),
      manyCpu: lower('CPU µs per publish, 256 in flight', { aim: aim(0.6, PREVIOUS) }),
      manyP99: lower('p99 ms, 256 in flight'),
      oneRate: higher('Publishes per second, 1 in flight', {
        aim: aim(0.9, ONE_STREAM),
        headline: 'Durable publishes per second, 1 in flight',
      }),
      oneCpu: lower('CPU µs per publish, 1 in flight', { aim: aim(0.85, PREVIOUS) }),
      oneP99: lower('p99 ms, 1 in flight'),
      singleRate: higher('Publishes per second to one channel, 256 in flight', { aim: aim(0.6, ONE_STREAM) }),
    },
    run: (start) => using(start, busyChannels),
  },
  'durable-channels': {
    title: 'Durable publishes to 100,000 channels',
    description:
      'One connection publishes one 128-byte message to each of 100,000 channels in turn, with 256 in flight. The first pass creates the channels. A node keeps 32,768 channels in memory, so most publishes of the second pass read their channel from the store.',
    caveat: 'The systems are set up as in [Durable publishes](#durable-publishes).',
    systems: [CURRENT, ONE_STREAM, MANY_STREAMS, BARE],
    metrics: {
      rate: higher('Publishes per second, existing channels', { aim: aim(0.6, ONE_STREAM) }),
      cpu: lower('CPU µs per publish, existing channels'),
      firstRate: higher('Publishes per second, new channels'),
    },
    run: (start) => using(start, manyChannels),
  },
};
