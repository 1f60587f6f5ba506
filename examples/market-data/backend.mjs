/** The exchange backend. It signs tokens, accepts orders, and publishes prices through lumesh's WebSocket API. */
import { WebSocket } from 'ws';
import { publish, serve, signToken, whenLumeshIsUp } from '../backend.mjs';

const TICK_MS = 200;
const prices = { 'BTC-USD': 64000, 'ETH-USD': 3200, 'XAU-USD': 2400 };

let lastOrder = 0;
serve(8080, {
  'POST /token': ({ uid }) => [200, { token: signToken({ iss: 'exchange', sub: String(uid) }) }],

  /** Fills the order { uid, symbol, amount } and notifies its owner on whichever node they are connected to. */
  'POST /orders': async ({ uid, symbol, amount }) => {
    const order = { op: 'order', id: ++lastOrder, symbol, amount, price: prices[symbol], state: 'filled' };
    await publish(`orders:${uid}`, order);
    return [200, order];
  },
});

/** Publishes all prices over one connection. With `a: false`, the publisher does not wait for delivery counts. */
whenLumeshIsUp((url) => {
  const api = new WebSocket(`${url.replace('http', 'ws')}/ws/v1`);
  api.on('error', (error) => console.error(`cannot connect to lumesh: ${error.message}`));
  const timer = setInterval(() => {
    if (api.readyState !== WebSocket.OPEN) return;
    for (const symbol of Object.keys(prices)) {
      prices[symbol] = Number((prices[symbol] * (1 + (Math.random() - 0.5) / 1000)).toFixed(2));
      const tick = JSON.stringify({ op: 'tick', symbol, price: prices[symbol] });
      api.send(JSON.stringify({ m: 'mesh.publish', p: { c: `ticker:${symbol}`, d: tick, a: false }, i: 1 }));
    }
  }, TICK_MS);
  api.on('close', () => clearInterval(timer));
});
