/** Measures what the users of inboxes notice of a busy channel, a frozen gateway and a slow disk. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { Member } from '../clients/member.mjs';
import { atRate, DeviceWorkload, positiveInteger } from '../lib/device-workload.mjs';
import { format, higher, lower, percentile, quick } from '../lib/measure.mjs';
import { cpuOf, untilIdle } from '../lib/process.mjs';
import { createSlowDisk } from '../lib/slow-disk.mjs';
import { GATEWAY_ID, NODES, startCentrifugoCluster, startLumeshCluster } from '../systems/device-clusters.mjs';
import { CENTRIFUGO } from '../systems/index.mjs';

const DEVICES = positiveInteger('BENCH_DEVICES', quick ? 200 : 2000);
/** This is lower than in the other device scenarios, so that two cores have spare time before a disturbance begins. */
const RATE = positiveInteger('BENCH_RATE', quick ? 20 : 50);
const MEMBERS = positiveInteger('BENCH_ROOM_MEMBERS', quick ? 200 : 2000);
/** lumesh sends no join and leave events in a larger room, so its members request none from either system. */
const MAX_MEMBERS_FOR_EVENTS = 1000;
const [MAP_KEYS, MAP_READERS] = quick ? [1000, 80] : [10_000, 800];
const LOGINS_PER_SECOND = 20;
const PHASE_MS = quick ? 1000 : 10_000;
/** The members wait this long for their lists while the room's CPU time is measured, so that a slow system can finish. */
const LIST_TIMEOUT_MS = 60_000;
const SYNC_MS = 700;
/** The cluster may take this long to stop waiting for a slow disk. */
const DISK_GRACE_MS = 3 * PHASE_MS;
const SLOW_NODE = 2;
const allowedMs = (undisturbedMs) => Math.max(250, 3 * undisturbedMs);

/** The calls of the users who have no part in a disturbance. They use all nodes in turn and are never retried. */
class Bystanders {
  /** The calls that began during the current observation, by kind. */
  #calls = null;
  #stops;

  constructor(workload) {
    this.workload = workload;
    this.cluster = workload.cluster;
  }

  start() {
    const publish = async (i) => (await this.workload.batch(i % NODES.length, 1)) === 1;
    this.#stops = [
      atRate(RATE, (i) => this.#time('publish', () => publish(i))),
      atRate(LOGINS_PER_SECOND, (i) => this.#time('login', () => this.#login(i))),
    ];
  }

  async #login(i) {
    const [member, user] = [new Member(), `visitor-${i}`];
    const isOk = await member.join(this.cluster.addresses[i % NODES.length].port, user, { channel: `user:${user}` });
    member.close();
    return isOk;
  }

  #time(kind, send) {
    const began = performance.now();
    const call = send().then((isOk) => ({ isOk, ms: performance.now() - began }));
    this.#calls?.[kind].push(call);
    return call;
  }

  /** Resolves with the figures of the calls that begin during `action`. */
  async observe(label, action = () => sleep(PHASE_MS)) {
    const [began, cpuBefore] = [performance.now(), cpuOf(this.cluster.servers)];
    const calls = { publish: [], login: [] };
    this.#calls = calls;
    const result = await action();
    this.#calls = null;
    const seconds = (performance.now() - began) / 1000;
    const cpuSeconds = (cpuOf(this.cluster.servers) - cpuBefore) / 1e6;
    const kinds = await Promise.all(Object.values(calls).map((list) => Promise.all(list)));
    const p99s = kinds.map((list) =>
      percentile(
        list.map(({ ms }) => ms),
        0.99,
      ),
    );
    const failedPercent = Math.max(
      ...kinds.map((list) => (100 * list.filter(({ isOk }) => !isOk).length) / list.length),
    );
    const [publishes, logins] = p99s.map(format);
    console.log(
      `  ${label}: p99 of publishes ${publishes} ms, of logins ${logins} ms; ${format(cpuSeconds)} CPU seconds in ${format(seconds)} s`,
    );
    return { result, p99s, failedPercent };
  }

  stop() {
    return Promise.all(this.#stops.map((stop) => stop()));
  }
}

/** Runs the disturbing clients in their own process, so that they do not delay the measured calls in this one. */
async function withCrowd(use) {
  const child = fork(new URL('../clients/crowd-process.mjs', import.meta.url));
  child.once('exit', (code) => {
    if (code) throw new Error(`the process with the disturbing clients exited with status ${code}`);
  });
  const result = await use(async (action, options) => {
    child.send({ action, ...options });
    return (await once(child, 'message'))[0];
  });
  child.disconnect();
  return result;
}

async function room({ cluster, observe, bystanders }) {
  const ports = cluster.addresses.map(({ port }) => port);
  const subscribe =
    MEMBERS > MAX_MEMBERS_FOR_EVENTS ? { channel: 'hall:1' } : { channel: 'room:busy', join_leave: true };
  const cpuSeconds = () => cpuOf(cluster.servers) / 1e6;
  const joinAndList = async (ask, timeoutMs) => {
    const failedJoins = await ask('join', { ports, count: MEMBERS, subscribe });
    const before = cpuSeconds();
    return { errors: failedJoins + (await ask('list', { ...subscribe, timeoutMs })), listCpu: cpuSeconds() - before };
  };
  // The members leave during the sleep.
  const visit = async (timeoutMs) => sleep(PHASE_MS / 5, await withCrowd((ask) => joinAndList(ask, timeoutMs)));
  const observed = await observe(visit);
  // The cost of the other traffic cannot be subtracted, because a busy node batches more of it.
  await bystanders.stop();
  await untilIdle(cluster.servers);
  const before = cpuSeconds();
  const { errors, listCpu } = await visit(LIST_TIMEOUT_MS);
  const figures = {
    'room cpu': cpuSeconds() - before,
    'list cpu': listCpu,
    'room errors': observed.result.errors,
    'repeat errors': errors,
  };
  bystanders.start();
  return { ...observed, figures };
}

async function fillMap(cluster) {
  let next = 0;
  const fill = async () => {
    while (next < MAP_KEYS)
      await cluster.client.call('map.set', { channel: 'catalog', key: `key-${next}`, data: { price: next++ } });
  };
  await Promise.all(Array.from({ length: 64 }, fill));
}

async function map({ cluster, observe }) {
  const url = `http://127.0.0.1:${cluster.apis[0]}/v2/map.get?channel=catalog`;
  const observed = await observe(() =>
    withCrowd((ask) => ask('read', { url, connections: MAP_READERS, ms: PHASE_MS })),
  );
  return { ...observed, figures: { 'map reads': observed.result } };
}

async function gateway({ cluster, observe }) {
  // Starting a process takes CPU time from the nodes, which it would not do on its own machine.
  const { server } = await cluster.startGateway();
  return observe(async () => {
    await sleep(PHASE_MS / 5);
    process.kill(server.pid, 'SIGSTOP');
    await sleep(1.5 * PHASE_MS);
    await server.stop('SIGKILL');
  });
}

async function disk({ slowDisk, observe }) {
  slowDisk.slowDown();
  await sleep(DISK_GRACE_MS);
  const observed = await observe();
  slowDisk.restore();
  return observed;
}

/** The disk is last, because the cluster takes a while to use that node again. */
const DISTURBANCES = { room, map, gateway, disk };
const LABELS = { room: 'Busy room', map: 'Busy map', gateway: 'Frozen gateway', disk: 'Slow disk' };

function selectedDisturbances() {
  const all = Object.keys(DISTURBANCES);
  const names = process.env.BENCH_DISTURBANCES?.split(',') ?? all;
  const unknown = names.find((name) => !all.includes(name));
  if (unknown !== undefined)
    throw new Error(`BENCH_DISTURBANCES names "${unknown}"; expected some of ${all.join(',')}`);
  return all.filter((name) => names.includes(name));
}

async function measure(workload, names, slowDisk) {
  const { cluster } = workload;
  if (names.includes('map')) await fillMap(cluster);
  const bystanders = new Bystanders(workload);
  bystanders.start();
  await sleep(1.5 * PHASE_MS);
  const undisturbed = await bystanders.observe('Undisturbed');
  const result = { p99: Math.max(...undisturbed.p99s) };
  for (const name of names) {
    const observe = (action) => bystanders.observe(LABELS[name], action);
    const { p99s, failedPercent, figures } = await DISTURBANCES[name]({ cluster, observe, bystanders, slowDisk });
    Object.assign(result, figures, {
      [`${name} failed`]: failedPercent,
      [`${name} p99`]: Math.max(...p99s),
      [`${name} allowance`]: Math.max(...p99s.map((ms, kind) => ms / allowedMs(undisturbed.p99s[kind]))),
    });
  }
  await bystanders.stop();
  if (cluster.deaths) result.deaths = await cluster.deaths(GATEWAY_ID);
  return { ...result, undelivered: (await workload.failures()).undelivered };
}

function run(start, system) {
  const names = selectedDisturbances().filter((name) => system !== CENTRIFUGO.name || name === 'room');
  const slowDisk = names.includes('disk') ? createSlowDisk(SYNC_MS) : null;
  const variant = { devices: DEVICES, hasBusyChannels: true, envByNode: { [SLOW_NODE]: slowDisk?.env } };
  return DeviceWorkload.run(start, variant, (workload) => measure(workload, names, slowDisk));
}

const aim = (limit, of) => ({ aim: { limit, of } });
const effectsOf = (name) => ({
  [`${name} failed`]: lower(`${LABELS[name]}: failed calls of other users, %`, aim(1)),
  [`${name} p99`]: lower(`${LABELS[name]}: p99 ms of other users`),
  [`${name} allowance`]: lower(`${LABELS[name]}: p99 as a share of the allowed latency`, aim(1)),
});

export const isolation = {
  title: 'One busy or slow part',
  description:
    'Three nodes serve 2,000 devices with durable inboxes, 50 publishes per second and 20 logins per second, without retries. Four disturbances follow in turn. First, 2,000 members join one room within 10 seconds, all request its member list at once, and leave. Then 800 connections to one node keep reading a map of 10,000 keys. Next, a gateway without clients freezes. Finally, every sync of one node takes 700 ms, and the measurement begins 30 seconds later. Each figure is that of the publishes or of the logins, whichever is worse. The allowed latency is three times the undisturbed p99, and at least 250 ms.',
  caveat:
    'Centrifugo runs only the room, and keeps the inboxes in the memory of one Redis server. The room has no join and leave events on either system. Its members wait 5 seconds for the list, as centrifuge-js does. Its CPU time is measured in a repetition without other traffic, in which they wait up to 60 seconds. That time includes their logins. Most or all list requests to Centrifugo fail even then, so its figure omits part of the work. The undisturbed p99 covers only 500 publishes and 200 logins, so one full garbage collection on one node can raise it to 100 ms or more. Under this load, each node runs such a collection at most about once a minute.',
  systems: [
    { name: 'lumesh', start: startLumeshCluster },
    { ...CENTRIFUGO, start: startCentrifugoCluster },
  ],
  metrics: {
    p99: lower('Undisturbed: p99 ms'),
    'room cpu': lower('Busy room: CPU seconds, repeated without other traffic', aim(1, CENTRIFUGO.name)),
    'list cpu': lower('Busy room: CPU seconds for the member lists alone', aim(1, CENTRIFUGO.name)),
    'room errors': lower('Busy room: failed calls of its members', aim(0)),
    'repeat errors': lower('Busy room: failed calls of its members in the repetition', aim(0)),
    ...effectsOf('room'),
    'map reads': higher('Busy map: reads per second'),
    ...effectsOf('map'),
    ...effectsOf('gateway'),
    ...effectsOf('disk'),
    deaths: lower('Healthy nodes declared dead', aim(0)),
    undelivered: lower('Confirmed messages that were not delivered', aim(0)),
  },
  run,
};
