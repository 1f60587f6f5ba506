/** Publishing and recovery on channels with history. */
import { publishRequest } from '../clients/grpc.mjs';
import { RawClient } from '../clients/websocket.mjs';
import { higher, lower, MEASURE_MS, median, quick, WARM_UP_MS } from '../lib/measure.mjs';
import { COLD_WINDOW, publishAll } from '../lib/publish-flood.mjs';
import { LUMESH } from '../systems/index.mjs';
import { startLumesh } from '../systems/lumesh.mjs';

const PUBLISHES = quick ? 200 : 1500;
const RECOVERIES = quick ? 20 : 100;
const PAYLOAD = 'x'.repeat(128);

/**
 * Returns a function that makes one WebSocket API call and resolves with its result and the number of preceding events.
 */
async function openApiClient(port) {
  const client = await RawClient.open({ port, path: '/ws/v1' });
  return (m, p) =>
    new Promise((resolve, reject) => {
      let events = 0;
      client.onMessage = (_client, buffer, start, end) => {
        const answer = JSON.parse(buffer.toString('utf8', start, end));
        if (answer.e !== undefined) events++;
        else if (answer.E) reject(new Error(`${m} was refused: ${answer.E.m}`));
        else resolve({ result: answer.r, events });
      };
      client.send(JSON.stringify({ m, p, i: 1 }));
    });
}

async function timed(run) {
  const began = performance.now();
  await run();
  return performance.now() - began;
}

async function publishing(call) {
  const times = [];
  for (let i = 0; i < PUBLISHES; i++)
    times.push(await timed(() => call('mesh.publish', { c: `kept.one-${i % 50}`, d: PAYLOAD })));
  return median(times.slice(times.length / 2));
}

async function recovering(call, other) {
  const { result } = await call('mesh.publish', { c: 'kept.back', d: PAYLOAD });
  for (let i = 0; i < 100; i++) await call('mesh.publish', { c: 'kept.back', d: PAYLOAD });
  const times = [];
  for (let i = 0; i < RECOVERIES; i++) {
    const since = { 'kept.back': `${result.ep}:${result.o}` };
    const took = await timed(async () => {
      const { events } = await other('mesh.subscribe', { c: ['kept.back'], since });
      if (events !== 100) throw new Error(`expected 100 recovered messages, received ${events}`);
    });
    times.push(took);
    await other('mesh.unsubscribe', { c: ['kept.back'] });
  }
  return median(times);
}

/** Returns a function that is true once `ms` have passed. */
function after(ms) {
  const end = performance.now() + ms;
  return () => performance.now() >= end;
}

async function run() {
  const node = await startLumesh(3, { history: `[{channels: ["kept.*"], size: 1000}]` });
  const [first, third] = [await openApiClient(node.apis[0]), await openApiClient(node.apis[2])];
  const publishMs = await publishing(first);
  const recoveryMs = await recovering(first, third);

  const thousand = Array.from({ length: 1000 }, (_, i) => publishRequest(`kept.t-${i}`, PAYLOAD.slice(64)));
  // Warm up, so that channel creation and JIT compilation are not measured.
  await publishAll(node.grpcs[0], thousand, after(WARM_UP_MS), COLD_WINDOW);
  const perSecond = await publishAll(node.grpcs[0], thousand, after(MEASURE_MS));

  await node.stop();

  return { publishMs, recoveryMs, perSecond };
}

export const history = {
  title: 'History in memory',
  description: 'Three nodes each store every channel. Times are medians of sequential calls with 128-byte messages.',
  systems: [LUMESH],
  metrics: {
    publishMs: lower('Replicated publish, ms'),
    recoveryMs: lower('Recovery of 100 messages, ms'),
    perSecond: higher('Publishes per second, one gRPC stream, 1,000 channels'),
  },
  run,
};
