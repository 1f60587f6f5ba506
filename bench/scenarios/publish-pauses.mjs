/** The time for which a durable channel acknowledges no publishes after one of three nodes fails or stops. */
import { setTimeout as sleep } from 'node:timers/promises';
import { smallPayload, untilAvailable } from '../lib/durable-load.mjs';
import { lower, quick } from '../lib/measure.mjs';
import { freezeFor, killAll } from '../lib/process.mjs';
import { waitFor } from '../lib/wait.mjs';
import { startJetStream } from '../systems/durable.mjs';
import { LUMESH, NATS } from '../systems/index.mjs';
import { startStored } from '../systems/stored.mjs';

const NODES = 3;
/** With this many channels, every node is likely to lead one. */
const CHANNELS = 12;
const RETAINED = 1000;
const INTERVAL_MS = 20;
/** A lumesh node that has just started was busy, and is therefore slower to suspect others. */
const IDLE_MS = quick ? 0 : 7000;
const WARM_UP_MS = 1000;
const MIN_OBSERVATION_MS = quick ? 1000 : 6000;
const TIMEOUT_MS = 60_000;
const PAUSE_MS = 1000;

const FAULTS = {
  kill: (server) => server.stop('SIGKILL'),
  freeze: (server) => process.kill(server.pid, 'SIGSTOP'),
  pause: (server) => freezeFor(server, PAUSE_MS),
  stop: (server, { stopSignal }) => server.stop(stopSignal, TIMEOUT_MS),
};

async function startLumeshCluster() {
  const system = await startStored({ size: RETAINED });
  const leaderOf = async (_, channel) => {
    const body = JSON.stringify({ channel: `orders.${channel}` });
    const response = await fetch(`http://127.0.0.1:${system.apis[0]}/v2/channels.get`, { method: 'POST', body });
    const { history } = await response.json();
    return Number(history.replicas[0].node.slice('bench-'.length)) - 1;
  };
  return { ...system, stopSignal: 'SIGTERM', leaders: () => Promise.all(Array.from({ length: CHANNELS }, leaderOf)) };
}

/** SIGUSR2 starts the lame duck mode, in which a server hands over its streams before it exits. */
const startNatsCluster = async () => ({ ...(await startJetStream(RETAINED, CHANNELS)), stopSignal: 'SIGUSR2' });

/**
 * Publishes to the channels without waiting for responses, so that no client timeout affects the result. Resolves with the
 * longest interval between two acknowledgements of each channel after the fault, in milliseconds.
 */
async function longestPauses(writer, channels, causeFault) {
  const acknowledgedAt = channels.map(() => performance.now());
  const pauses = channels.map(() => 0);
  writer.onResult = (i, error) => {
    if (error !== null) return;
    const now = performance.now();
    pauses[i] = Math.max(pauses[i], now - acknowledgedAt[i]);
    acknowledgedAt[i] = now;
  };
  const timer = setInterval(() => {
    for (const [i, channel] of channels.entries()) writer.send(channel, smallPayload(), i);
    writer.flush();
  }, INTERVAL_MS);
  await sleep(WARM_UP_MS);
  pauses.fill(0);
  await Promise.all([causeFault(), sleep(MIN_OBSERVATION_MS)]);
  const observedAt = performance.now();
  await waitFor('publishes to resume', () => acknowledgedAt.every((at) => at > observedAt), 100, TIMEOUT_MS);
  clearInterval(timer);
  return pauses;
}

/** Each round chooses another node, because one of them also coordinates the cluster. */
async function measureFault(system, fault, round) {
  const leaders = await system.leaders();
  const candidates = [...new Set(leaders)].sort();
  if (candidates.length < 2) throw new Error(`one node leads all ${CHANNELS} channels; repeat the scenario`);
  const node = candidates[round % candidates.length];
  const channels = [leaders.indexOf(node), leaders.findIndex((leader) => leader !== node)];
  const writer = await system.writer((node + 1) % NODES);
  await untilAvailable(writer, CHANNELS);
  const [leader, follower] = await longestPauses(writer, channels, () => FAULTS[fault](system.servers[node], system));
  writer.close();
  await killAll(system.servers);
  await system.stop();
  return { [`${fault}Leader`]: leader, [`${fault}Follower`]: follower };
}

/** The number of rounds that each system has begun. */
const rounds = new Map();

async function run(start, name) {
  const round = rounds.get(name) ?? 0;
  rounds.set(name, round + 1);
  const faults = Object.keys(FAULTS);
  const clusters = await Promise.all(faults.map(() => start()));
  await sleep(IDLE_MS);
  const result = {};
  for (const [i, fault] of faults.entries()) Object.assign(result, await measureFault(clusters[i], fault, round));
  return result;
}

export const publishPauses = {
  title: 'Publish pauses when a node fails',
  description:
    'One of three nodes is killed, frozen with SIGSTOP, frozen for one second, or stopped gracefully. It is the leader of one durable channel and a follower of another. A publisher on another node sends a message to both channels every 20 ms, without waiting for responses. The pause is the longest interval between two acknowledgements, so it is at least 20 ms. Each fault gets a new cluster with default timeouts, and each round chooses another node.',
  caveat:
    'NATS runs JetStream with three replicas, `sync_interval: always` and one stream per channel, and stops in lame duck mode. JetStream acknowledges when two replicas have a message, so it need not wait for a follower. lumesh waits for all three until it has excluded the failed node.',
  systems: [
    { ...LUMESH, start: startLumeshCluster },
    { ...NATS, start: startNatsCluster },
  ],
  metrics: {
    killLeader: lower('Pause in ms, killed leader'),
    killFollower: lower('Pause in ms, killed follower'),
    freezeLeader: lower('Pause in ms, frozen leader'),
    freezeFollower: lower('Pause in ms, frozen follower'),
    pauseLeader: lower('Pause in ms, leader frozen for 1 s'),
    pauseFollower: lower('Pause in ms, follower frozen for 1 s'),
    stopLeader: lower('Pause in ms, stopped leader'),
    stopFollower: lower('Pause in ms, stopped follower'),
  },
  run,
};
