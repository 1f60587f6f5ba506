/**
 * Serves the page, opens and closes lots, signs tokens, and acts as the order service. A real backend authenticates all
 * these routes.
 */
import { fileURLToPath } from 'node:url';
import { buildSync } from 'esbuild';
import { signToken } from 'lumesh-client';
import { clientAddress, file, lumesh, serve, TOKEN_SECRET } from '../backend.mjs';

const pathOf = (name) => fileURLToPath(new URL(name, import.meta.url));
const bundle = () => buildSync({ entryPoints: [pathOf('app.js')], bundle: true, format: 'esm', write: false });

/** Stands in for a database table with a unique index on the lot. */
const orders = new Map();

async function callScript(method, data) {
  try {
    return [200, await lumesh.callScript(method, data)];
  } catch (error) {
    if (error.code === 'script_refused') return [error.scriptCode, { error: error.message }];
    throw error;
  }
}

serve(8080, {
  'GET /': file('index.html', import.meta.url),
  'GET /style.css': file('../style.css', import.meta.url),
  'GET /items.svg': file('items.svg', import.meta.url),
  'GET /app.js': () => [200, bundle().outputFiles[0].text, 'text/javascript; charset=utf-8'],
  'POST /login': async ({ user }) => {
    const token = await signToken({ secret: TOKEN_SECRET, user });
    return [200, { token, websocket: `ws://${clientAddress}/connection/websocket`, now: Date.now() }];
  },
  'POST /lots': (lot) => callScript('open', lot),
  'POST /lots/close': (lot) => callScript('close', lot),
  // The script repeats an order until it gets a response, so a repetition must succeed without a second order.
  'POST /orders': (order) => {
    if (orders.has(order.lot)) return [200, {}];
    orders.set(order.lot, order);
    return [201, {}];
  },
  'GET /orders': () => [200, [...orders.values()]],
});
