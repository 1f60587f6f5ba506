/**
 * Compares the CPU cost of fan-out across two nodes for Pusher clients and default WebSocket clients. Both receive frames of the same
 * size, and the rounds alternate. Usage: node bench/pusher-fanout.mjs [ROUNDS]
 */
import { fanOut } from './lib/workloads.mjs';
import { startLumesh } from './systems/lumesh.mjs';

const DATA_BYTES = 64;
const HEAD = '{"event":"message","channel":"c","data":"';
const TAIL = '"}';
const COST = 'us CPU/delivery';

async function startPusher() {
  const system = await startLumesh(2, {}, { protocol: 'pusher', apps: [{ id: '1', key: 'key', secret: 'secret' }] });
  return { ...system, subscribe, address: (node) => ({ ...system.address(node), path: '/app/key?protocol=7' }) };
}

/** After the confirmation, `client.onMessage` receives the data of each event. */
function subscribe(client, channel) {
  return new Promise((resolve, reject) => {
    client.listen((_client, buffer, start, end) => {
      const { event, data } = JSON.parse(buffer.toString('utf8', start, end));
      if (event === 'pusher:connection_established') return;
      if (event !== 'pusher_internal:subscription_succeeded') return reject(new Error(JSON.stringify(data)));
      client.onFrame = (_, bytes, from, to) => client.onMessage(client, bytes, from + HEAD.length, to - TAIL.length);
      resolve();
    });
    client.send(JSON.stringify({ event: 'pusher:subscribe', data: { channel } }));
  });
}

const rounds = Number(process.argv[2] ?? 3);
if (!Number.isInteger(rounds) || rounds < 1) throw new Error('ROUNDS must be a positive integer');
const ratios = [];
for (let round = 1; round <= rounds; round++) {
  const standard = await fanOut(() => startLumesh(2), { node: 1, size: HEAD.length + DATA_BYTES + TAIL.length });
  const pusher = await fanOut(startPusher, { node: 1, size: DATA_BYTES });
  ratios.push(pusher[COST] / standard[COST]);
  console.log(`round ${round}: default ${standard[COST].toFixed(3)}, Pusher ${pusher[COST].toFixed(3)} ${COST}`);
}
console.log(`median ratio of Pusher to default: ${ratios.sort((a, b) => a - b)[rounds >> 1].toFixed(2)}`);
