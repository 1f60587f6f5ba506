/** The exchange backend. It serves the page, signs tokens, accepts orders, and publishes prices through lumesh's WebSocket API. */
import { signToken } from 'lumesh-client';
import { WebSocket } from 'ws';
import { file, lumesh, serve, TOKEN_SECRET, whenLumeshIsUp } from '../backend.mjs';

const TICK_MS = 50;
const prices = {
  'BTC-USD': 64000,
  'ETH-USD': 3200,
  'SOL-USD': 150,
  'LTC-USD': 80,
  'BCH-USD': 450,
  'XMR-USD': 160,
  'XAU-USD': 2400,
  'XAG-USD': 30,
  'XPT-USD': 980,
  'XPD-USD': 950,
  'USD-JPY': 155,
  'EUR-JPY': 168,
};

let lastOrder = 0;
serve(8080, {
  'GET /': file('index.html', import.meta.url),
  'GET /style.css': file('../style.css', import.meta.url),
  'GET /prices.js': file('prices.js', import.meta.url),
  'GET /table.js': file('table.js', import.meta.url),
  'GET /symbols': () => [200, Object.keys(prices)],

  'POST /token': async ({ uid }) => {
    const token = await signToken({ secret: TOKEN_SECRET, user: String(uid), claims: { iss: 'exchange' } });
    return [200, { token }];
  },

  /** Fills the order { uid, symbol, amount } and notifies its owner on whichever node they are connected to. */
  'POST /orders': async ({ uid, symbol, amount }) => {
    const order = { op: 'order', id: ++lastOrder, symbol, amount, price: prices[symbol], state: 'filled' };
    await lumesh.publish(`orders:${uid}`, order);
    return [200, order];
  },
});

/** Publishes all prices over one connection. A request without an `id` gets no response, and `wait: false` skips the counts. */
whenLumeshIsUp((url) => {
  const api = new WebSocket(`${url.replace('http', 'ws')}/ws/v2`);
  api.on('error', (error) => console.error(`cannot connect to lumesh: ${error.message}`));
  // Each symbol's prices are numbered, so that the page can show which ones were skipped.
  let sequence = 0;
  const timer = setInterval(() => {
    if (api.readyState !== WebSocket.OPEN) return;
    sequence++;
    for (const symbol of Object.keys(prices)) {
      prices[symbol] = Number((prices[symbol] * (1 + (Math.random() - 0.5) / 1000)).toFixed(2));
      const data = { op: 'tick', symbol, sequence, price: prices[symbol], time: Date.now() };
      const params = { channel: `ticker:${symbol}`, data, wait: false };
      api.send(JSON.stringify({ jsonrpc: '2.0', method: 'publish', params }));
    }
  }, TICK_MS);
  api.on('close', () => clearInterval(timer));
});
