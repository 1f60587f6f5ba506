/** Shared code for the example backends: a small JSON HTTP server and a lumesh client. */
import { Lumesh } from 'lumesh-client';

export { file, serve } from './serve.mjs';

export const TOKEN_SECRET = 'only-for-this-example-0123456789abcdef';

const DEFAULT_URL = 'http://127.0.0.1:6789';

/** The client. It is replaced when run.mjs reports the node's address. */
export let lumesh = new Lumesh({ url: DEFAULT_URL });
/** The host and port of the node's first client listener. */
export let clientAddress = '127.0.0.1:6790';
const ready = [];

process.on('message', (report) => {
  if (report.kind !== 'lumesh') return;
  lumesh = new Lumesh({ url: report.url });
  clientAddress = report.clients ?? clientAddress;
  for (const callback of ready.splice(0)) callback(report.url);
});

/**
 * Calls `fn` with the API address when the node is ready, or immediately if the backend was started without run.mjs.
 */
export function whenLumeshIsUp(fn) {
  if (process.send) ready.push(fn);
  else fn(DEFAULT_URL);
}
