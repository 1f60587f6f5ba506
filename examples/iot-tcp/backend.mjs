/** The IoT backend. It takes readings from lumesh's queue, stores them, and sends commands to devices. */
import { WebSocket } from 'ws';
import { lumesh, serve, whenLumeshIsUp } from '../backend.mjs';

const MAX_READINGS = 1000;
const readings = [];

serve(8080, {
  'GET /readings': (_, url) => {
    const device = url.searchParams.get('device');
    return [200, readings.filter((reading) => device === null || reading.device === device)];
  },

  /** Sends { device, command } and reports whether the device received it, on any node. */
  'POST /commands': async ({ device, command }) => {
    const counts = await lumesh.publish(`device:${device}`, { command });
    return [200, { delivered: counts.delivered === 1 }];
  },
});

/** Several backends can read the same topic. Each reading goes to one of them. */
whenLumeshIsUp((url) => {
  const api = new WebSocket(`${url.replace('http', 'ws')}/ws/v2`);
  const request = { jsonrpc: '2.0', id: 1, method: 'queues.subscribe', params: { topics: ['readings'] } };
  api.on('open', () => api.send(JSON.stringify(request)));
  api.on('message', (bytes) => {
    const { method, params } = JSON.parse(bytes.toString());
    if (method !== 'queues.value') return;
    readings.push(params.value);
    if (readings.length > MAX_READINGS) readings.shift();
  });
  api.on('error', (error) => console.error(`cannot connect to lumesh: ${error.message}`));
});
