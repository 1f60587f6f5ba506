/** The exchange backend. It signs tokens, accepts orders, and publishes prices through lumesh's WebSocket API. */
import { signToken } from 'lumesh-client';
import { WebSocket } from 'ws';
import { lumesh, serve, TOKEN_SECRET, whenLumeshIsUp } from '../backend.mjs';

const TICK_MS = 200;
const prices = { 'BTC-USD': 64000, 'ETH-USD': 3200, 'XAU-USD': 2400 };

let lastOrder = 0;
serve(8080, {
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
  const timer = setInterval(() => {
    if (api.readyState !== WebSocket.OPEN) return;
    for (const symbol of Object.keys(prices)) {
      prices[symbol] = Number((prices[symbol] * (1 + (Math.random() - 0.5) / 1000)).toFixed(2));
      const params = { channel: `ticker:${symbol}`, data: { op: 'tick', symbol, price: prices[symbol] }, wait: false };
      api.send(JSON.stringify({ jsonrpc: '2.0', method: 'publish', params }));
    }
  }, TICK_MS);
  api.on('close', () => clearInterval(timer));
});
