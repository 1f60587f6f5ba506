/** Memory and latency over a long run with client churn. BENCH_SOAK_SECONDS sets the duration. */
import { lower, median, quick } from '../lib/measure.mjs';
import { awaitResponses, openTrafficClient, sendTraffic } from '../lib/traffic.mjs';
import { LUMESH } from '../systems/index.mjs';
import { startLumesh } from '../systems/lumesh.mjs';

const SECONDS = Number(process.env.BENCH_SOAK_SECONDS ?? (quick ? 2 : 600));
const PART = quick ? 1 : 10;
const CLIENTS = 200;
const CHANNELS = 500;
const RATE = 5000;
const MB = 1048576;

/** Returns the size of V8's young generation, which grows in steps to 32 MB and would look like a leak. */
async function youngGeneration(api) {
  const metrics = await (await fetch(`http://127.0.0.1:${api}/metrics`)).text();
  return Number(/^nodejs_heap_space_size_total_bytes\{space="new"\} (\d+)$/m.exec(metrics)[1]);
}

async function run() {
  const system = await startLumesh(2);
  const clients = [];
  for (let i = 0; i < CLIENTS; i++) clients.push(await openTrafficClient(system, i));
  const parts = [];
  for (let second = 0; second < SECONDS; second += PART) {
    // Replace 25% of the clients.
    for (let i = 0; i < CLIENTS / 4; i++) {
      clients.shift().close();
      const fresh = await openTrafficClient(system, i);
      for (let k = 0; k < 5; k++) fresh.subscribe(`t${Math.floor(Math.random() * CHANNELS)}`);
      clients.push(fresh);
    }
    await awaitResponses(clients);
    const result = await sendTraffic(clients, { rate: RATE, seconds: PART, channels: CHANNELS });
    const resident = system.servers.reduce((sum, server) => sum + server.rss(), 0) / MB;
    const young = (await Promise.all(system.apis.map(youngGeneration))).reduce((sum, bytes) => sum + bytes, 0) / MB;
    parts.push({ resident, kept: resident - young, p99: result['p99 ms'] });
    const memory = `${resident.toFixed(0)} MB, including ${young.toFixed(0)} MB of young generation`;
    console.log(`  ${second + PART} s: ${memory}, p99 ${result['p99 ms'].toFixed(2)} ms`);
  }
  await system.stop();
  const fifth = Math.max(1, Math.floor(parts.length / 5));
  const early = parts.slice(fifth, 2 * fifth);
  const late = parts.slice(-fifth);
  const medianOf = (samples, key) => median(samples.map((sample) => sample[key]));
  return Object.fromEntries(
    ['resident', 'kept', 'p99'].flatMap((key) => [
      [`early ${key}`, medianOf(early, key)],
      [`late ${key}`, medianOf(late, key)],
    ]),
  );
}

export const soak = {
  title: 'Soak test',
  description:
    'Two nodes handle 5,000 client messages per second for ten minutes, while 25% of the clients are replaced every 10 s.',
  systems: [LUMESH],
  rounds: 1,
  metrics: {
    'early resident': lower('Resident MB, minutes 2 to 4'),
    'late resident': lower('Resident MB, minutes 8 to 10'),
    'early kept': lower('Without the V8 young generation, minutes 2 to 4'),
    'late kept': lower('Without the V8 young generation, minutes 8 to 10'),
  },
  run,
};
