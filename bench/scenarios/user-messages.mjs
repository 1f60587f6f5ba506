/** The cost of a message to a user without history, sent as the manual recommends: through lumesh-client, with a password. */
import { openCentrifugeDevice } from '../clients/steady-device.mjs';
import { atRate, repeat } from '../lib/device-workload.mjs';
import { sleep } from '../lib/fanout.mjs';
import { CPU_AIM_ROUNDS, lower, median, quick } from '../lib/measure.mjs';
import { cpuOf, killAll, untilIdle } from '../lib/process.mjs';
import { waitFor } from '../lib/wait.mjs';
import { startCentrifugoCluster, startLumeshCluster } from '../systems/device-clusters.mjs';
import { CENTRIFUGO, LUMESH } from '../systems/index.mjs';

/** The users with the lowest numbers are online. */
const ONLINE_USERS = quick ? 100 : 1000;
const ALL_USERS = 10 * ONLINE_USERS;
const BROADCAST_USERS = 1000;
const IN_FLIGHT = 64;
const BUSY_IN_FLIGHT = 256;
const TURN_MS = quick ? 300 : 1500;
/** The systems also warm up in turns. Otherwise, the first one would be idle for the longest time before it is measured. */
const WARM_UP_TURNS = quick ? 1 : 6;
const TEXT = 'x'.repeat(100);
const VARIANT = { protocols: [], isLiveOnly: true, hasPassword: true };

/** Publishes to one cluster, and checks that each online user receives each of its messages exactly once. */
class Workload {
  #calls = 0;
  #recipients = 0;
  #undelivered = new Set();
  #devices = [];

  constructor(cluster) {
    this.cluster = cluster;
  }

  connectDevices() {
    const delivered = (user, { id }) => {
      if (!this.#undelivered.delete(`${user} ${id}`)) throw new Error(`user ${user} did not expect message ${id}`);
    };
    return repeat(ONLINE_USERS, 20, async (user) => {
      this.#devices.push(await openCentrifugeDevice(this.cluster, user, { delivered, finished() {} }));
    });
  }

  #nextChannel(users, { id }) {
    // The prime mixes online and offline users.
    const user = (this.#recipients++ * 7919) % users;
    if (user < ONLINE_USERS) this.#undelivered.add(`${user} ${id}`);
    return `user:${user}`;
  }

  /** Returns a message for one of the first `users` users. */
  nextMessage(users) {
    const data = { id: this.#calls++, text: TEXT };
    return { channel: this.#nextChannel(users, data), data };
  }

  nextBroadcast() {
    const data = { id: this.#calls++, text: TEXT };
    return { channels: Array.from({ length: BROADCAST_USERS }, () => this.#nextChannel(ALL_USERS, data)), data };
  }

  /** Resolves with the CPU microseconds of all servers per call of `load`, including the work that follows a response. */
  async costOf(load) {
    const { servers } = this.cluster;
    const [cpu, calls] = [cpuOf(servers), this.#calls];
    await load();
    await waitFor('all deliveries', () => this.#undelivered.size === 0, 10, 15_000);
    await untilIdle(servers);
    return (cpuOf(servers) - cpu) / (this.#calls - calls);
  }

  stop() {
    for (const device of this.#devices) device.close();
    return killAll(this.cluster.servers);
  }
}

/** A load has a warm-up for the JIT compiler, and a turn, which is measured. Both take the function that makes one call. */
const STEADY = {
  warmUp: (send) => repeat(quick ? 100 : 1000, 8, send),
  turn: (send) => sleep(TURN_MS).then(atRate(500, send)),
};
const SATURATED = {
  warmUp: (send) => repeat(quick ? 100 : 4000, IN_FLIGHT, send),
  turn: (send) => repeat(quick ? 200 : 4000, IN_FLIGHT, send),
};
const BUSY = {
  warmUp: (send) => repeat(quick ? 300 : 3000, BUSY_IN_FLIGHT, send),
  /** Reopens the connections that have been closed as idle during the other turns. It is not measured. */
  leadIn: (send) => repeat(quick ? 300 : 1000, BUSY_IN_FLIGHT, send),
  turn: (send) => repeat(quick ? 500 : 10_000, BUSY_IN_FLIGHT, send),
};
const SEQUENTIAL = {
  warmUp: (send) => repeat(quick ? 1 : 5, 1, send),
  turn: (send) => repeat(quick ? 2 : 10, 1, send),
};

const withKey = (users) => (workload) => () => workload.cluster.publish(workload.nextMessage(users));
const withoutKey = (workload) => () => workload.cluster.publishWithoutKey(workload.nextMessage(ONLINE_USERS));
const overSocket = (workload) => () => workload.cluster.publishOverSocket(workload.nextMessage(ONLINE_USERS));
const broadcast = (workload) => () => workload.cluster.broadcast(workload.nextBroadcast());

/**
 * Each case has a load and, for each of its metrics, a function that returns the call for a workload. The cases that store the
 * most keys are last.
 */
const CASES = {
  saturated: { load: SATURATED, senders: { saturated: withoutKey } },
  keyless: { load: STEADY, senders: { keyless: withoutKey } },
  online: { load: STEADY, senders: { online: withKey(ONLINE_USERS) } },
  offline: { load: STEADY, senders: { offline: withKey(ALL_USERS) } },
  broadcast: { load: SEQUENTIAL, senders: { broadcast } },
  busy: { load: BUSY, senders: { busyHttp: withKey(ONLINE_USERS), busySocket: overSocket } },
};

function selectedCases() {
  const known = Object.keys(CASES);
  const names = process.env.BENCH_CASES?.split(',') ?? known;
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`BENCH_CASES contains "${unknown}"; expected some of ${known.join(',')}`);
  return Object.entries(CASES).filter(([name]) => names.includes(name));
}

/** Completes one system's rounds of the case `busy`. For Centrifugo, the transport with the lower median counts. */
function compareTransports(rounds, isCentrifugo) {
  const medianOf = (metric) => median(rounds.map((round) => round[metric]));
  const isHttpCheaper = medianOf('busyHttp') < medianOf('busySocket');
  for (const round of rounds) {
    if (!isCentrifugo) round.socketShare = round.busySocket / round.busyHttp;
    else if (isHttpCheaper) round.busySocket = round.busyHttp;
  }
}

async function runRounds(starts, rounds) {
  const cases = selectedCases();
  const hasSocket = cases.some(([name]) => name === 'busy');
  const workloads = [];
  for (const start of starts) workloads.push(new Workload(await start({ ...VARIANT, hasSocket })));
  for (const workload of workloads) await workload.connectDevices();
  const results = Array.from({ length: rounds }, () => workloads.map(() => ({})));
  for (const [name, { load, senders }] of cases) {
    const turns = Object.entries(senders).flatMap(([metric, senderOf]) =>
      workloads.map((workload, system) => ({ metric, workload, system, send: senderOf(workload) })),
    );
    for (let turn = 0; turn < WARM_UP_TURNS; turn++)
      for (const { workload, send } of turns) await workload.costOf(() => load.warmUp(send));
    for (let round = 0; round < rounds; round++) {
      for (let turn = 0; turn < turns.length; turn++) {
        const { metric, workload, system, send } = turns[(round + turn) % turns.length];
        if (load.leadIn) await workload.costOf(() => load.leadIn(send));
        results[round][system][metric] = await workload.costOf(() => load.turn(send));
      }
    }
    console.log(`  ${Math.round(process.uptime())} s: measured the case "${name}"`);
  }
  for (const workload of workloads) await workload.stop();
  if (!hasSocket) return results;
  for (const [system, start] of starts.entries()) {
    const ownRounds = results.map((round) => round[system]);
    compareTransports(ownRounds, start === startCentrifugoCluster);
  }
  return results;
}

export const userMessages = {
  title: 'Messages to users through lumesh-client',
  description:
    'Three nodes without history serve 10,000 users with one channel each, of whom 1,000 are online. A backend sends messages of about 120 bytes to the first node with the defaults of lumesh-client: one HTTP request per call, with a password and an idempotency key. It sends 500 publishes per second unless the row says otherwise, and one broadcast at a time. A busy backend keeps 256 publishes to online users in flight, with an `http://` or a `ws://` address. All systems keep running and take turns of about a second, or of 10,000 calls for a busy backend, after a warm-up for each row. The figures include the idle CPU time of the servers. Every message to an online user must arrive exactly once.',
  caveat:
    'Centrifugo receives the same requests through `node:http`, with an API key, and with an idempotency key in the same rows. It keeps those keys in one Redis server, and responds when Redis has accepted the message. lumesh responds when the node of the device has confirmed the delivery. Centrifugo has no WebSocket API for backends, so its figure for `ws://` is the better one of HTTP and unary gRPC calls on one connection. NATS has no HTTP API.',
  systems: [
    { ...LUMESH, start: startLumeshCluster },
    { ...CENTRIFUGO, start: startCentrifugoCluster },
  ],
  metrics: {
    offline: lower('CPU µs per publish, 90% of the users offline'),
    broadcast: lower('CPU µs per broadcast to 1,000 users, 90% offline'),
    online: lower('CPU µs per publish to an online user'),
    keyless: lower('CPU µs per publish to an online user, without a key'),
    saturated: lower('CPU µs per publish to an online user, without a key, 64 in flight'),
    busyHttp: lower('CPU µs per publish from a busy backend over HTTP'),
    busySocket: lower('CPU µs per publish from a busy backend over `ws://`', {
      aim: { limit: 0.8, of: CENTRIFUGO.name },
    }),
    socketShare: lower('CPU time for a busy backend over `ws://`, as a share of that over HTTP', {
      aim: { limit: 0.6 },
    }),
  },
  rounds: CPU_AIM_ROUNDS,
  runRounds,
};

async function startWithGateway(variant) {
  const cluster = await startLumeshCluster(variant);
  const { server, publishers } = await cluster.startGateway();
  return { ...cluster, ...publishers, servers: [...cluster.servers, server] };
}

export const gatewayMessages = {
  title: 'Messages to users through a gateway',
  description:
    'The workload is that of `user-messages`. The second cluster also has a gateway, which receives all calls of the backend.',
  systems: [userMessages.systems[0], { name: 'lumesh, gateway', start: startWithGateway }],
  metrics: Object.fromEntries(Object.entries(userMessages.metrics).map(([name, { label }]) => [name, lower(label)])),
  runRounds,
};
