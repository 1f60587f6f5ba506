/** One durable channel for each user: publishes to new, existing and full inboxes, and reads of one inbox. */
import { publishWhile, retrying, smallPayload, untilAvailable } from '../lib/durable-load.mjs';
import { lower, percentile } from '../lib/measure.mjs';
import { cpuOf } from '../lib/process.mjs';
import { startDurableLumesh, startJetStream } from '../systems/durable.mjs';
import { LUMESH, NATS } from '../systems/index.mjs';
import { buildRelease } from '../systems/release.mjs';
import { scaled } from '../systems/stored.mjs';

const WINDOW = 256;
const TURN_PUBLISHES = 5000;
const UNLIMITED = 100_000;
/** Selects the default of the setting. */
const DEFAULT_HISTORY_BYTES = 0;

const current = (size) => ({ ...LUMESH, start: () => startDurableLumesh(size, undefined, DEFAULT_HISTORY_BYTES) });
const previous = (size) => ({
  name: 'lumesh 0.5.1',
  start: async () => startDurableLumesh(size, await buildRelease('0.5.1'), DEFAULT_HISTORY_BYTES),
});
const jetStream = (size) => ({ ...NATS, start: () => startJetStream(size, 1) });

/** Runs `use` while all systems are running. */
const together = (use) => async (starts) => {
  const systems = [];
  try {
    for (const start of starts) {
      const system = await start();
      systems.push(system);
      const writer = await system.writer();
      await untilAvailable(writer, 12);
      Object.assign(system, { publisher: retrying(writer), peakBytes: 0 });
    }
    return await use(systems);
  } finally {
    for (const { publisher } of systems) publisher?.close();
    await Promise.all(systems.map((system) => system.stop()));
  }
};

const writtenBy = (servers) => servers.reduce((sum, server) => sum + server.writtenBytes(), 0);

/**
 * Lets the systems publish the same `count` messages in turns, where `channelAt(i)` is the channel of a message. Returns
 * each system's costs per publish, which include the work that it defers to the turns of the others.
 */
async function publishInTurns(systems, count, channelAt) {
  const before = systems.map(({ servers }) => ({ cpu: cpuOf(servers), bytes: writtenBy(servers) }));
  for (let first = 0; first < count; first += TURN_PUBLISHES) {
    const channels = Array.from({ length: Math.min(TURN_PUBLISHES, count - first) }, (_, i) => channelAt(first + i));
    for (const system of systems) {
      const { publisher, servers } = system;
      const writer = { ...publisher, send: (i, payload, id) => publisher.send(channels[i], payload, id) };
      publisher.onResult = (...result) => writer.onResult(...result);
      await publishWhile(writer, WINDOW, (sent) => sent < channels.length, smallPayload, channels.length);
      system.peakBytes = Math.max(system.peakBytes, ...servers.map((server) => server.anonymousMemory()));
    }
  }
  return systems.map(({ servers, peakBytes }, i) => ({
    cpu: (cpuOf(servers) - before[i].cpu) / count,
    bytes: (writtenBy(servers) - before[i].bytes) / count,
    memory: peakBytes / 1e6,
  }));
}

const fill = (systems, channels, messages) => publishInTurns(systems, channels * messages, (i) => i % channels);
const randomOf = (channels) => () => Math.floor(Math.random() * channels);

async function newAndExisting(systems) {
  const channels = scaled(100_000);
  const created = await fill(systems, channels, 1);
  const existing = await publishInTurns(systems, 3 * channels, randomOf(channels));
  return existing.map((costs, i) => ({ ...costs, newCpu: created[i].cpu }));
}

const NOT_FULL = { ...current(UNLIMITED), name: 'lumesh, not full' };
const IN_TURNS =
  'All systems run at the same time with their default settings, and publish the same 128-byte messages in turns of 5,000, with 256 in flight.';
const COSTS = 'CPU time and bytes are the totals of three nodes, and memory is the highest of any node.';
const SETUP = 'The systems are set up as in [Durable publishes](#durable-publishes), and JetStream has one stream.';
const MEMORY = lower('Most anonymous memory of a node, MB');

const full = (size, channels) => ({
  title: `Full inboxes of ${size} ${size === 1 ? 'message' : 'messages'}`,
  description: `${channels.toLocaleString('en-US')} channels are filled to their limit, and 100,000 more messages warm up the systems. Each of the next 500,000 goes to a random channel and displaces its oldest message. "lumesh, not full" has no limit that matters. ${IN_TURNS} ${COSTS}`,
  caveat: `${SETUP} Its limit is \`max_msgs_per_subject\`.`,
  systems: [current(size), NOT_FULL, previous(size), jetStream(size)],
  rounds: 1,
  metrics: {
    cpu: lower('CPU µs per publish', { aim: { limit: 1.4, of: NOT_FULL.name } }),
    bytes: lower('Bytes written per publish'),
    memory: MEMORY,
  },
  runTogether: together(async (systems) => {
    await fill(systems, scaled(channels), size);
    await publishInTurns(systems, scaled(100_000), randomOf(scaled(channels)));
    return publishInTurns(systems, scaled(500_000), randomOf(scaled(channels)));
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

const PREVIOUS = previous(UNLIMITED);

export const INBOXES = {
  inboxes: {
    title: 'Publishes to 100,000 inboxes',
    description: `One message creates each of 100,000 durable channels. Another 300,000 then go to random channels. ${IN_TURNS} ${COSTS}`,
    caveat: SETUP,
    systems: [current(UNLIMITED), PREVIOUS, jetStream(UNLIMITED)],
    metrics: {
      cpu: lower('CPU µs per publish, existing channels', { aim: { limit: 0.8, of: PREVIOUS.name } }),
      bytes: lower('Bytes written per publish, existing channels', { aim: { limit: 0.5, of: PREVIOUS.name } }),
      newCpu: lower('CPU µs per publish, new channels', { aim: { limit: 1, of: PREVIOUS.name } }),
      memory: { ...MEMORY, aim: { limit: 300 } },
    },
    runTogether: together(newAndExisting),
  },
  'inboxes-full-1': full(1, 100_000),
  'inboxes-full-20': full(20, 100_000),
  'inboxes-full-100': full(100, 20_000),
  'inbox-reads': {
    title: 'Reading one inbox among a million',
    description:
      'Each of 1 million durable channels receives two messages of 128 bytes. One connection then reads random channels, one at a time. All systems run at the same time and read in turns of 100 channels, first 2,000 to warm up and then 2,000 that are measured.',
    caveat: `${SETUP} It is read with a batched direct get, which needs no consumer. Any replica can answer that request, so it can miss the newest messages, whereas the leader in lumesh first confirms its leadership with the other replicas.`,
    systems: [current(UNLIMITED), PREVIOUS, jetStream(UNLIMITED)],
    rounds: 1,
    metrics: { p50: lower('p50 ms'), p99: lower('p99 ms'), cpu: lower('CPU µs per read'), memory: MEMORY },
    runTogether: together(reads),
  },
};
