/** The IoT backend. It consumes readings from lumesh's queue, stores them, and sends commands to devices. */
import { WebSocket } from 'ws';
import { publish, serve, whenLumeshIsUp } from '../backend.mjs';

const MAX_READINGS = 1000;
const readings = [];

serve(8080, {
  'GET /readings': (_, url) => {
    const device = url.searchParams.get('device');
    return [200, readings.filter((reading) => device === null || reading.device === device)];
  },

  /** Sends { device, command } and reports whether the device received it, on any node. */
  'POST /commands': async ({ device, command }) => {
    const counts = await publish(`device:${device}`, { command });
    return [200, { delivered: counts.delivered === 1 }];
  },
});

/** Several backends can consume the same topic. Each reading goes to one of them. */
whenLumeshIsUp((url) => {
  const api = new WebSocket(`${url.replace('http', 'ws')}/ws/v1`);
  api.on('open', () => api.send(JSON.stringify({ m: 'queue.pop', p: { t: ['readings'] }, i: 1 })));
  api.on('message', (bytes) => {
    const message = JSON.parse(bytes.toString());
    if (message.e !== 'queue.pop') return;
    readings.push(message.p.d);
    if (readings.length > MAX_READINGS) readings.shift();
  });
  api.on('error', (error) => console.error(`cannot connect to lumesh: ${error.message}`));
});
