/** Durable history that is larger than memory: memory use, restarts, copies between nodes, and retention. */
import { rmSync } from 'node:fs';
import {
  CHANNELS,
  directoryBytes,
  publishDuring,
  publishWhile,
  randomPayloads,
  retrying,
  smallPayload,
  untilAvailable,
} from '../lib/durable-load.mjs';
import { sleep } from '../lib/fanout.mjs';
import { lower } from '../lib/measure.mjs';
import { cpuOf } from '../lib/process.mjs';
import { waitFor } from '../lib/wait.mjs';
import { using } from '../lib/workloads.mjs';
import { LUMESH } from '../systems/index.mjs';
import { equalChannels, scaled, startStored } from '../systems/stored.mjs';

const LIMIT_MS = 28 * 60_000;
const WINDOW = 256;
const MIB = 2 ** 20;

const withCluster = (run, options) => () => using(() => startStored(options), run, LIMIT_MS);
const secondsSince = (began) => (performance.now() - began) / 1000;
const prefixed = (prefix, values) => Object.fromEntries(Object.entries(values).map(([k, v]) => [`${prefix} ${k}`, v]));

function expectAtLeast(what, found, expected) {
  if (!(found >= expected)) throw new Error(`expected at least ${expected} ${what}, found ${found}`);
}

/** Starts the killed nodes, and returns the time until 1,000 channels have acknowledged a publish. */
async function coldStart(system, storedMessages) {
  const began = performance.now();
  await system.startAll();
  const writer = await system.writer();
  const lowestOffset = await untilAvailable(writer);
  const seconds = secondsSince(began);
  writer.close();
  expectAtLeast('earlier messages in each channel', lowestOffset - 1, storedMessages);
  return seconds;
}

/** Compares a cold start with `channels` channels of `messages` messages with an empty one. */
async function fillAndStart(system, channels, messages) {
  await system.kill();
  const emptySeconds = await coldStart(system, 0);
  // The filled cluster must be a new one, because the empty start has created channels.
  await system.kill();
  for (const directory of system.directories) rmSync(directory, { recursive: true });
  await system.startAll();
  await system.fill(equalChannels(channels, messages));
  const began = performance.now();
  const seconds = await coldStart(system, messages);
  for (const { entries } of await system.settled()) expectAtLeast('stored messages', entries, channels * messages);
  return { emptySeconds, seconds, startRatio: seconds / emptySeconds, settleSeconds: secondsSince(began) };
}

async function manyMessages(system) {
  const start = await fillAndStart(system, CHANNELS, scaled(20_000));
  const writer = retrying(await system.writer());
  await publishWhile(writer, WINDOW, (sent) => sent < scaled(100_000));
  writer.close();
  return { ...start, memory: system.peakMemory() };
}

async function manyChannels(system) {
  const channels = Math.max(CHANNELS, scaled(1_000_000));
  const start = await fillAndStart(system, channels, 1);
  const writer = await system.writer();
  const began = performance.now();
  const publishes = await publishDuring(
    writer,
    () => Math.floor(Math.random() * channels),
    async () => {
      await system.servers[2].stop('SIGTERM', LIMIT_MS);
      await sleep(2000);
      await system.startNode(2);
      await system.settled();
    },
  );
  writer.close();
  const received = (await system.metric(2, 'peer_received_bytes_total')) / 1e6;
  const restart = { ...publishes, received, seconds: secondsSince(began), cpu: system.servers[2].cpu() / 1e6 };
  return { ...start, ...prefixed('restart', restart), memory: system.peakMemory() };
}

/** Returns a channel that the fourth node leads once it has joined, so that it serves the channel during the copy. */
async function channelOfFourthNode() {
  const { ringOf } = await import('../../dist/src/core/history/durable/model/roster.js');
  const members = [1, 2, 3, 4].map((node) => ({ nodeId: `bench-${node}`, diskId: `disk-${node}`, zone: '' }));
  const ring = ringOf({ members, replicas: 3 });
  const isMatch = (channel) => ring.replicas(`orders.${channel}`).join() === 'bench-4,bench-2,bench-3';
  return Array.from({ length: CHANNELS }, (_, channel) => channel).find(isMatch);
}

async function copies(system) {
  const channel = await channelOfFourthNode();
  const messages = scaled(2e9 / 128);
  await system.fill([[channel, messages]]);
  await system.startAll();
  await system.settled();
  const writer = await system.writer();
  const copyTo = async (node, prepare) => {
    const began = performance.now();
    let cpu = 0;
    const publishes = await publishDuring(
      writer,
      () => channel,
      async () => {
        await prepare();
        await system.startNode(node);
        const before = cpuOf(system.servers);
        const hasAll = async () => (await system.metric(node, 'history_entries')) >= messages;
        await waitFor('the copy', hasAll, 500, LIMIT_MS);
        await system.settled(4);
        cpu = (cpuOf(system.servers) - before) / 1e6;
      },
    );
    return { ...publishes, seconds: secondsSince(began), cpu };
  };
  const add = await copyTo(3, async () => {});
  const replace = await copyTo(2, async () => {
    await system.servers[2].stop('SIGTERM', LIMIT_MS);
    rmSync(system.directories[2], { recursive: true });
  });
  writer.close();
  return { ...prefixed('add', add), ...prefixed('replace', replace), memory: system.peakMemory() };
}

/** Publishes `messages` messages to `channels` channels, and returns the highest memory use. */
const memoryAfter = (messages, channels, payload) =>
  withCluster(
    async (system) => {
      const writer = retrying(await system.writer());
      await publishWhile(writer, WINDOW, (sent) => sent < messages, payload, channels);
      writer.close();
      for (const { entries } of await system.settled()) expectAtLeast('stored messages', entries, messages);
      return system.peakMemory();
    },
    { settings: { historyBytes: '32MB' } },
  )();

async function smallLimit() {
  const large = await memoryAfter(scaled(600e6 / 4000), CHANNELS, randomPayloads(4000));
  return { large, many: await memoryAfter(scaled(300_000), scaled(300_000), smallPayload) };
}

const RETENTION = { seconds: scaled(600), ttlSeconds: Math.max(2, scaled(60)), perSecond: 10_000 };

async function steadyRetention(system) {
  const writer = retrying(await system.writer());
  const peaks = { disk: 0, live: 0, share: 0 };
  const began = performance.now();
  let published = 0;
  for (let second = 1; secondsSince(began) < RETENTION.seconds; second++) {
    published += (await publishWhile(writer, WINDOW, (sent) => sent < RETENTION.perSecond)).length;
    // The live bytes come from the publisher, so messages that expire late count against the result.
    const live = 128 * published * Math.min(1, RETENTION.ttlSeconds / secondsSince(began));
    const disk = Math.max(...system.directories.map(directoryBytes));
    peaks.disk = Math.max(peaks.disk, disk / 1e6);
    peaks.live = live / 1e6;
    peaks.share = Math.max(peaks.share, disk / (2 * live + 256 * MIB));
    await sleep(Math.max(0, began + 1000 * second - performance.now()));
  }
  writer.close();
  return { ...peaks, published: (128 * published) / 1e6, memory: system.peakMemory() };
}

const FILLED = 'The stores are [filled offline](README.md#large-stores).';
const MEMORY = lower('Most anonymous memory of a node, MB', { aim: { limit: 400 } });
const START = {
  emptySeconds: lower('Seconds for an empty cold start'),
  seconds: lower('Seconds for a cold start'),
  startRatio: lower('Cold start, as a multiple of an empty one', { aim: { limit: 1.5 } }),
  settleSeconds: lower('Seconds until all replicas are compared'),
};
const disruption = (prefix, during) => ({
  [`${prefix} failed`]: lower(`Failed publishes ${during}`, { aim: { limit: 0 } }),
  [`${prefix} slowest`]: lower(`Slowest publish ${during}, ms`, { aim: { limit: 1000 } }),
  [`${prefix} seconds`]: lower(`Seconds until settled ${during}`),
});
const scenario = (fields) => ({ systems: [LUMESH], rounds: 1, ...fields });

export const STORED = {
  'stored-messages': scenario({
    title: '20 million stored messages',
    description: `Three nodes each store 20 million messages of 128 bytes in 1,000 channels. A cold start ends when every channel has acknowledged a publish. The nodes then accept 100,000 more messages. ${FILLED}`,
    metrics: { memory: MEMORY, ...START },
    run: withCluster(manyMessages),
  }),
  'stored-channels': scenario({
    title: '1 million stored channels',
    description: `Three nodes each store 1 million channels with one message of 128 bytes. A cold start ends when 1,000 of them have acknowledged a publish. One node is then stopped for 2 seconds and started again, while 100 messages per second are published to random channels. ${FILLED}`,
    metrics: {
      memory: MEMORY,
      ...START,
      ...disruption('restart', 'during a restart'),
      'restart received': lower('MB that the restarted node receives', { aim: { limit: 10 } }),
    },
    run: withCluster(manyChannels),
  }),
  'stored-copy': scenario({
    title: 'Copying a 2 GB channel',
    description: `Three nodes store one channel with 2 GB of 128-byte messages, which receives 100 more per second. A fourth node joins and becomes the channel's leader. Then another replica is stopped and returns with an empty disk. ${FILLED}`,
    metrics: { ...disruption('add', 'with a new node'), ...disruption('replace', 'with a new disk'), memory: MEMORY },
    run: withCluster(copies),
  }),
  'stored-small-limit': scenario({
    title: 'Durable history with a small memory limit',
    description:
      'Three nodes run with `historyBytes: 32MB`. One cluster receives 600 MB of 4 KB messages in 1,000 channels, and another receives one message of 128 bytes in each of 300,000 channels.',
    metrics: {
      large: { ...MEMORY, label: 'Most anonymous memory with 600 MB of messages, MB' },
      many: { ...MEMORY, label: 'Most anonymous memory with 300,000 channels, MB' },
    },
    run: smallLimit,
  }),
  'stored-retention': scenario({
    title: 'Ten minutes of retention',
    description:
      '1,000 durable channels retain their messages for 60 seconds, while up to 10,000 messages of 128 bytes per second are published for ten minutes, as fast as the nodes accept them. The live bytes are the payloads of the last 60 seconds.',
    metrics: {
      published: lower('MB published'),
      live: lower('Live MB'),
      disk: lower('Largest data directory, MB'),
      share: lower('Largest share of twice the live bytes plus 256 MiB', { aim: { limit: 1 } }),
      memory: MEMORY,
    },
    run: withCluster(steadyRetention, { ttlSeconds: RETENTION.ttlSeconds }),
  }),
};
