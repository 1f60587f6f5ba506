/** Publishing on history channels while a node joins the cluster and then leaves it. */
import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { publishRequest } from '../clients/grpc.mjs';
import { RawClient } from '../clients/websocket.mjs';
import { lower, quick } from '../lib/measure.mjs';
import { freePort, killAll } from '../lib/process.mjs';
import { publishAll } from '../lib/publish-flood.mjs';
import { LUMESH } from '../systems/index.mjs';
import { startLumesh } from '../systems/lumesh.mjs';

const CHANNELS = Number(process.env.BENCH_HANDOVER_CHANNELS ?? (quick ? 1000 : 100_000));
const ACTIVE_CHANNELS = 100;
/** Each tick publishes to this many active channels in turn, and to one idle channel. */
const ACTIVE_PER_TICK = 9;
const TICK_MS = 10;
const PAYLOAD = 'x'.repeat(128);
const SETTINGS = { history: '[{channels: ["kept.*"], size: 100}]', 'cluster.profile': 'lan' };
const REPLICAS = 3;
const TIMEOUT_MS = 120_000;

const channelAt = (index) => `kept.${index}`;

/** Opens a WebSocket API connection. `call` resolves with the response, and `onEvent` receives the messages. */
async function openApi(port, onEvent = () => {}) {
  const client = await RawClient.open({ port, path: '/ws/v1' });
  const waiting = new Map();
  let lastId = 0;
  client.onMessage = (_client, buffer, start, end) => {
    const message = JSON.parse(buffer.toString('utf8', start, end));
    if (message.e !== undefined) return onEvent(message);
    waiting.get(message.i)(message);
    waiting.delete(message.i);
  };
  const call = (m, p) =>
    new Promise((resolve) => {
      waiting.set(++lastId, resolve);
      client.send(JSON.stringify({ m, p, i: lastId }));
    });
  return { call, close: () => client.close() };
}

async function until(what, isDone) {
  const deadline = performance.now() + TIMEOUT_MS;
  while (!(await isDone())) {
    if (performance.now() > deadline) throw new Error(`timed out waiting for ${what}`);
    await sleep(200);
  }
}

/** Returns the sum of a metric over the nodes. */
async function metricSum(apis, name) {
  const texts = await Promise.all(apis.map(async (port) => (await fetch(`http://127.0.0.1:${port}/metrics`)).text()));
  const samples = texts.join('\n').matchAll(new RegExp(`^lumesh_${name}(?:\\{.*\\})? (\\S+)$`, 'gm'));
  return [...samples].reduce((sum, [, value]) => sum + Number(value), 0);
}

/** Publishes at a fixed rate and records each publish's latency and deliveries. */
async function startTraffic(apis) {
  const traffic = { longestMs: 0, failed: 0, lost: 0, duplicated: 0 };
  /** The number of deliveries of each message on an active channel. */
  const deliveries = new Map();
  const subscriber = await openApi(apis[1], ({ p }) => {
    if (deliveries.has(p?.d)) deliveries.set(p.d, deliveries.get(p.d) + 1);
  });
  await subscriber.call('mesh.subscribe', { c: Array.from({ length: ACTIVE_CHANNELS }, (_, i) => channelAt(i)) });
  const publisher = await openApi(apis[0]);
  let sent = 0;
  let answered = 0;
  const publish = async (index) => {
    const data = `${sent++} ${PAYLOAD}`.slice(0, PAYLOAD.length);
    if (index < ACTIVE_CHANNELS) deliveries.set(data, 0);
    const began = performance.now();
    const { E: error, r: result } = await publisher.call('mesh.publish', { c: channelAt(index), d: data });
    traffic.longestMs = Math.max(traffic.longestMs, performance.now() - began);
    if (error || result.f > 0) traffic.failed++;
    answered++;
  };
  let turn = 0;
  const timer = setInterval(() => {
    for (let i = 0; i < ACTIVE_PER_TICK; i++) publish(turn++ % ACTIVE_CHANNELS);
    publish(ACTIVE_CHANNELS + Math.floor(Math.random() * (CHANNELS - ACTIVE_CHANNELS)));
  }, TICK_MS);
  traffic.takeLongestMs = () => {
    const { longestMs } = traffic;
    traffic.longestMs = 0;
    return longestMs;
  };
  traffic.stop = async () => {
    clearInterval(timer);
    await until('the last publishes', () => answered === sent);
    await sleep(200);
    for (const count of deliveries.values()) {
      if (count === 0) traffic.lost++;
      else traffic.duplicated += count - 1;
    }
    publisher.close();
    subscriber.close();
  };
  return traffic;
}

/** Starts a node and adds its address to `seeds`. */
async function startNode(seeds) {
  const port = await freePort();
  const identity = { 'node.id': `bench-${seeds.length + 1}`, 'cluster.port': port, 'cluster.seeds': seeds.join(',') };
  const { servers, apis, grpcs } = await startLumesh(1, { ...SETTINGS, ...identity });
  seeds.push(`127.0.0.1:${port}`);
  return { server: servers[0], api: apis[0], grpc: grpcs[0] };
}

async function run() {
  const seeds = [];
  const nodes = [await startNode(seeds), await startNode(seeds), await startNode(seeds)];
  const apis = nodes.map(({ api }) => api);
  const requests = Array.from({ length: CHANNELS }, (_, i) => publishRequest(channelAt(i), PAYLOAD));
  await publishAll(nodes[0].grpc, requests, (sent) => sent >= CHANNELS, 256);
  const traffic = await startTraffic(apis);
  await sleep(quick ? 200 : 1000);
  traffic.takeLongestMs();

  const isPlaced = async (ports) =>
    (await metricSum(ports, 'history_streams')) === REPLICAS * CHANNELS &&
    (await metricSum(ports, 'history_leading')) === CHANNELS;
  const joiner = await startNode(seeds);
  const joinedAt = performance.now();
  await until(
    'the transfer to the new node',
    async () => (await metricSum([joiner.api], 'history_streams')) > CHANNELS / 2 && isPlaced([...apis, joiner.api]),
  );
  const joinSeconds = (performance.now() - joinedAt) / 1000;
  const joinStallMs = traffic.takeLongestMs();

  const leftAt = performance.now();
  // `Server.stop` would kill the node if the transfer took more than a few seconds.
  process.kill(joiner.server.pid, 'SIGTERM');
  await until('the node to exit', () => !existsSync(`/proc/${joiner.server.pid}`));
  await until('the transfer from the node that left', () => isPlaced(apis));
  const leaveSeconds = (performance.now() - leftAt) / 1000;
  // The node's exit changes the view once more.
  await sleep(quick ? 200 : 2000);
  await traffic.stop();
  const { longestMs: leaveStallMs, failed, lost, duplicated } = traffic;
  const resets = await metricSum(apis, 'history_roots_total');
  // The last nodes have nowhere to transfer their history.
  await killAll(nodes.map(({ server }) => server));
  if (resets > 0) throw new Error(`${resets} channels had their history reset`);
  return { joinStallMs, leaveStallMs, failed, lost, duplicated, joinSeconds, leaveSeconds };
}

export const handover = {
  title: 'History during a join and a leave',
  description:
    'Three nodes store 100,000 channels with one 128-byte message each. A fourth node joins and then leaves gracefully. Meanwhile, 100 subscribed channels receive 900 publishes per second, and random idle channels receive 100.',
  systems: [LUMESH],
  metrics: {
    joinStallMs: lower('Slowest publish during the join, ms', { aim: { limit: 500 } }),
    leaveStallMs: lower('Slowest publish during the leave, ms', { aim: { limit: 500 } }),
    failed: lower('Failed publishes', { aim: { limit: 0 } }),
    lost: lower('Lost deliveries'),
    duplicated: lower('Duplicated deliveries'),
    joinSeconds: lower('Transfer to the joining node, s'),
    leaveSeconds: lower('Transfer from the leaving node, s'),
  },
  run,
};
