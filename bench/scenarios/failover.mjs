/** How long new subscribes wait beside a frozen node, and how long publishes pause after a kill. */
import { RawClient } from '../clients/websocket.mjs';
import { publishDuring, untilAvailable } from '../lib/durable-load.mjs';
import { sleep } from '../lib/fanout.mjs';
import { lower } from '../lib/measure.mjs';
import { using } from '../lib/workloads.mjs';
import { LUMESH } from '../systems/index.mjs';
import { earlierRelease } from '../systems/release.mjs';
import { startStored } from '../systems/stored.mjs';

const CHANNELS = 200;
/** Each writer sends 100 publishes per second. */
const WRITERS = 4;
/** A node that has just started or resumed is slower to suspect others. */
const WARM_UP_MS = 8000;
const HEALTHY = 1;

/** Runs `action` under load, and resolves with the slowest publish and the number of failed ones. */
async function underLoad(writers, action) {
  const running = action();
  const nextChannel = () => Math.floor(Math.random() * CHANNELS);
  const results = await Promise.all(writers.map((writer) => publishDuring(writer, nextChannel, () => running)));
  return {
    slowest: Math.max(...results.map(({ slowest }) => slowest)),
    failed: results.reduce((sum, { failed }) => sum + failed, 0),
    result: await running,
  };
}

async function subscribeBesideFrozen(system, { pid }) {
  const client = await RawClient.open(system.address(HEALTHY));
  process.kill(pid, 'SIGSTOP');
  const began = performance.now();
  await system.subscribe(client, 'orders.new');
  const ms = performance.now() - began;
  await sleep(1000);
  process.kill(pid, 'SIGCONT');
  client.close();
  return ms;
}

async function measure(system) {
  const writers = await Promise.all(Array.from({ length: WRITERS }, () => system.writer(HEALTHY)));
  await untilAvailable(writers[0], CHANNELS);
  await underLoad(writers.slice(0, 1), () => sleep(WARM_UP_MS));
  const frozen = await underLoad(writers, () => subscribeBesideFrozen(system, system.servers[2]));
  await system.settled();
  await underLoad(writers.slice(0, 1), () => sleep(WARM_UP_MS / 2));
  const killed = await underLoad(writers, () => system.servers[0].stop('SIGKILL').then(() => sleep(2000)));
  for (const writer of writers) writer.close();
  return { subscribe: frozen.result, pause: killed.slowest, failed: frozen.failed + killed.failed };
}

const CURRENT = { ...LUMESH, start: () => startStored() };
const PREVIOUS = earlierRelease('0.7.0', CURRENT);
const aim = { limit: 0.6, of: PREVIOUS.name };

export const failover = {
  title: 'A frozen node and a killed node',
  description:
    'One of three nodes receives 400 publishes per second to 200 durable channels. A client subscribes there at the moment when a second node is stopped with SIGSTOP. After that node has resumed, the coordinator is killed.',
  systems: [CURRENT, PREVIOUS],
  metrics: {
    subscribe: lower('Subscribe beside the frozen node, ms', { aim }),
    pause: lower('Slowest publish after the kill, ms', { aim }),
    failed: lower('Failed publishes', { aim: { limit: 0 } }),
  },
  run: (start) => using(start, measure),
};
