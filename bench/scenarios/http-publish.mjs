/** Publishing over HTTP. NATS has no HTTP API. */
import { connectingCaller, finish, httpLoad, measureLoad, subscribers } from '../lib/api-load.mjs';
import { sleep } from '../lib/fanout.mjs';
import { CPU_AIM_ROUNDS, higher, lower, MEASURE_MS, median, WARM_UP_MS } from '../lib/measure.mjs';
import { cpuOf } from '../lib/process.mjs';
import { onNodes } from '../lib/workloads.mjs';
import { BARE_CLUSTER, CENTRIFUGO, LUMESH } from '../systems/index.mjs';

const CONNECTIONS = 64;
/** The pause between the requests of a single caller. */
const PAUSE_MS = 2;
const CHANNEL = 'user1001';
const BODY = JSON.stringify({ channel: CHANNEL, data: 'x'.repeat(64) });

/** The path and the expected end of the response. */
const LUMESH_CALL = ['/v1/publish', '{"delivered":2,"failed":0,"unconfirmed":[],"position":null}'];
const CENTRIFUGO_CALL = ['/api/publish', '{"result":{}}'];

async function publish(system) {
  const [path, response] = system.name === CENTRIFUGO.name ? CENTRIFUGO_CALL : LUMESH_CALL;
  const audiences = [await subscribers(system, CHANNEL, 1, 1), await subscribers(system, CHANNEL, 1, 2)];
  const load = httpLoad(system.apis[0], BODY, response, CONNECTIONS, path);
  // The cost of a request falls for about 50,000 requests, until the JIT compiler has finished.
  await sleep(3 * WARM_UP_MS);
  const servers = { cpu: () => cpuOf(system.servers) };
  const { perSecond, perCpuSecond } = await measureLoad(servers, MEASURE_MS / 1000, load.count);
  const published = await finish(load);
  for (const audience of audiences) await audience.close(published);
  return { 'us CPU/request': 1e6 / perCpuSecond, 'requests/s': perSecond };
}

async function publishOnNewConnections(system) {
  const [path, response] = system.name === CENTRIFUGO.name ? CENTRIFUGO_CALL : LUMESH_CALL;
  const audiences = [await subscribers(system, CHANNEL, 1, 1), await subscribers(system, CHANNEL, 1, 2)];
  const call = connectingCaller(system.apis[0], BODY, response, path);
  const servers = { cpu: () => cpuOf(system.servers) };
  let published = 0;

  /** Runs `callers` loops that each repeat `step`, and measures them after the warm-up. */
  async function measure(callers, warmUpMs, step) {
    let isStopped = false;
    const repeat = async () => {
      for (; !isStopped; published++) await step();
    };
    const measured = sleep(warmUpMs).then(async () => {
      const result = await measureLoad(servers, MEASURE_MS / 1000, () => published);
      isStopped = true;
      return result;
    });
    const [result] = await Promise.all([measured, ...Array.from({ length: callers }, repeat)]);
    return result;
  }

  const busy = await measure(CONNECTIONS, 3 * WARM_UP_MS, call);
  const latencies = [];
  const alone = await measure(1, 0, async () => {
    await sleep(PAUSE_MS);
    const began = performance.now();
    await call();
    latencies.push(performance.now() - began);
  });
  for (const audience of audiences) await audience.close(published);
  return {
    'us CPU/request': 1e6 / busy.perCpuSecond,
    'requests/s': busy.perSecond,
    'alone us CPU/request': 1e6 / alone.perCpuSecond,
    'alone p50 ms': median(latencies),
  };
}

export const httpPublish = {
  title: 'HTTP publish',
  description:
    '64 keep-alive connections publish to one channel on node 1, each with one request in flight. Nodes 2 and 3 each have one subscriber. The warm-up takes 6 seconds.',
  caveat:
    'lumesh responds when both nodes have confirmed the delivery, and Centrifugo when Redis has accepted the message. NATS has no HTTP API.',
  systems: [LUMESH, CENTRIFUGO, BARE_CLUSTER],
  metrics: {
    'us CPU/request': lower('CPU µs per request', {
      aim: { limit: 0.7, of: CENTRIFUGO.name },
    }),
    'requests/s': higher('Requests per second'),
  },
  rounds: CPU_AIM_ROUNDS,
  run: onNodes(3, publish),
};

export const httpConnect = {
  title: 'HTTP publish, one connection per request',
  description:
    '64 callers publish to one channel on node 1. Each opens a connection for every request, as PHP usually does. Nodes 2 and 3 each have one subscriber. The warm-up takes 6 seconds. Afterwards, a single caller publishes with a pause of 2 ms between its requests.',
  caveat: httpPublish.caveat,
  systems: [LUMESH, CENTRIFUGO],
  metrics: {
    'us CPU/request': lower('CPU µs per request'),
    'requests/s': higher('Requests per second'),
    'alone us CPU/request': lower('Single caller: CPU µs per request'),
    'alone p50 ms': lower('Single caller: median latency, ms'),
  },
  run: onNodes(3, publishOnNewConnections),
};
