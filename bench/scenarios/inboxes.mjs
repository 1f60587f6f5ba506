/** One durable channel for each user: publishes to new, existing and full inboxes, and reads of one inbox. */
import { publishWhile, retrying, smallPayload, untilAvailable } from '../lib/durable-load.mjs';
import { sleep } from '../lib/fanout.mjs';
import { higher, lower, percentile } from '../lib/measure.mjs';
import { cpuOf } from '../lib/process.mjs';
import { startDurableLumesh, startJetStream } from '../systems/durable.mjs';
import { LUMESH, NATS } from '../systems/index.mjs';
import { equalChannels, scaled, startStored } from '../systems/stored.mjs';

const WINDOW = 256;
/** The number of messages in flight while a system is filled, which is not measured. */
const FILL_WINDOW = 2500;
const TURN_PUBLISHES = 5000;
const UNLIMITED = 100_000;
/** Selects the default of the setting. */
const DEFAULT_HISTORY_BYTES = 0;

const CURRENT = { ...LUMESH, start: () => startDurableLumesh(UNLIMITED, DEFAULT_HISTORY_BYTES) };
/** Runs only with `--against=0.5.1`. */
const PREVIOUS = { name: 'lumesh 0.5.1' };
const ERASE_SECONDS = scaled(600);
/** A node starts to erase removed messages this long after it has removed the first one. */
const ERASE_CYCLE_MS = 0.75 * ERASE_SECONDS * 1000;
const stored = (size) => ({
  ...LUMESH,
  start: () => startStored({ size, settings: { 'storage.eraseSeconds': ERASE_SECONDS } }),
});
const jetStream = (size) => ({ ...NATS, start: () => startJetStream(size, 1) });

async function connect(system) {
  const writer = await system.writer();
  await untilAvailable(writer, 12);
  system.publisher = retrying(writer);
}

/** Runs `use` while all systems are running. */
const together = (use) => async (starts, rounds) => {
  const systems = [];
  try {
    for (const start of starts) systems.push(Object.assign(await start(), { peakBytes: 0 }));
    return await use(systems, rounds);
  } finally {
    for (const { publisher } of systems) publisher?.close();
    await Promise.all(systems.map((system) => system.stop()));
  }
};

const sampleMemory = (system) => {
  system.peakBytes = Math.max(system.peakBytes, ...system.servers.map((server) => server.anonymousMemory()));
};

const writtenBy = (servers) => servers.reduce((sum, server) => sum + server.writtenBytes(), 0);

const usageOf = ({ servers }) => ({ cpu: cpuOf(servers), bytes: writtenBy(servers) });

/** Returns the CPU time and the bytes that each system uses while `action` runs. */
async function usageDuring(systems, action) {
  const before = systems.map(usageOf);
  await action();
  return systems
    .map(usageOf)
    .map(({ cpu, bytes }, i) => ({ cpu: cpu - before[i].cpu, bytes: bytes - before[i].bytes }));
}

/** Lets the systems publish the same `count` messages in turns, where `channelAt(i)` is the channel of a message. */
async function publishInTurns(systems, count, channelAt, window = WINDOW) {
  for (let first = 0; first < count; first += TURN_PUBLISHES) {
    const channels = Array.from({ length: Math.min(TURN_PUBLISHES, count - first) }, (_, i) => channelAt(first + i));
    for (const system of systems) {
      const { publisher, maxChannels = Number.POSITIVE_INFINITY } = system;
      const writer = { ...publisher, send: (i, payload, id) => publisher.send(channels[i] % maxChannels, payload, id) };
      publisher.onResult = (...result) => writer.onResult(...result);
      await publishWhile(writer, window, (sent) => sent < channels.length, smallPayload, channels.length);
      sampleMemory(system);
    }
  }
}

/** Returns each system's costs per publish, which include the work that it defers to the turns of the others. */
async function costsOfPublishes(systems, count, channelAt) {
  const usage = await usageDuring(systems, () => publishInTurns(systems, count, channelAt));
  return usage.map(({ cpu, bytes }, i) => ({
    cpu: cpu / count,
    bytes: bytes / count,
    memory: systems[i].peakBytes / 1e6,
  }));
}

/** Waits for two seconds in which the system uses less than `limit` of the CPU time or the bytes. */
async function untilBelow(system, key, limit) {
  for (let tries = 0; tries < 300; tries++) {
    const [usage] = await usageDuring([system], () => sleep(2000));
    sampleMemory(system);
    if (usage[key] < limit) return;
  }
  throw new Error('timed out waiting for the background work of lumesh to end');
}

const inOrder = (channels) => (i) => i % channels;
const randomOf = (channels) => () => Math.floor(Math.random() * channels);

/** In an offline fill, only this many of a channel's messages have a record each. A run must not displace more. */
const SEPARATE_MESSAGES = 20;

async function fillOffline(systems, channels, messages) {
  const [first, ...others] = systems;
  await first.fill(equalChannels(channels, messages), { separateMessages: SEPARATE_MESSAGES, compacts: true });
  for (const system of others) await system.fillLike(first);
  await Promise.all(systems.map((system) => system.startAll()));
  for (const system of systems) await system.settled();
}

async function fillByPublishing(system, channels, messages) {
  const count = Math.min(channels, system.maxChannels ?? channels);
  await connect(system);
  await publishInTurns([system], count * messages, inOrder(count), FILL_WINDOW);
}

/** Gives each channel its messages, and connects the publishers. lumesh is filled offline. */
async function fill(systems, channels, messages) {
  const offline = systems.filter((system) => system.fill);
  const online = systems.filter((system) => !system.fill);
  await Promise.all([
    fillOffline(offline, channels, messages),
    ...online.map((system) => fillByPublishing(system, channels, messages)),
  ]);
  for (const system of offline) await connect(system);
}

async function newAndExisting(systems) {
  const channels = scaled(100_000);
  for (const system of systems) await connect(system);
  const created = await costsOfPublishes(systems, channels, inOrder(channels));
  const existing = await costsOfPublishes(systems, scaled(150_000), randomOf(channels));
  return existing.map((costs, i) => ({ ...costs, newCpu: created[i].cpu }));
}

const NOT_FULL = { ...stored(UNLIMITED), name: 'lumesh, not full' };
const IN_TURNS =
  'All systems run at the same time with their default settings, and publish the same 128-byte messages in turns of 5,000, with 256 in flight.';
const COSTS = 'CPU time and bytes are the totals of three nodes, and memory is the highest of any node.';
const SETUP = 'The systems are set up as in [Durable publishes](#durable-publishes), and JetStream has one stream.';
const MEMORY = lower('Most anonymous memory of a node, MB');

const FILLED = 'The stores of lumesh are [filled offline](../bench/README.md#large-stores).';
const FULL_CHANNELS = 100_000;
/** Publishing more messages than this to JetStream would take longer than the measurement. */
const MAX_JETSTREAM_MESSAGES = 2_000_000;
/** The publishes stop this long before the erasure, so that no turn overlaps with it. */
const MARGIN_MS = ERASE_CYCLE_MS / 50;
const SMALL_STORE_BYTES = 2 ** 27;
const DAY_MS = 86_400_000;
const withCommas = (number) => number.toLocaleString('en-US');

/**
 * Returns the number of publishes between two erasures with the default settings. A store above 128 MiB is rewritten when
 * its garbage reaches that size and 25% of the store, and at least once a day.
 */
function publishesPerErasure(storeBytes, messages, publishesPerCycle) {
  if (storeBytes <= scaled(SMALL_STORE_BYTES)) return publishesPerCycle;
  const garbageBytes = Math.max(scaled(SMALL_STORE_BYTES), storeBytes / 4);
  return Math.min((messages * garbageBytes) / storeBytes, (publishesPerCycle * scaled(DAY_MS)) / ERASE_CYCLE_MS);
}

async function usageOfErasure(system, eraseAt) {
  await sleep(Math.max(0, eraseAt - MARGIN_MS - performance.now()));
  const [usage] = await usageDuring([system], async () => {
    await sleep(Math.max(0, eraseAt - performance.now()));
    await untilBelow(system, 'bytes', 200_000);
  });
  return usage;
}

/** Measures one erase cycle. The first system is the one that erases. */
async function fullCycle(systems, size) {
  const [channels, turn] = [scaled(FULL_CHANNELS), scaled(TURN_PUBLISHES)];
  await fill(systems, channels, size);
  const [{ diskBytes }] = await systems[0].settled();
  const eraseAt = performance.now() + ERASE_CYCLE_MS;
  await publishInTurns(systems, channels, inOrder(channels));
  let count = 0;
  const publishing = await usageDuring(systems, async () => {
    do {
      await publishInTurns(systems, turn, randomOf(channels));
      count += turn;
    } while (performance.now() < eraseAt - MARGIN_MS);
  });
  const erasing = await usageOfErasure(systems[0], eraseAt);
  const publishes = publishesPerErasure(diskBytes, channels * size, channels + count);
  // An erasure of one message shows the cost of rewriting the store. The rest is the cost of deleting the messages.
  let rewriting = erasing;
  if (publishes !== channels + count) {
    await publishInTurns([systems[0]], 1, inOrder(channels));
    rewriting = await usageOfErasure(systems[0], performance.now() + ERASE_CYCLE_MS);
  }
  // The first erasure also deletes the messages that the warm-up has displaced.
  const perPublish = (key) =>
    rewriting[key] / publishes + Math.max(0, erasing[key] - rewriting[key]) / (channels + count);
  return systems.map(({ peakBytes }, i) => ({
    cpu: publishing[i].cpu / count + (i === 0 ? perPublish('cpu') : 0),
    bytes: publishing[i].bytes / count + (i === 0 ? perPublish('bytes') : 0),
    memory: peakBytes / 1e6,
    ...(i === 0 && { publishCpu: publishing[i].cpu / count, eraseCpu: erasing.cpu / 1e6, publishes }),
  }));
}

const FULL_METHOD = `Every publish then displaces the oldest message of its channel. "lumesh, not full" starts with the same messages and removes none. One publish to each channel warms up the systems. They then publish to random channels, as in [Publishes to 100,000 inboxes](#publishes-to-100000-inboxes), until lumesh [erases](durability.md#erase-messages) the displaced messages, which is set to happen after 450 seconds. The cost of that erasure is divided among all publishes since the first. In release 0.7.0 and later, a store above 128 MiB is rewritten [less often](internals/storage-format.md#disk-space). A second erasure, of one message, then measures the cost of the rewrite, and that part is divided by the calculated number of publishes between two rewrites.`;

function full(size) {
  const subjects = Math.min(FULL_CHANNELS, MAX_JETSTREAM_MESSAGES / size);
  const startLimited = async () => Object.assign(await startJetStream(size, 1), { maxChannels: scaled(subjects) });
  const fewer = ` **JetStream has only ${withCommas(subjects)} subjects,** because filling it takes long.`;
  return {
    title: `Full inboxes of ${size} ${size === 1 ? 'message' : 'messages'}`,
    description: `${withCommas(FULL_CHANNELS)} channels are filled to their limit. ${FULL_METHOD}`,
    caveat: `${FILLED} JetStream's limit is \`max_msgs_per_subject\`.${subjects < FULL_CHANNELS ? fewer : ''}`,
    systems: [stored(size), NOT_FULL, { ...NATS, start: startLimited }],
    rounds: 1,
    metrics: {
      cpu: lower('CPU µs per publish', { aim: { limit: size === 100 ? 1.3 : 1.4, of: NOT_FULL.name } }),
      publishCpu: lower('CPU µs per publish, without the erasure'),
      eraseCpu: lower('CPU seconds of the erasure'),
      publishes: higher('Publishes per erasure'),
      bytes: lower('Bytes written per publish'),
      memory: MEMORY,
    },
    async runRounds(starts, rounds) {
      const results = [];
      while (results.length < rounds) results.push(await together((systems) => fullCycle(systems, size))(starts));
      return results;
    },
  };
}

const READ_MESSAGES = 2;
const READ_TURNS = 20;
const READ_WARM_UP_ROUNDS = 3;

async function reads(systems, rounds) {
  const channels = scaled(1_000_000);
  await fill(systems, channels, READ_MESSAGES);
  // After its start, lumesh verifies its store in the background.
  await untilBelow(systems[0], 'cpu', 300_000);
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
    return tallies.map(({ cpu, times }, i) => ({
      p50: percentile(times, 0.5),
      p99: percentile(times, 0.99),
      cpu: cpu / times.length,
      memory: systems[i].peakBytes / 1e6,
    }));
  };
  for (let i = 0; i < READ_WARM_UP_ROUNDS; i++) await measure();
  const results = [];
  while (results.length < rounds) results.push(await measure());
  for (const reader of readers) reader.close();
  return results;
}

export const INBOXES = {
  inboxes: {
    title: 'Publishes to 100,000 inboxes',
    description: `One message creates each of 100,000 durable channels. Another 150,000 then go to random channels. ${IN_TURNS} ${COSTS}`,
    caveat: SETUP,
    systems: [CURRENT, jetStream(UNLIMITED)],
    metrics: {
      cpu: lower('CPU µs per publish, existing channels', { aim: { limit: 0.8, of: PREVIOUS.name } }),
      bytes: lower('Bytes written per publish, existing channels', { aim: { limit: 0.5, of: PREVIOUS.name } }),
      newCpu: lower('CPU µs per publish, new channels', { aim: { limit: 1, of: PREVIOUS.name } }),
      memory: { ...MEMORY, aim: { limit: 300 } },
    },
    runTogether: together(newAndExisting),
  },
  'inboxes-full-100': full(100),
  'inbox-reads': {
    title: 'Reading one inbox among a million',
    description:
      'Each of 1 million durable channels has two messages of 128 bytes. One connection then reads random channels, one at a time. All systems run at the same time and read in turns of 100 channels, first 6,000 to warm up and then 2,000 in each round. The rounds use the same servers.',
    caveat: `${FILLED} JetStream is read with a batched direct get, which needs no consumer. Any replica can answer that request, so it can miss the newest messages, whereas the leader in lumesh first confirms its leadership with the other replicas.`,
    systems: [stored(UNLIMITED), jetStream(UNLIMITED)],
    metrics: { p50: lower('p50 ms'), p99: lower('p99 ms'), cpu: lower('CPU µs per read'), memory: MEMORY },
    runRounds: together(reads),
  },
};
