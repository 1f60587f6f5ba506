/** How one tenant's flood affects the publishes of the other tenants, with and without `groupLimit`. */
import { Agent, request } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { higher, lower, percentile, quick } from '../lib/measure.mjs';
import { OfferedLoad } from '../lib/offered-load.mjs';
import { killAll, temporaryFolder } from '../lib/process.mjs';
import { using } from '../lib/workloads.mjs';
import { startLumesh } from '../systems/lumesh.mjs';

const NODES = 3;
const OTHER_TENANTS = 99;
const OTHERS_PER_SECOND = 200;
const BATCH = quick ? 100 : 1000;
const MULTIPLE = 10;
const LIMIT = 100;
const TURNS = quick ? 1 : 4;
const DATA = 'x'.repeat(64);
const WITH_LIMIT = {
  groupLimit: JSON.stringify({ perSecond: LIMIT, overrides: [{ groups: ['unlimited'], perSecond: 0 }] }),
};

const duration = (seconds) => (quick ? 1 : seconds);

async function startCluster(settings) {
  const history = JSON.stringify([{ channels: ['*'], size: 100, ttlSeconds: 3600, durable: true }]);
  const cluster = await startLumesh(NODES, () => ({
    'cluster.profile': 'lan',
    'storage.directory': temporaryFolder(),
    history,
    ...settings,
  }));
  return { ...cluster, stop: () => killAll(cluster.servers) };
}

/** Returns a function that posts a body to the nodes in turn, without retries, and resolves with true for status 200. */
function caller({ apis }, method) {
  const agent = new Agent({ keepAlive: true, timeout: 4000 });
  const options = { agent, host: '127.0.0.1', method: 'POST', path: `/v2/${method}` };
  const headers = { 'content-type': 'application/json' };
  let calls = 0;
  return (body) =>
    new Promise((resolve) => {
      const respond = (response) => response.resume().on('close', () => resolve(response.statusCode === 200));
      request({ ...options, headers, port: apis[calls++ % apis.length] }, respond)
        .on('error', () => resolve(false))
        .end(body);
    });
}

function batchesOf(system, tenant) {
  const publishes = Array.from({ length: BATCH }, (_, user) => ({ channel: `${tenant}:user.${user}`, data: DATA }));
  const [post, body] = [caller(system, 'batch'), Buffer.from(JSON.stringify({ publishes }))];
  return new OfferedLoad(() => post(body));
}

function otherTenants(system) {
  const post = caller(system, 'publish');
  let sent = 0;
  return async () => {
    const channel = `tenant${sent % OTHER_TENANTS}:user.${sent++ % 5}`;
    const startedAt = performance.now();
    return (await post(JSON.stringify({ channel, data: DATA }))) ? performance.now() - startedAt : null;
  };
}

/** Adds the delay of each publish of the other tenants to `delays`, or null if it failed, while `flood` runs. */
async function observe(publish, seconds, delays, flood) {
  const others = new OfferedLoad(async () => {
    delays.push(await publish());
    return true;
  });
  await Promise.all([others.offer(OTHERS_PER_SECOND, seconds), flood?.load.offer(flood.rate, seconds)]);
  while (others.pending + (flood?.load.pending ?? 0) > 0) await sleep(20);
}

const lostOf = (delays) => delays.filter((ms) => ms === null).length;
const quantileOf = (delays, fraction) =>
  percentile(
    delays.filter((ms) => ms !== null),
    fraction,
  ) ?? 0;

async function measure(system, hasLimit) {
  const publish = otherTenants(system);
  const [unlimited, limited] = [batchesOf(system, 'unlimited'), batchesOf(system, 'limited')];
  await unlimited.saturate(NODES, duration(4));
  const capacity = BATCH * (await unlimited.saturate(2 * NODES, duration(4)));
  const rate = quick ? 20 : (MULTIPLE * capacity) / BATCH;
  const [quiet, withLimit, withoutLimit] = [[], [], []];
  // The nodes compile the path of a refusal, and compact what the capacity run has stored.
  await observe(publish, duration(12), [], hasLimit ? { load: limited, rate } : null);
  for (let turn = 0; hasLimit && turn < TURNS; turn++) {
    await observe(publish, duration(3), quiet, null);
    await observe(publish, duration(3), withLimit, { load: limited, rate });
  }
  // The flood must outlast the 8 seconds after which a waiting batch is refused.
  await observe(publish, duration(12), withoutLimit, { load: unlimited, rate });
  const result = { capacity, lost: lostOf(withoutLimit), p50: quantileOf(withoutLimit, 0.5) };
  if (!hasLimit) return result;
  const [quietP99, limitP99] = [quantileOf(quiet, 0.99), quantileOf(withLimit, 0.99)];
  return { ...result, lostWithLimit: lostOf(withLimit), quietP99, limitP99, ratio: limitP99 / quietP99 };
}

export const tenants = {
  title: 'One tenant floods the cluster',
  description: `Three nodes with disks serve 100 tenants through one API user. ${OTHER_TENANTS} of them publish ${OTHERS_PER_SECOND} durable messages per second in all, over HTTP and without retries. One offers ${MULTIPLE} times the cluster's capacity in batches of 1,000 channels, without waiting for responses. With a \`groupLimit\` of ${LIMIT}, four floods of 3 seconds alternate with quiet periods. A flood without a limit then lasts 12 seconds.`,
  systems: [
    { name: 'lumesh', start: (settings) => startCluster({ channelGroups: '["{group}:*"]', ...settings }) },
    { name: 'lumesh, without groups', start: () => startCluster({}) },
  ],
  metrics: {
    capacity: higher('Capacity, publishes per second'),
    lost: lower('Without a limit: failed publishes of the others', { aim: { limit: 0 } }),
    p50: lower('Without a limit: median delay of the others, ms'),
    lostWithLimit: lower('With a limit: failed publishes of the others', { aim: { limit: 0 } }),
    quietP99: lower('Quiet cluster: p99, ms'),
    limitP99: lower('With a limit: p99 of the others, ms'),
    ratio: lower('With a limit: p99 as a multiple of the quiet one', { aim: { limit: 2 } }),
  },
  run(start, name) {
    // An earlier release has no `groupLimit`.
    const hasLimit = name === 'lumesh';
    return using(
      () => start(hasLimit ? WITH_LIMIT : {}),
      (system) => measure(system, hasLimit),
      180_000,
    );
  },
};
