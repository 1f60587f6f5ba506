/** Sends one message to every user through a gateway, with network delay between the servers, and counts the deliveries. */
import { openCentrifugeDevice } from '../clients/steady-device.mjs';
import { repeat } from '../lib/device-workload.mjs';
import { higher, lower, quick } from '../lib/measure.mjs';
import { cpuOf, killAll, untilIdle } from '../lib/process.mjs';
import { startCentrifugoCluster, startLumeshCluster } from '../systems/device-clusters.mjs';
import { CENTRIFUGO, LUMESH } from '../systems/index.mjs';

const WARM_UP_USERS = quick ? 1000 : 20_000;
const USERS_PER_CALL = 1000;
const CALLS_IN_FLIGHT = 30;
const VARIANT = { protocols: [], hasPassword: true, roundTripMs: 2 };
const TEXT = 'x'.repeat(100);

/** Resolves with the number of calls that reported an error. */
async function sendCampaign(cluster, id, firstUser, users) {
  let failedCalls = 0;
  await repeat(users / USERS_PER_CALL, CALLS_IN_FLIGHT, async (call) => {
    const channels = Array.from({ length: USERS_PER_CALL }, (_, i) => `user:${firstUser + call * USERS_PER_CALL + i}`);
    await cluster.broadcast({ channels, data: { id, text: TEXT } }).catch(() => failedCalls++);
  });
  return failedCalls;
}

async function measure(cluster, users, onlineUsers) {
  const { servers, entry = servers[0] } = cluster;
  const deliveries = new Map();
  const delivered = (user) => deliveries.set(user, (deliveries.get(user) ?? 0) + 1);
  const devices = [];
  await repeat(onlineUsers, 20, async (i) => {
    const user = i * (users / onlineUsers);
    devices.push(await openCentrifugeDevice(cluster, user, { delivered, finished() {} }));
  });
  await sendCampaign(cluster, 0, users, WARM_UP_USERS);
  await untilIdle(servers);
  let peakBytes = entry.rss();
  const sampler = setInterval(() => {
    peakBytes = Math.max(peakBytes, entry.rss());
  }, 50);
  const [startedAt, cpu] = [performance.now(), cpuOf(servers)];
  const failedCalls = await sendCampaign(cluster, 1, 0, users);
  const seconds = (performance.now() - startedAt) / 1000;
  await untilIdle(servers);
  clearInterval(sampler);
  const result = {
    reached: [...deliveries.values()].filter((count) => count === 1).length,
    failedCalls,
    seconds,
    cpu: (cpuOf(servers) - cpu) / users,
    memory: peakBytes / 1e6,
  };
  for (const device of devices) device.close();
  await killAll(servers);
  await cluster.stopProxies();
  return result;
}

async function startWithGateway(variant) {
  const cluster = await startLumeshCluster(variant);
  const { server, publishers } = await cluster.startGateway();
  return { ...cluster, ...publishers, entry: server, servers: [...cluster.servers, server] };
}

const GATEWAY = { ...LUMESH, start: startWithGateway };

const scaled = (users) => (quick ? users / 20 : users);
const ratioAim = (limit) => ({ aim: { limit, of: CENTRIFUGO.name } });

const campaignOf = (kind, variant, { users = 200_000, online = 1000, seconds, cpu } = {}) => ({
  title: `A campaign to ${users.toLocaleString('en-US')} users, ${kind}`,
  description: `A backend sends one message to ${users.toLocaleString('en-US')} users, of whom ${online.toLocaleString('en-US')} are connected to three nodes. It keeps 30 broadcasts of 1,000 channels in flight, each with an idempotency key. lumesh receives them on a gateway, from lumesh-client with its defaults. A proxy adds a round trip of at least 2 ms between any two nodes.`,
  caveat:
    'Centrifugo receives the same calls on one of its three nodes, and the same proxy is in front of Redis. It stores every key in that one Redis server. lumesh replicates its keys, but stores none for an offline user without history.',
  systems: [GATEWAY, { ...CENTRIFUGO, start: startCentrifugoCluster }],
  metrics: {
    reached: higher(`Online users who received it exactly once, of ${online.toLocaleString('en-US')}`, {
      aim: { limit: scaled(online) },
    }),
    failedCalls: lower('Failed calls', { aim: { limit: 0 } }),
    seconds: lower('Duration, seconds', seconds),
    cpu: lower('CPU µs per user', cpu),
    memory: lower('Peak memory of the node that receives the calls, MB'),
  },
  run: async (start) => measure(await start({ ...VARIANT, ...variant }), scaled(users), scaled(online)),
});

export const CAMPAIGNS = {
  campaign: campaignOf('without history', { isLiveOnly: true }, { seconds: ratioAim(0.8), cpu: ratioAim(0.6) }),
  'campaign-online': campaignOf('of whom 10% are online', { isLiveOnly: true }, { users: 100_000, online: 10_000 }),
  'campaign-history': campaignOf('with history in memory', { isInMemory: true }),
  'campaign-durable': { ...campaignOf('with durable history', {}), systems: [GATEWAY], caveat: undefined },
};
