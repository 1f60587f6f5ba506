/** Client messages through the default Lua script. */
import { lower, MEASURE_MS, quick, WARM_UP_MS } from '../lib/measure.mjs';
import { awaitResponses, openTrafficClient, sendTraffic } from '../lib/traffic.mjs';
import { using } from '../lib/workloads.mjs';
import { LUMESH } from '../systems/index.mjs';
import { startLumesh } from '../systems/lumesh.mjs';

const RATE = quick ? 6000 : 60_000;
const NODES = 3;
const CLIENTS = 300;
const CHANNELS = 100;

const run = () =>
  using(
    () => startLumesh(NODES),
    async (system) => {
      const clients = await Promise.all(Array.from({ length: CLIENTS }, (_, i) => openTrafficClient(system, i)));
      for (let i = 0; i < CHANNELS; i++) clients[i].subscribe(`t${i}`);
      await awaitResponses(clients);
      await sendTraffic(clients, { rate: RATE / 2, seconds: WARM_UP_MS / 1000, channels: CHANNELS });
      const cpu = () => system.servers.reduce((sum, server) => sum + server.cpu(), 0);
      const before = cpu();
      const seconds = MEASURE_MS / 1000;
      const result = await sendTraffic(clients, { rate: RATE, seconds, channels: CHANNELS });
      for (const each of clients) each.close();
      return { ...result, 'us CPU/message': (cpu() - before) / (RATE * seconds) };
    },
  );

export const clientTraffic = {
  title: 'Client messages through Lua',
  description:
    '300 clients offer 60,000 messages per second to the default Lua script on a cluster of three nodes, eight per write. Each gets a response, and 10% are publishes. This is a fixed load, not a maximum.',
  systems: [LUMESH],
  metrics: { 'us CPU/message': lower('CPU µs per message'), 'p99 ms': lower('Response time p99 ms') },
  run,
};
