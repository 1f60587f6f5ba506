/** The flooding tenant of scenarios/tenants.mjs. Each request describes a load, and gets its messages per second. */
import { setTimeout as sleep } from 'node:timers/promises';
import { OfferedLoad } from '../lib/offered-load.mjs';
import { httpCaller } from './http-caller.mjs';

let post;

/** Sends `rate` messages per second, or else keeps `concurrency` batches in flight and counts those that are confirmed. */
async function flood({ ports, tenant, batch, data, seconds, rate, concurrency }) {
  post ??= httpCaller(ports, 'batch');
  const publishes = Array.from({ length: batch }, (_, user) => ({ channel: `${tenant}:user.${user}`, data }));
  const body = Buffer.from(JSON.stringify({ publishes }));
  const load = new OfferedLoad(async () => (await post(body)) === null);
  if (rate === undefined) return batch * (await load.saturate(concurrency, seconds));
  const began = performance.now();
  await load.offer(rate / batch, seconds);
  const offered = (1000 * rate * seconds) / (performance.now() - began);
  while (load.pending > 0) await sleep(20);
  return offered;
}

process.on('disconnect', () => process.exit());
process.on('message', async (options) => process.send(await flood(options)));
