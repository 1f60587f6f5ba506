/** What nodes with a CPU quota complete when backends offer more than that, and how soon they recover. */
import { connect } from 'node:net';
import { RawClient } from '../clients/websocket.mjs';
import { limitCpu } from '../lib/cpu-quota.mjs';
import { higher, lower, quick } from '../lib/measure.mjs';
import { OfferedLoad } from '../lib/offered-load.mjs';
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
const LIMIT_MS = 300_000;

const duration = (seconds) => (quick ? 1 : seconds);

function postOnNewConnection(port, request) {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1');
    const finish = (isConfirmed) => {
      clearTimeout(timer);
      socket.destroy();
      resolve(isConfirmed);
    };
    const timer = setTimeout(finish, TIMEOUT_MS, false);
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

/** `steps` maps each multiple of the capacity to its duration in seconds. Only the second half of a step is measured. */
async function measure({ servers }, send, steps) {
  const load = new OfferedLoad(send);
  // Under the quota, the JIT compiler would need minutes.
  await load.saturate(64, duration(15));
  // A smoke run must work without permission to create cgroups.
  const removals = quick ? [] : servers.map((server) => limitCpu(server, CORES));
  try {
    await load.saturate(64, duration(2));
    let capacity = quick ? 100 : await load.saturate(64, 6);
    const result = {};
    for (const [multiple, seconds] of Object.entries(steps)) {
      await load.offer(multiple * capacity, duration(seconds / 2));
      const rate = await load.offer(multiple * capacity, duration(seconds / 2));
      // An underestimated capacity would make the later steps too easy.
      capacity = Math.max(capacity, rate);
      result[`${multiple}x`] = (100 * rate) / capacity;
    }
    return { capacity, ...result, recovery: await recover(load, 0.3 * capacity) };
  } finally {
    await Promise.all(removals.map((remove) => remove()));
  }
}

async function withNewConnections(system) {
  for (let i = 0; i < 10; i++) {
    const viewer = await RawClient.open(system.address());
    await system.subscribe(viewer, 'room');
    viewer.listen(() => {});
    viewer.onClose = () => {};
  }
  const path = system.name === CENTRIFUGO.name ? '/api/publish' : '/v2/publish';
  const body = JSON.stringify({ channel: 'room', data: DATA });
  const request = `POST ${path} HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: ${body.length}\r\n\r\n${body}`;
  return measure(system, () => postOnNewConnection(system.apis[0], request), { 1: 8, 2: 12, 5: 20 });
}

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
  return measure(system, send, { 5: 40 });
}

const confirmedAt = (load, options) => higher(`Confirmed at ${load}, % of the capacity`, options);
const CAPACITY = { capacity: higher('Capacity, publishes per second') };
const PEAK = {
  '5x': confirmedAt('5 times the capacity', { aim: { limit: 70 } }),
  recovery: lower('Seconds until delays are normal', { aim: { limit: 40 } }),
};
const RECOVERY =
  'The second half of each step is measured. The load then falls to 0.3 times the capacity. Delays are normal once 99% of the publishes take less than a second, and the measurement ends after 45 seconds.';
const WITH_HISTORY = { 'cluster.profile': 'lan', history: JSON.stringify([{ channels: ['user.*'], size: 10 }]) };

export const OVERLOAD = {
  overload: {
    title: 'Overload',
    description: `One node has a quota of 0.1 CPU and a channel with 10 subscribers. Each publish opens a new connection, as PHP does, and times out after 5 seconds. The capacity is the highest rate so far, starting with that of 64 publishes in flight. The backend offers 1, 2 and 5 times that rate for 8, 12 and 20 seconds, without waiting for responses. ${RECOVERY}`,
    caveat:
      'The systems run at the same time, and each is offered multiples of the capacity measured for it. lumesh treats the first seconds of an overload as a burst, and some of the connections that it queues then outlast the timeout. These failures often fall into the step at twice the capacity, so that result varies widely.',
    systems: [LUMESH, CENTRIFUGO],
    metrics: { ...CAPACITY, '1x': confirmedAt('the capacity'), '2x': confirmedAt('twice the capacity'), ...PEAK },
    async runTogether(starts) {
      const systems = [];
      for (const start of starts) systems.push(await start(1));
      return Promise.all(systems.map((system) => using(() => system, withNewConnections, LIMIT_MS)));
    },
  },
  'overload-clients': {
    title: 'Overload through lumesh-client',
    description: `Three nodes have a quota of 0.1 CPU each. Six instances of lumesh-client publish to 1,000 channels with history, at 5 times the capacity for 40 seconds. ${RECOVERY}`,
    systems: [{ name: 'lumesh', start: () => startLumesh(3, WITH_HISTORY) }],
    metrics: { ...CAPACITY, ...PEAK },
    run: (start) => using(start, withClients, LIMIT_MS),
  },
};
