/** Saturates one channel with `window` messages in flight. Every delivery is verified. */

import { numberAt } from '../clients/payload.mjs';
import { openClient } from '../clients/websocket.mjs';

/** Warm-up time for the JIT compiler. */
export const WARM_UP_MS = 1000;

/** The subscribers of one channel and their delivery counts. */
export class Audience {
  delivered = 0;
  wrong = 0;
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

/** Publishes for `seconds` and returns delivery rates. `publish(n)` may buffer message n until `flush`. */
export async function saturate({ audience, publish, flush, window, seconds, servers, warmUpMs = WARM_UP_MS }) {
  let next = audience.next ?? 0;
  const first = next;
  const base = audience.delivered;
  let stop = false;
  let drained = () => {};
  const fill = () => {
    const got = (audience.delivered - base) / audience.size;
    if (stop) {
      if (got >= next - first) drained();
      return;
    }
    let sent = false;
    while (next - first - got < window) {
      publish(next++);
      sent = true;
    }
    if (sent) flush();
  };
  let scheduled = false;
  audience.onProgress = () => {
    if (scheduled) return;
    scheduled = true;
    setImmediate(() => {
      scheduled = false;
      fill();
    });
  };
  fill();
  await sleep(warmUpMs);
  const cpuBefore = servers.map((server) => server.cpu());
  const deliveredBefore = audience.delivered;
  const timeBefore = performance.now();
  await sleep(seconds * 1000);
  const elapsed = (performance.now() - timeBefore) / 1000;
  const deliveries = audience.delivered - deliveredBefore;
  const cpu = servers.map((server, i) => server.cpu() - cpuBefore[i]);
  const total = cpu.reduce((sum, part) => sum + part, 0);
  const finished = new Promise((resolve) => {
    drained = resolve;
  });
  stop = true;
  audience.onProgress();
  await Promise.race([finished, sleep(15_000)]);
  audience.next = next;
  const expected = (next - first) * audience.size;
  const missing = expected - (audience.delivered - base);
  if (missing !== 0 || audience.wrong > 0) {
    throw new Error(`delivery check failed: ${missing} missing, ${audience.wrong} out of order or corrupt`);
  }
  return {
    'deliveries/s': deliveries / elapsed,
    'us CPU/delivery': total / deliveries,
    'deliveries/CPU s': (deliveries / total) * 1e6,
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
