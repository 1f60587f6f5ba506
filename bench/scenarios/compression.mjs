/** The CPU cost and the bandwidth saving of WebSocket compression, for JSON messages of two sizes. */
import { constants, inflateRawSync } from 'node:zlib';
import { RawClient } from '../clients/websocket.mjs';
import { saturate } from '../lib/fanout.mjs';
import { lower, quick } from '../lib/measure.mjs';
import { using } from '../lib/workloads.mjs';
import { LUMESH } from '../systems/index.mjs';
import { startLumesh } from '../systems/lumesh.mjs';

const SUBSCRIBERS = 100;
const OFFER = { 'Sec-WebSocket-Extensions': 'permessage-deflate; client_max_window_bits' };
/** The number of orders in a message of each size. */
const SIZES = { '0.5 KB': 2, '5 KB': 20 };
const DISTINCT_MESSAGES = 64;
const STATUSES = ['pending', 'paid', 'packed', 'shipped', 'delivered'];
const CITIES = ['Lisbon', 'Osaka', 'Toronto', 'Nairobi', 'Hamburg', 'Santiago', 'Melbourne'];

/** Returns order updates with random IDs, amounts and times. They are the same in every run. */
function createMessages(orders) {
  let seed = 1;
  const random = (limit) => {
    seed = (seed * 48271) % 2147483647;
    return seed % limit;
  };
  const hex = (digits) => Array.from({ length: digits }, () => random(16).toString(16)).join('');
  const order = () => ({
    id: [8, 4, 4, 4, 12].map(hex).join('-'),
    status: STATUSES[random(STATUSES.length)],
    updatedAt: new Date(1.7e12 + random(1e9)).toISOString(),
    customer: { id: random(1e6), city: CITIES[random(CITIES.length)] },
    items: [{ sku: `SKU-${hex(6)}`, quantity: 1 + random(5), price: random(20_000) / 100 }],
    currency: 'EUR',
    express: random(2) === 0,
  });
  return Array.from({ length: DISTINCT_MESSAGES }, () =>
    JSON.stringify({ type: 'orders.updated', orders: Array.from({ length: orders }, order) }),
  );
}

/** Every client offers compression and counts its messages. The first one also checks their content and order. */
async function measure(system, compression, size) {
  const channel = `orders.${SIZES[size]}`;
  const messages = createMessages(SIZES[size]);
  const audience = { size: SUBSCRIBERS, next: 0, delivered: 0, wrong: 0, onProgress: () => {} };
  let wireBytes = 0;
  let checked = 0;
  const open = () => RawClient.open({ ...system.address(), headers: OFFER });
  const clients = await Promise.all(Array.from({ length: SUBSCRIBERS }, open));
  await Promise.all(clients.map((client) => system.subscribe(client, channel)));
  const onMessage = (client, buffer, start, end) => {
    if (client === clients[0]) {
      const payload = buffer.subarray(start, end);
      const text = compression ? inflateRawSync(payload, { finishFlush: constants.Z_SYNC_FLUSH }) : payload;
      if (text.toString() !== messages[checked++ % messages.length]) audience.wrong++;
    }
    wireBytes += end - start + (end - start < 126 ? 2 : 4);
    audience.delivered++;
    audience.onProgress();
  };
  for (const client of clients) client.listen(onMessage);
  const publisher = await system.publisher();
  const escaped = messages.map((message) => Buffer.from(JSON.stringify(message).slice(1, -1)));
  const result = await saturate({
    audience,
    servers: system.servers,
    window: 16,
    warmUpMs: quick ? 100 : 500,
    seconds: quick ? 0.2 : 0.75,
    publish: (number) => publisher.publish(channel, escaped[number % escaped.length]),
    flush: publisher.flush,
  });
  for (const client of [...clients, publisher]) client.close();
  return { cpu: result['us CPU/delivery'], bytes: wireBytes / audience.delivered };
}

const MODES = { off: false, on: true };

async function run() {
  const figures = {};
  for (const [mode, compression] of Object.entries(MODES)) {
    const measureSizes = async (system) => {
      for (const size of Object.keys(SIZES)) {
        const { cpu, bytes } = await measure(system, compression, size);
        Object.assign(figures, { [`cpu ${size} ${mode}`]: cpu, [`bytes ${size} ${mode}`]: bytes });
      }
    };
    await using(() => startLumesh(1, {}, { compression }), measureSizes);
  }
  return figures;
}

const metrics = {};
for (const size of Object.keys(SIZES))
  for (const [name, label] of Object.entries({ cpu: 'CPU µs per delivery', bytes: 'Bytes per delivery' }))
    for (const mode of Object.keys(MODES))
      metrics[`${name} ${size} ${mode}`] = lower(`${label}, ${size}, compression ${mode}`);

export const compression = {
  title: 'WebSocket compression',
  description:
    'One node sends JSON order updates to 100 subscribers, with 16 messages in flight. Byte counts include the WebSocket frame header.',
  systems: [LUMESH],
  metrics,
  run,
};
