/** What nodes with a CPU quota complete when backends offer more than that, and how soon they recover. */
import { writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { RawClient } from '../clients/websocket.mjs';
import { limitCpu } from '../lib/cpu-quota.mjs';
import { higher, lower, quick } from '../lib/measure.mjs';
import { OfferedLoad } from '../lib/offered-load.mjs';
import { accepts, cpuOf, freePort, startProgram, temporaryFolder } from '../lib/process.mjs';
import { NGINX, programVersion } from '../lib/programs.mjs';
import { using } from '../lib/workloads.mjs';
import { CENTRIFUGO, LUMESH } from '../systems/index.mjs';
import { startLumesh } from '../systems/lumesh.mjs';

const CORES = 0.1;
const TIMEOUT_MS = 5000;
const DATA = 'x'.repeat(64);
/** Delays are normal if 99% of the requests are confirmed within NORMAL_MS, in each of NORMAL_SECONDS consecutive seconds. */
const NORMAL_MS = 1000;
const NORMAL_SECONDS = quick ? 1 : 3;
const MAX_RECOVERY_SECONDS = 45;
/** A server is idle once it has used less than half of its quota in each of this many consecutive seconds. */
const IDLE_SECONDS = 3;
/** The waiting calls of a peak must fit into the port's queue. If they exceed it, TCP's retries can outlast nginx's timeout. */
const PEAK_MULTIPLE = 2;
/** The default of nginx's `proxy_connect_timeout` and `proxy_read_timeout`. */
const PROXY_TIMEOUT_MS = 60_000;
const LIMIT_MS = 420_000;

const duration = (seconds) => (quick ? 1 : seconds);

function postOnNewConnection(port, request, timeoutMs = TIMEOUT_MS) {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1');
    const finish = (isConfirmed) => {
      clearTimeout(timer);
      socket.destroy();
      resolve(isConfirmed);
    };
    const timer = setTimeout(finish, timeoutMs, false);
    // Centrifugo reports errors with status 200.
    socket.on('data', (bytes) => finish(bytes.includes('HTTP/1.1 200') && !bytes.includes('"error"')));
    socket.on('error', () => finish(false)).write(request);
  });
}

/** Resolves with the seconds until delays are normal, or with MAX_RECOVERY_SECONDS. */
async function recover(load, rate) {
  const isNormal = ({ offered, delays }) => delays.filter((ms) => ms < NORMAL_MS).length >= 0.99 * offered;
  await load.offer(rate, NORMAL_SECONDS);
  for (let seconds = 0; seconds < MAX_RECOVERY_SECONDS; seconds++) {
    await load.offer(rate, 1);
    if (load.seconds.slice(-NORMAL_SECONDS - 1, -1).every(isNormal)) return seconds;
  }
  return MAX_RECOVERY_SECONDS;
}

/** Waits until every request has ended, and the servers have also finished those whose callers have left. */
async function untilIdle(load, servers) {
  for (let idleSeconds = 0; idleSeconds < duration(IDLE_SECONDS);) {
    const before = cpuOf(servers);
    await sleep(1000);
    const isIdle = quick || cpuOf(servers) - before < (servers.length * CORES * 1e6) / 2;
    idleSeconds = isIdle && load.pending === 0 ? idleSeconds + 1 : 0;
  }
}

/** Warms the servers up, sets their quotas, and calls `action` with the load and the capacity. */
async function underQuota(servers, send, action) {
  const load = new OfferedLoad(send);
  // Under the quota, the JIT compiler would need minutes.
  await load.saturate(64, duration(15));
  // A smoke run must work without permission to create cgroups.
  const removals = quick ? [] : servers.map((server) => limitCpu(server, CORES));
  try {
    await load.saturate(64, duration(2));
    return await action(load, quick ? 100 : await load.saturate(64, 6));
  } finally {
    await Promise.all(removals.map((remove) => remove()));
  }
}

/** `steps` maps each multiple of the capacity to its duration in seconds. */
function measureSteps({ servers }, send, steps) {
  return underQuota(servers, send, async (load, capacity) => {
    const result = {};
    for (const [multiple, seconds] of Object.entries(steps)) {
      await untilIdle(load, servers);
      const half = duration(seconds / 2);
      await load.offer(multiple * capacity, half);
      const rate = await load.offer(multiple * capacity, half);
      // An underestimated capacity would make the later steps too easy.
      capacity = Math.max(capacity, rate);
      result[`${multiple}x`] = (100 * rate) / capacity;
      result[`worst${multiple}x`] = (100 * load.worstRate(duration(4), 2 * half)) / capacity;
    }
    return { capacity, ...result, recovery: await recover(load, 0.3 * capacity) };
  });
}

async function addViewers(system) {
  for (let i = 0; i < 10; i++) {
    const viewer = await RawClient.open(system.address());
    await system.subscribe(viewer, 'room');
    viewer.listen(() => {});
    viewer.onClose = () => {};
  }
}

function publishRequest(system) {
  const path = system.name === CENTRIFUGO.name ? '/api/publish' : '/v2/publish';
  const body = JSON.stringify({ channel: 'room', data: DATA });
  return `POST ${path} HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: ${body.length}\r\n\r\n${body}`;
}

async function withNewConnections(system) {
  await addViewers(system);
  const request = publishRequest(system);
  return measureSteps(system, () => postOnNewConnection(system.apis[0], request), { 1: 8, 2: 16, 5: 20 });
}

async function withGrpcConnections(system) {
  const [grpc, { loadSync }] = await Promise.all([import('@grpc/grpc-js'), import('@grpc/proto-loader')]);
  const definition = loadSync(fileURLToPath(new URL('../../proto/lumesh.proto', import.meta.url)));
  const { Lumesh } = grpc.loadPackageDefinition(definition).lumesh.v1;
  // By default, all clients of a process share one connection.
  const options = { 'grpc.use_local_subchannel_pool': 1, 'grpc.enable_channelz': 0 };
  const request = { channel: 'room', data: Buffer.from(DATA) };
  const send = () =>
    new Promise((resolve) => {
      const client = new Lumesh(`ipv4:127.0.0.1:${system.grpcs[0]}`, grpc.credentials.createInsecure(), options);
      client.publish(request, { deadline: Date.now() + TIMEOUT_MS }, (error) => {
        client.close();
        resolve(!error);
      });
    });
  await addViewers(system);
  return measureSteps(system, send, { 2: 16, 5: 20 });
}

const nginxConfig = (port, api) => `
daemon off;
master_process off;
pid nginx.pid;
events { worker_connections 19000; }
http {
  access_log off;
  ${['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`).join(' ')}
  server {
    listen 127.0.0.1:${port} backlog=4096;
    location / { proxy_pass http://127.0.0.1:${api}; }
  }
}`;

async function withPeaks(system) {
  const [port, folder] = [await freePort(), temporaryFolder()];
  writeFileSync(join(folder, 'nginx.conf'), nginxConfig(port, system.apis[0]));
  const nginx = await startProgram(NGINX, ['-p', folder, '-c', 'nginx.conf', '-e', 'stderr'], null);
  try {
    await Promise.all([accepts(port), addViewers(system)]);
    const request = publishRequest(system);
    const send = () => postOnNewConnection(port, request, PROXY_TIMEOUT_MS);
    return await underQuota(system.servers, send, async (load, capacity) => {
      const result = { capacity };
      for (const seconds of [2, 5]) {
        await untilIdle(load, system.servers);
        const { failed } = load;
        await load.offer(PEAK_MULTIPLE * capacity, duration(seconds));
        await load.offer(0.3 * capacity, duration(PEAK_MULTIPLE * seconds));
        await untilIdle(load, system.servers);
        result[`lost${seconds}s`] = load.failed - failed;
      }
      return result;
    });
  } finally {
    await nginx.stop();
  }
}

/** Runs the systems at the same time, each on one node. */
const together = (workload) => async (starts) => {
  const systems = [];
  for (const start of starts) systems.push(await start(1));
  return Promise.all(systems.map((system) => using(() => system, workload, LIMIT_MS)));
};

async function withClients(system) {
  const { Lumesh } = await import('../../clients/typescript/dist/index.js');
  const urls = system.apis.map((port) => `http://127.0.0.1:${port}`);
  const clients = [0, 1, 2, 0, 1, 2].map(
    (first) => new Lumesh({ url: [...urls.slice(first), ...urls.slice(0, first)] }),
  );
  let sent = 0;
  const send = () =>
    clients[++sent % clients.length].publish(`user.${sent % 1000}`, DATA).then(
      () => true,
      () => false,
    );
  return measureSteps(system, send, { 5: 40 });
}

const confirmedAt = (load, options) => higher(`Confirmed at ${load}, % of the capacity`, options);
const CAPACITY = { capacity: higher('Capacity, publishes per second') };
const PEAK = {
  '5x': confirmedAt('5 times the capacity', { aim: { limit: 70 } }),
  recovery: lower('Seconds until delays are normal', { aim: { limit: 40 } }),
};
const worstAt = (load, limit) => higher(`Worst four seconds at ${load}, % of the capacity`, { aim: { limit } });
const ONSET = { worst2x: worstAt('twice the capacity', 40), worst5x: worstAt('5 times the capacity', 15) };
const lostIn = (seconds) => lower(`Calls lost in a peak of ${seconds} seconds`, { aim: { limit: 0 } });
const RECOVERY =
  'Each step starts from idle, and the confirmed share is that of its second half. After the last step, the load falls to 0.3 times the capacity. Delays are normal once 99% of the publishes take less than a second, and the measurement ends after 45 seconds.';
const WITH_HISTORY = { 'cluster.profile': 'lan', history: JSON.stringify([{ channels: ['user.*'], size: 10 }]) };

export const OVERLOAD = {
  overload: {
    title: 'Overload',
    description: `One node has a quota of 0.1 CPU and a channel with 10 subscribers. Each publish opens a new connection, as PHP does, and times out after 5 seconds. The capacity is the highest rate so far, starting with that of 64 publishes in flight. The backend offers 1, 2 and 5 times that rate for 8, 16 and 20 seconds, without waiting for responses. ${RECOVERY}`,
    caveat: 'The systems run at the same time, and each is offered multiples of the capacity measured for it.',
    systems: [LUMESH, CENTRIFUGO],
    metrics: {
      ...CAPACITY,
      '1x': confirmedAt('the capacity'),
      '2x': confirmedAt('twice the capacity'),
      ...PEAK,
      ...ONSET,
    },
    runTogether: together(withNewConnections),
  },
  'overload-grpc': {
    title: 'Overload of the gRPC port',
    description: `One node has a quota of 0.1 CPU and a channel with 10 subscribers. Each publish uses a new client of grpc-js, with a deadline of 5 seconds. The backend offers 2 and 5 times the capacity for 16 and 20 seconds. ${RECOVERY}`,
    systems: [LUMESH],
    metrics: { ...CAPACITY, '2x': confirmedAt('twice the capacity'), ...PEAK, ...ONSET },
    runTogether: together(withGrpcConnections),
  },
  'overload-peaks': {
    title: 'Short peaks through nginx',
    description: `One node has a quota of 0.1 CPU and a channel with 10 subscribers. With its default settings, nginx opens a connection for each publish and waits for 60 seconds. From idle, the backend offers ${PEAK_MULTIPLE} times the capacity for 2 or 5 seconds, and then 0.3 times the capacity.`,
    systems: [{ ...LUMESH, version: () => programVersion('nginx', NGINX, '-v') }],
    metrics: { ...CAPACITY, lost2s: lostIn(2), lost5s: lostIn(5) },
    runTogether: together(withPeaks),
  },
  'overload-clients': {
    title: 'Overload through lumesh-client',
    description: `Three nodes have a quota of 0.1 CPU each. Six instances of lumesh-client publish to 1,000 channels with history, at 5 times the capacity for 40 seconds. ${RECOVERY}`,
    systems: [{ name: 'lumesh', start: () => startLumesh(3, WITH_HISTORY) }],
    metrics: { ...CAPACITY, ...PEAK },
    run: (start) => using(start, withClients, LIMIT_MS),
  },
};
