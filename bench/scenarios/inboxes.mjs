/** One durable channel for each user: publishes to new, existing and full inboxes, and reads of one inbox. */
import { publishWhile, retrying, smallPayload, untilAvailable } from '../lib/durable-load.mjs';
import { lower, percentile } from '../lib/measure.mjs';
import { cpuOf } from '../lib/process.mjs';
import { startDurableLumesh, startJetStream } from '../systems/durable.mjs';
import { LUMESH, NATS } from '../systems/index.mjs';
import { buildRelease } from '../systems/release.mjs';
import { equalChannels, scaled, startStored } from '../systems/stored.mjs';

const WINDOW = 256;
/** The number of messages in flight while a system is filled, which is not measured. */
const FILL_WINDOW = 2500;
const TURN_PUBLISHES = 5000;
const WARM_UP_PUBLISHES = 60_000;
const UNLIMITED = 100_000;
/** Selects the default of the setting. */
const DEFAULT_HISTORY_BYTES = 0;

const CURRENT = { ...LUMESH, start: () => startDurableLumesh(UNLIMITED, undefined, DEFAULT_HISTORY_BYTES) };
const PREVIOUS = {
  name: 'lumesh 0.5.1',
  start: async () => startDurableLumesh(UNLIMITED, await buildRelease('0.5.1'), DEFAULT_HISTORY_BYTES),
};
const stored = (size) => ({ ...LUMESH, start: () => startStored({ size }) });
const jetStream = (size) => ({ ...NATS, start: () => startJetStream(size, 1) });

async function connect(system) {
  const writer = await system.writer();
  await untilAvailable(writer, 12);
  system.publisher = retrying(writer);
}

/** Runs `use` while all systems are running. */
const together = (use) => async (starts) => {
  const systems = [];
  try {
    for (const start of starts) systems.push(Object.assign(await start(), { peakBytes: 0 }));
    return await use(systems);
  } finally {
    for (const { publisher } of systems) publisher?.close();
    await Promise.all(systems.map((system) => system.stop()));
  }
};

const sampleMemory = (system) => {
  system.peakBytes = Math.max(system.peakBytes, ...system.servers.map((server) => server.anonymousMemory()));
};

const writtenBy = (servers) => servers.reduce((sum, server) => sum + server.writtenBytes(), 0);

/**
 * Lets the systems publish the same `count` messages in turns, where `channelAt(i)` is the channel of a message. Returns
 * each system's costs per publish, which include the work that it defers to the turns of the others.
 */
async function publishInTurns(systems, count, channelAt, window = WINDOW) {
  const before = systems.map(({ servers }) => ({ cpu: cpuOf(servers), bytes: writtenBy(servers) }));
  for (let first = 0; first < count; first += TURN_PUBLISHES) {
    const channels = Array.from({ length: Math.min(TURN_PUBLISHES, count - first) }, (_, i) => channelAt(first + i));
    for (const system of systems) {
      const { publisher } = system;
      const writer = { ...publisher, send: (i, payload, id) => publisher.send(channels[i], payload, id) };
      publisher.onResult = (...result) => writer.onResult(...result);
      await publishWhile(writer, window, (sent) => sent < channels.length, smallPayload, channels.length);
      sampleMemory(system);
    }
  }
  return systems.map(({ servers, peakBytes }, i) => ({
    cpu: (cpuOf(servers) - before[i].cpu) / count,
    bytes: (writtenBy(servers) - before[i].bytes) / count,
    memory: peakBytes / 1e6,
  }));
}

const inOrder = (channels) => (i) => i % channels;
const randomOf = (channels) => () => Math.floor(Math.random() * channels);

/** Gives each channel its messages, and connects the publishers. lumesh is filled offline, with a record for each message. */
async function fill(systems, channels, messages) {
  const offline = systems.filter((system) => system.fill);
  const online = systems.filter((system) => !system.fill);
  for (const system of offline) {
    await system.fill(equalChannels(channels, messages), 1);
    await system.startAll();
  }
  for (const system of online) await connect(system);
  await publishInTurns(online, channels * messages, inOrder(channels), FILL_WINDOW);
  for (const system of offline) await system.settled().then(() => connect(system));
}

async function newAndExisting(systems) {
  const channels = scaled(100_000);
  for (const system of systems) await connect(system);
  const created = await publishInTurns(systems, channels, inOrder(channels));
  const existing = await publishInTurns(systems, scaled(150_000), randomOf(channels));
  return existing.map((costs, i) => ({ ...costs, newCpu: created[i].cpu }));
}

const NOT_FULL = { ...stored(UNLIMITED), name: 'lumesh, not full' };
const IN_TURNS =
  'All systems run at the same time with their default settings, and publish the same 128-byte messages in turns of 5,000, with 256 in flight.';
const COSTS = 'CPU time and bytes are the totals of three nodes, and memory is the highest of any node.';
const SETUP = 'The systems are set up as in [Durable publishes](#durable-publishes), and JetStream has one stream.';
const MEMORY = lower('Most anonymous memory of a node, MB');

const FILLED =
  'The stores of lumesh are [filled offline](../bench/README.md#large-stores), with a record for each message.';
const withCommas = (number) => number.toLocaleString('en-US');

/** A store deletes trimmed messages in bulk. `measured` is the number of publishes after which it does so. */
const full = (size, { channels, measured }) => ({
  title: `Full inboxes of ${size} ${size === 1 ? 'message' : 'messages'}`,
  description: `${withCommas(channels)} channels are filled to their limit, and ${withCommas(WARM_UP_PUBLISHES)} more messages warm up the systems. Each of the next ${withCommas(measured)} goes to a random channel and displaces its oldest message, which is enough for lumesh to delete the displaced messages from its database once. "lumesh, not full" starts with the same messages and removes none. The method is that of [Publishes to 100,000 inboxes](#publishes-to-100000-inboxes).`,
  caveat: `${FILLED} JetStream's limit is \`max_msgs_per_subject\`.`,
  systems: [stored(size), NOT_FULL, jetStream(size)],
  rounds: 1,
  metrics: {
    cpu: lower('CPU µs per publish', { aim: { limit: 1.4, of: NOT_FULL.name } }),
    bytes: lower('Bytes written per publish'),
    memory: MEMORY,
  },
  runTogether: together(async (systems) => {
    await fill(systems, scaled(channels), size);
    await publishInTurns(systems, scaled(WARM_UP_PUBLISHES), inOrder(scaled(channels)));
    return publishInTurns(systems, scaled(measured), randomOf(scaled(channels)));
  }),
});

const READ_MESSAGES = 2;
const READ_TURNS = 20;

async function reads(systems) {
  const channels = scaled(1_000_000);
  await fill(systems, channels, READ_MESSAGES);
  const readers = await Promise.all(systems.map((system) => system.reader()));
  const measure = async () => {
    const tallies = systems.map(() => ({ cpu: 0, times: [] }));
    for (let turn = 0; turn < READ_TURNS; turn++) {
      const chosen = Array.from({ length: Math.max(5, scaled(100)) }, randomOf(channels));
      for (const [i, { servers }] of systems.entries()) {
        const cpu = cpuOf(servers);
        for (const channel of chosen) {
          const began = performance.now();
          const count = await readers[i].read(channel);
          tallies[i].times.push(performance.now() - began);
          if (count < READ_MESSAGES) throw new Error(`expected at least ${READ_MESSAGES} messages, found ${count}`);
        }
        tallies[i].cpu += cpuOf(servers) - cpu;
        sampleMemory(systems[i]);
      }
    }
    return tallies;
  };
  await measure();
  const tallies = await measure();
  for (const reader of readers) reader.close();
  return tallies.map(({ cpu, times }, i) => ({
    p50: percentile(times, 0.5),
    p99: percentile(times, 0.99),
    cpu: cpu / times.length,
    memory: systems[i].peakBytes / 1e6,
  }));
}

export const INBOXES = {
  inboxes: {
    title: 'Publishes to 100,000 inboxes',
    description: `One message creates each of 100,000 durable channels. Another 150,000 then go to random channels. ${IN_TURNS} ${COSTS}`,
    caveat: SETUP,
    systems: [CURRENT, PREVIOUS, jetStream(UNLIMITED)],
    metrics: {
      cpu: lower('CPU µs per publish, existing channels', { aim: { limit: 0.8, of: PREVIOUS.name } }),
      bytes: lower('Bytes written per publish, existing channels', { aim: { limit: 0.5, of: PREVIOUS.name } }),
      newCpu: lower('CPU µs per publish, new channels', { aim: { limit: 1, of: PREVIOUS.name } }),
      memory: { ...MEMORY, aim: { limit: 300 } },
    },
    runTogether: together(newAndExisting),
  },
  'inboxes-full-1': full(1, { channels: 20_000, measured: 140_000 }),
  'inboxes-full-20': full(20, { channels: 20_000, measured: 140_000 }),
  'inboxes-full-100': full(100, { channels: 10_000, measured: 130_000 }),
  'inbox-reads': {
    title: 'Reading one inbox among a million',
    description:
      'Each of 1 million durable channels has two messages of 128 bytes. One connection then reads random channels, one at a time. All systems run at the same time and read in turns of 100 channels, first 2,000 to warm up and then 2,000 that are measured.',
    caveat: `${FILLED} JetStream is read with a batched direct get, which needs no consumer. Any replica can answer that request, so it can miss the newest messages, whereas the leader in lumesh first confirms its leadership with the other replicas.`,
    systems: [stored(UNLIMITED), jetStream(UNLIMITED)],
    rounds: 1,
    metrics: { p50: lower('p50 ms'), p99: lower('p99 ms'), cpu: lower('CPU µs per read'), memory: MEMORY },
    runTogether: together(reads),
  },
};
