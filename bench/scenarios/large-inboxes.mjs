/** Publishes with keys to full inboxes, in stores that are twice as large as the memory of their nodes. */
import { execFileSync } from 'node:child_process';
import { renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { directoryBytes, newRetryKey, publishWhile, randomPayloads, retrying } from '../lib/durable-load.mjs';
import { higher, lower } from '../lib/measure.mjs';
import { limitMemory } from '../lib/memory-limit.mjs';
import { cpuOf, temporaryFolder } from '../lib/process.mjs';
import { startJetStream } from '../systems/durable.mjs';
import { LUMESH, NATS } from '../systems/index.mjs';
import { equalChannels, scaled, startStored } from '../systems/stored.mjs';

const NODES = 3;
const MEMORY_MIB = 512;
const CHANNELS = scaled(19_000);
const SIZE = 100;
const MESSAGE_BYTES = 500;
const WINDOW = 256;
/** A store deletes its displaced messages when they reach an eighth of the retained ones. A run measures two such periods. */
const WARM_UP_PUBLISHES = Math.ceil((CHANNELS * SIZE) / 7);
const PUBLISHES = Math.ceil((CHANNELS * SIZE) / 4);

const payload = randomPayloads(MESSAGE_BYTES);

/** Publishes `count` messages with keys, where `channelAt(i)` is the channel of a message. */
async function publish(system, count, channelAt) {
  const publisher = retrying(await system.writer());
  const writer = { ...publisher, send: (_, data, id) => publisher.send(channelAt(id), data, id, newRetryKey()) };
  publisher.onResult = (...result) => writer.onResult(...result);
  await publishWhile(writer, WINDOW, (sent) => sent < count, payload).finally(publisher.close);
}

/** Replaces a database with a copy that is written in the cgroup, because cached pages count against their first user. */
function copyInCgroup(directory, { wrapper: [command, ...args] }) {
  const [database, original] = [join(directory, 'db'), join(temporaryFolder(), 'db')];
  renameSync(database, original);
  execFileSync(command, [...args, 'cp', '-r', original, database]);
  rmSync(original, { recursive: true });
}

/** Returns the environment that selects the image's LevelDB, which is compiled unless the caller has selected a build. */
function patchedLevelDb() {
  if (process.env.CLASSIC_LEVEL_PREBUILD) return {};
  const folder = temporaryFolder();
  execFileSync(process.execPath, [new URL('../../bin/patch-leveldb.js', import.meta.url).pathname, folder]);
  return { CLASSIC_LEVEL_PREBUILD: folder };
}

async function startLimitedLumesh() {
  const env = patchedLevelDb();
  const limits = Array.from({ length: NODES }, () => limitMemory(MEMORY_MIB));
  const system = await startStored({ size: SIZE, settings: (node) => ({ wrapper: limits[node].wrapper, env }) });
  return {
    ...system,
    channels: CHANNELS,
    async fill() {
      const options = { separateMessages: SIZE, messageBytes: MESSAGE_BYTES, newKey: newRetryKey, compacts: true };
      await system.fill(equalChannels(CHANNELS, SIZE), options);
      for (const [node, limit] of limits.entries()) copyInCgroup(system.directories[node], limit);
      await system.startAll();
      await system.settled();
    },
    async stop() {
      await system.stop();
      for (const limit of limits) limit.remove();
    },
  };
}

async function startSmallerJetStream() {
  const system = await startJetStream(SIZE, 1);
  const channels = Math.ceil(CHANNELS / 5);
  return { ...system, channels, fill: () => publish(system, channels * SIZE, (i) => i % channels) };
}

async function run(start) {
  const system = await start();
  const { servers, channels, directories } = system;
  const randomChannel = () => Math.floor(Math.random() * channels);
  const writtenBytes = () => servers.reduce((sum, server) => sum + server.writtenBytes(), 0);
  let memory = 0;
  const sampler = setInterval(() => {
    memory = Math.max(memory, ...servers.map((server) => server.anonymousMemory() / 1e6));
  }, 100);
  try {
    await system.fill();
    await publish(system, WARM_UP_PUBLISHES, randomChannel);
    const before = { cpu: cpuOf(servers), bytes: writtenBytes(), time: performance.now() };
    await publish(system, PUBLISHES, randomChannel);
    return {
      written: (writtenBytes() - before.bytes) / NODES / PUBLISHES / 1000,
      cpu: (cpuOf(servers) - before.cpu) / PUBLISHES,
      rate: (1000 * PUBLISHES) / (performance.now() - before.time),
      memory,
      ...(directories && { stored: directoryBytes(directories[0]) / 1e6 }),
    };
  } finally {
    clearInterval(sampler);
    await system.stop();
  }
}

export const largeInboxes = {
  title: 'Full inboxes that exceed the memory',
  description:
    '19,000 channels each hold their limit of 100 messages of 500 bytes, and each of three nodes has 512 MiB, including its page cache. After a warm-up of 271,000 publishes, 475,000 go to random channels, with 256 in flight. Each has a retry key, or a message ID in JetStream. The figures include the deletions and compactions during that time. lumesh has the [patched LevelDB](../docs/installation.md#patch-leveldb-for-a-large-store) of the image.',
  caveat:
    'The stores of lumesh are [filled offline](README.md#large-stores), and keep the keys on disk. JetStream looks up its IDs in memory. **It has no memory limit and only 3,800 subjects,** because filling it takes long.',
  systems: [
    { ...LUMESH, start: startLimitedLumesh },
    { ...NATS, start: startSmallerJetStream },
  ],
  rounds: 1,
  metrics: {
    written: lower('KB written per publish, on each node', { aim: { limit: 15 } }),
    cpu: lower('CPU µs per publish, all nodes'),
    rate: higher('Publishes per second'),
    memory: lower('Most anonymous memory of a node, MB'),
    stored: lower('Size of a store at the end, MB'),
  },
  run,
};
