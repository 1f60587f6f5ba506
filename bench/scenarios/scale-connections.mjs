/** 100,000 connections on the workers of one machine: memory, broadcasts and the loss of a worker. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { lower, median, quick } from '../lib/measure.mjs';
import { accepts, freePorts, killAll, Server, workersOf } from '../lib/process.mjs';
import { waitFor } from '../lib/wait.mjs';
import { LUMESH } from '../systems/index.mjs';
import { launch, ready } from '../systems/lumesh.mjs';

/** Seven workers can still hold all connections within an open-file limit of 20,000 each. */
const WORKERS = quick ? 2 : 8;
/** Each client process has its own listener, because one destination port allows only about 28,000 connections. */
const POOLS = quick ? 2 : 8;
const CONNECTIONS = quick ? 2000 : 100_000;
const BROADCASTS = 3;
const CHANNEL = 'all';

const sum = (items, key) => items.reduce((total, item) => total + item[key], 0);
const latest = (items, key) => Math.max(...items.map((item) => item[key]));
/** Returns the resident memory of the supervisor and its workers, in bytes. */
function memoryOf(supervisor) {
  const pages = workersOf(supervisor).map((pid) => Number(readFileSync(`/proc/${pid}/statm`, 'latin1').split(' ')[1]));
  return pages.reduce((total, count) => total + count * 4096, supervisor.rss());
}

/** Starts the client processes. `ask` resolves with the state of each. */
function startPools(ports) {
  const script = new URL('../clients/subscriber-pool.mjs', import.meta.url);
  const children = ports.map((port) => fork(script, [String(port), String(CONNECTIONS / POOLS), CHANNEL]));
  const servers = children.map((child) => new Server(child));
  const exited = Promise.race(children.map((child) => once(child, 'exit')));
  const askOne = async (child, command) => {
    child.send(command);
    return (await once(child, 'message'))[0];
  };
  const ask = (command) =>
    Promise.race([
      Promise.all(children.map((child) => askOne(child, command))),
      exited.then(() => Promise.reject(new Error('a client process exited; check its error and ulimit -n'))),
    ]);
  const until = (what, isDone) =>
    waitFor(what, async () => {
      const states = await ask('report');
      return isDone(states) && states;
    });
  return { ask, until, stop: () => killAll(servers) };
}

/** Publishes broadcast `number` and returns the time until its last delivery, in milliseconds. */
async function broadcast(api, pools, number) {
  const began = Date.now();
  const response = await fetch(`http://127.0.0.1:${api}/v1/publish`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', connection: 'close' },
    body: JSON.stringify({ channel: CHANNEL, data: String(number).padEnd(64, 'x') }),
  });
  const text = await response.text();
  if (!response.ok) throw new Error(`broadcast ${number} refused: ${text}`);
  const states = await pools.until(`broadcast ${number}`, (all) => sum(all, 'received') >= number * CONNECTIONS);
  if (sum(states, 'repeated') > 0) throw new Error(`${sum(states, 'repeated')} deliveries were duplicated`);
  return latest(states, 'lastReceivedAt') - began;
}

/** Kills a worker and waits until its clients are subscribed again and its replacement is ready. */
async function killWorker(supervisor, api, pools) {
  const closedEarly = sum(await pools.ask('report'), 'closed');
  if (closedEarly > 0) throw new Error(`${closedEarly} connections closed before the worker was killed`);
  const victim = workersOf(supervisor).at(-1);
  const killedAt = Date.now();
  process.kill(victim, 'SIGKILL');
  // The kernel has closed all of the worker's sockets by the time the process is gone.
  await waitFor('the worker to exit', () => !existsSync(`/proc/${victim}`));
  const isRecovered = (all) => sum(all, 'closed') > 0 && sum(all, 'subscribed') === CONNECTIONS;
  await pools.until('the clients to subscribe again', isRecovered);
  await ready(api, WORKERS);
  const states = await pools.until('the clients to subscribe again', isRecovered);
  return {
    reconnected: sum(states, 'closed'),
    recoverySeconds: (latest(states, 'lastSubscribedAt') - killedAt) / 1000,
  };
}

async function run() {
  const [ports, [peer, api, grpc]] = await freePorts(2, Math.max(POOLS, 3));
  const listeners = ports.slice(0, POOLS);
  const settings = {
    'node.id': 'bench',
    'cluster.port': peer,
    'api.port': api,
    'api.grpcPort': grpc,
    servers: JSON.stringify(listeners.map((port) => ({ port, bind: '127.0.0.1' }))),
    'logging.level': 'warn',
    drainSeconds: 0,
  };
  const supervisor = await launch(settings, ['--workers', String(WORKERS)]);
  await ready(api, WORKERS);
  for (const port of listeners) await accepts(port);
  const before = memoryOf(supervisor);

  const pools = startPools(listeners);
  await pools.ask('report');
  const began = Date.now();
  await pools.ask('connect');
  const states = await pools.until('all clients to subscribe', (all) => sum(all, 'subscribed') === CONNECTIONS);
  const connectSeconds = (latest(states, 'lastSubscribedAt') - began) / 1000;
  const times = [];
  for (let number = 1; number <= BROADCASTS; number++) times.push(await broadcast(api, pools, number));
  const after = memoryOf(supervisor);

  const recovery = await killWorker(supervisor, api, pools);
  // One more broadcast verifies that every connection is subscribed exactly once.
  await broadcast(api, pools, BROADCASTS + 1);
  const workers = workersOf(supervisor);
  await pools.stop();
  await supervisor.stop();
  await waitFor('the workers to exit', () => workers.every((pid) => !existsSync(`/proc/${pid}`)));
  return {
    beforeMb: before / 1e6,
    afterMb: after / 1e6,
    kbPerConnection: (after - before) / CONNECTIONS / 1000,
    connectSeconds,
    broadcastMs: median(times),
    ...recovery,
  };
}

export const scaleConnections = {
  title: '100,000 connections on 8 worker processes',
  description:
    'Eight client processes open 100,000 WebSocket connections to 8 worker processes with 8 listeners and the default `lan` profile, and subscribe them to one channel. The broadcast time is the median of three, from the HTTP publish to the last delivery. One of them is then killed with SIGKILL. Its clients reconnect at once, 800 at a time, and a final broadcast must reach every connection. Memory is resident memory, without kernel socket buffers.',
  systems: [LUMESH],
  metrics: {
    beforeMb: lower('Memory without connections, MB'),
    afterMb: lower('Memory with connections, MB'),
    kbPerConnection: lower('Memory per connection, KB'),
    connectSeconds: lower('Connect and subscribe all, s'),
    broadcastMs: lower('Broadcast to all, ms'),
    reconnected: lower('Connections closed by the kill'),
    recoverySeconds: lower('From the kill until all are subscribed again, s'),
  },
  run,
};
