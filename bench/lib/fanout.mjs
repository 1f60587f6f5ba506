/** Saturates one channel with `window` messages in flight. Every delivery is verified. */

import { numberAt } from '../clients/payload.mjs';
import { openClient } from '../clients/websocket.mjs';
import { WARM_UP_MS } from './measure.mjs';
import { cpuOf } from './process.mjs';

const DRAIN_TIMEOUT_MS = 15_000;

/** The subscribers of one channel and their delivery counts. */
export class Audience {
  delivered = 0;
  wrong = 0;
  /** The sequence number of the next message to publish. */
  next = 0;
  /** Called after each delivery. */
  onProgress = () => {};
  #clients = [];

  /** Opens `count` clients. `subscribe(client)` must resolve on the server's acknowledgment. */
  static async open(count, address, subscribe) {
    const audience = new Audience();
    for (let i = 0; i < count; i += 50) {
      const batch = Array.from({ length: Math.min(50, count - i) }, () => audience.#add(address, subscribe));
      await Promise.all(batch);
    }
    return audience;
  }

  async #add(address, subscribe) {
    const client = await openClient(address);
    await subscribe(client);
    client.lastNumber = -1;
    client.listen((receiver, buffer, start) => {
      const number = numberAt(buffer, start);
      // After the first message, sequence numbers must be consecutive.
      if (receiver.lastNumber >= 0 && number !== receiver.lastNumber + 1) this.wrong++;
      receiver.lastNumber = number;
      this.delivered++;
      this.onProgress();
    });
    client.onClose = () => {
      this.wrong++;
    };
    this.#clients.push(client);
  }

  get size() {
    return this.#clients.length;
  }

  close() {
    for (const client of this.#clients) {
      client.onClose = () => {};
      client.close();
    }
  }
}

/** Keeps `window` messages in flight for `ms`, then waits until all of them are delivered. */
async function publishFor(ms, { audience, publish, flush, window }) {
  const [first, base] = [audience.next, audience.delivered];
  const missing = () => (audience.next - first) * audience.size - (audience.delivered - base);
  const end = performance.now() + ms;
  let timer;
  await new Promise((resolve) => {
    let scheduled = false;
    const fill = () => {
      scheduled = false;
      if (performance.now() >= end) return missing() > 0 ? undefined : resolve();
      const before = audience.next;
      while (missing() <= (window - 1) * audience.size) publish(audience.next++);
      if (audience.next > before) flush();
    };
    audience.onProgress = () => {
      if (!scheduled) setImmediate(fill);
      scheduled = true;
    };
    timer = setTimeout(resolve, ms + DRAIN_TIMEOUT_MS);
    fill();
  });
  clearTimeout(timer);
  if (missing() !== 0 || audience.wrong > 0)
    throw new Error(`delivery check failed: ${missing()} missing, ${audience.wrong} out of order or corrupt`);
}

/**
 * Publishes for `seconds` and returns delivery rates. `publish(n)` may buffer message n until `flush`. The measurement
 * starts and ends with no message in flight, so that it is exact for servers that deliver in bursts.
 */
export async function saturate({ seconds, servers, warmUpMs = WARM_UP_MS, ...load }) {
  await publishFor(warmUpMs, load);
  const [cpu, before, began] = [cpuOf(servers), load.audience.delivered, performance.now()];
  await publishFor(seconds * 1000, load);
  const deliveries = load.audience.delivered - before;
  return {
    'deliveries/s': (deliveries * 1000) / (performance.now() - began),
    'us CPU/delivery': (cpuOf(servers) - cpu) / deliveries,
  };
}

/** Verifies that the publisher's counts, if it has any, match the deliveries. */
export async function checkCounts(publisher, delivered) {
  if (publisher.answered === undefined) return;
  await until(() => publisher.success >= delivered, 2000);
  if (publisher.success !== delivered || publisher.fail !== 0) {
    throw new Error(
      `publishes reported ${publisher.success} successes and ${publisher.fail} failures, but ${delivered} messages were delivered`,
    );
  }
}

export function sleep(ms) {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** Resolves when `done()` is true or after `ms`. The caller must check for a timeout. */
export async function until(done, ms) {
  const end = performance.now() + ms;
  while (!done() && performance.now() < end) await sleep(20);
}
