/** One durable channel for each user: publishes to new, existing and full inboxes. */
import { newRetryKey, publishWhile, retrying, smallPayload, untilAvailable } from '../lib/durable-load.mjs';
import { withStore } from '../lib/fill-stores.mjs';
import { lower } from '../lib/measure.mjs';
import { cpuOf, writtenBytesOf } from '../lib/process.mjs';
import { untilIdle } from '../lib/wait.mjs';
import { startBareDurable, startDurableLumesh, startJetStream } from '../systems/durable.mjs';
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
const stored = (size) => ({ ...LUMESH, start: () => startStored({ size }) });
const jetStream = (size) => ({ ...NATS, start: () => startJetStream(size, 1) });
const BARE = { name: 'Bare cluster', start: () => startBareDurable('bare-inboxes.mjs') };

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
async function publishInTurns(systems, count, channelAt, { window = WINDOW, newKey = newRetryKey } = {}) {
  for (let first = 0; first < count; first += TURN_PUBLISHES) {
    const channels = Array.from({ length: Math.min(TURN_PUBLISHES, count - first) }, (_, i) => channelAt(first + i));
    for (const system of systems) {
      const { publisher, maxChannels = Number.POSITIVE_INFINITY } = system;
      const writer = {
        ...publisher,
        send: (i, payload, id) => publisher.send(channels[i] % maxChannels, payload, id, newKey()),
      };
      publisher.onResult = (...result) => writer.onResult(...result);
      await publishWhile(writer, window, (sent) => sent < channels.length, smallPayload, channels.length);
      sampleMemory(system);
    }
  }
}

/** Returns each system's costs per publish, which include the work that it defers to the turns of the others. */
async function costsOfPublishes(systems, count, channelAt, options) {
  const usage = await usageDuring(systems, () => publishInTurns(systems, count, channelAt, options));
  return usage.map(({ cpu, bytes }, i) => ({
    cpu: cpu / count,
    bytes: bytes / count,
    memory: systems[i].peakBytes / 1e6,
  }));
}

const inOrder = (channels) => (i) => i % channels;
const randomOf = (channels) => () => Math.floor(Math.random() * channels);

/** In an offline fill, only this many of a channel's messages have a record each. A run must not displace more. */
const SEPARATE_MESSAGES = 20;

async function fillOffline(systems, channels, messages) {
  const [first, ...others] = systems;
  const options = { separateMessages: SEPARATE_MESSAGES, newKey: newRetryKey, compacts: true };
  await first.fill(equalChannels(channels, messages), options);
  for (const system of others) await system.fillLike(first);
  await Promise.all(systems.map((system) => system.startAll()));
  for (const system of systems) await system.settled();
}

async function fillByPublishing(system, channels, messages) {
  const count = Math.min(channels, system.maxChannels ?? channels);
  await connect(system);
  await publishInTurns([system], count * messages, inOrder(count), { window: FILL_WINDOW });
}

/** Gives each channel its messages, and connects the publishers. lumesh is filled offline. */
async function fill(systems, channels, messages) {
  const offline = systems.filter((system) => system.fill);
  const online = systems.filter((system) => !system.fill);
  await Promise.all([
    fillOffline(offline, channels, messages),
    ...online.map((system) => fillByPublishing(system, channels, messages)),
  ]);
  // lumesh verifies its store in the background after its start.
  for (const system of offline) await connect(system).then(() => untilIdle(system.servers, () => sampleMemory(system)));
}

async function newAndExisting(systems) {
  const channels = scaled(100_000);
  for (const system of systems) await connect(system);
  // Without a warm-up, the cost of the new channels would include the JIT compilation of a node that has just started.
  const warmUpChannels = scaled(20_000);
  await publishInTurns(systems, 2 * warmUpChannels, (i) => channels + (i % warmUpChannels));
  const created = await costsOfPublishes(systems, channels, inOrder(channels));
  const existing = await costsOfPublishes(systems, scaled(150_000), randomOf(channels));
  const keyless = await costsOfPublishes(systems, scaled(100_000), randomOf(channels), { newKey: () => null });
  return existing.map((costs, i) => ({ ...costs, newCpu: created[i].cpu, keylessCpu: keyless[i].cpu }));
}

const NOT_FULL = { ...stored(UNLIMITED), name: 'lumesh, not full' };
const IN_TURNS =
  'All systems run at the same time with their default settings, and publish the same 128-byte messages in turns of 5,000, with 256 in flight. Each has a retry key, which JetStream receives as `Nats-Msg-Id`.';
const COSTS = 'CPU time and bytes are the totals of three nodes, and memory is the highest of any node.';
const SETUP = 'The systems are set up as in [Durable publishes](#durable-publishes), and JetStream has one stream.';
const MEMORY = lower('Most anonymous memory of a node, MB');

const FILLED = 'The stores of lumesh are [filled offline](README.md#large-stores).';
const FULL_SIZE = 100;
/** A large store is rewritten when its garbage reaches this share of its messages. */
const GARBAGE_SHARE = 1 / 4;

/** Resolves with the CPU time and the bytes that this process uses while `action` runs. */
async function ownUsageDuring(action) {
  const [cpu, bytes] = [process.cpuUsage(), writtenBytesOf(process.pid)];
  await action();
  const { user, system } = process.cpuUsage(cpu);
  return { cpu: user + system, bytes: writtenBytesOf(process.pid) - bytes };
}

/**
 * Resolves with the cost of erasure per publish, for all nodes. Running nodes would erase only after millions of publishes,
 * so this stops them and runs the two steps on the store of one.
 */
async function costsOfErasure(system, { displaced, retained }) {
  system.publisher.close();
  await system.kill();
  return withStore(system.directories[0], async ({ maintenance }) => {
    await maintenance.scrub();
    const deleting = await ownUsageDuring(() => maintenance.sweep());
    const rewriting = await ownUsageDuring(() => maintenance.compactor.compact(() => false));
    const perPublish = (key) =>
      system.servers.length * (deleting[key] / displaced + rewriting[key] / (GARBAGE_SHARE * retained));
    return { cpu: perPublish('cpu'), bytes: perPublish('bytes') };
  });
}

/** The first system is the one that erases. */
async function fullInboxes(systems, rounds) {
  const [channels, count] = [scaled(100_000), scaled(40_000)];
  await fill(systems, channels, FULL_SIZE);
  await publishInTurns(systems, channels, inOrder(channels));
  const results = [];
  while (results.length < rounds) results.push(await costsOfPublishes(systems, count, randomOf(channels)));
  const messages = { displaced: channels + rounds * count, retained: channels * FULL_SIZE };
  const erasure = await costsOfErasure(systems[0], messages);
  return results.map(([{ cpu, bytes, memory }, ...others]) => [
    { cpu: cpu + erasure.cpu, bytes: bytes + erasure.bytes, memory, erasure: erasure.cpu },
    ...others,
  ]);
}

const startFullJetStream = async () =>
  Object.assign(await startJetStream(FULL_SIZE, 1), { maxChannels: scaled(20_000) });

export const INBOXES = {
  inboxes: {
    title: 'Publishes to 100,000 inboxes',
    description: `After a warm-up of 40,000 messages to 20,000 other channels, one message creates each of 100,000 durable channels. Another 150,000 then go to random channels. ${IN_TURNS} A last 100,000 have no key. ${COSTS}`,
    caveat: `${SETUP} The bare cluster shows the lowest possible cost on Node.js. It appends each batch to one file on all three nodes, has its index and keys only in memory, and has no delivery, retention or failover.`,
    systems: [CURRENT, jetStream(UNLIMITED), BARE],
    metrics: {
      cpu: lower('CPU µs per publish, existing channels'),
      keylessCpu: lower('CPU µs per publish, existing channels, without a key'),
      bytes: lower('Bytes written per publish, existing channels'),
      newCpu: lower('CPU µs per publish, new channels'),
      memory: { ...MEMORY, aim: { limit: 300 } },
    },
    runTogether: together(newAndExisting),
  },
  'inboxes-full-100': {
    title: 'Full inboxes of 100 messages',
    description:
      '100,000 channels are filled to their limit, so every publish displaces a message. "lumesh, not full" starts with the same messages and removes none. After one publish to each channel, each round sends 40,000 to random channels on the same servers. The cost of [erasure](../docs/durability.md#erase-messages) is then measured once, on the store of one stopped node, and added to each round for all three. It consists of deleting the displaced messages and of one rewrite of the store per 2.5 million publishes. Below 29 publishes per second, the daily rewrite comes earlier, so each publish costs more.',
    caveat: `${FILLED} JetStream's limit is \`max_msgs_per_subject\`. **JetStream has only 20,000 subjects,** because filling it takes long. With \`--against\`, the figures of the earlier release do not include the erasure.`,
    systems: [stored(FULL_SIZE), NOT_FULL, { ...NATS, start: startFullJetStream }],
    metrics: {
      cpu: lower('CPU µs per publish', { aim: { limit: 1.3, of: NOT_FULL.name } }),
      erasure: lower('CPU µs per publish for the erasure alone'),
      bytes: lower('Bytes written per publish'),
      memory: MEMORY,
    },
    runRounds: together(fullInboxes),
  },
};
