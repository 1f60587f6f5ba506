/** Publishes to history channels and checks that recovering subscribers receive every acknowledged message. */
import { Agent, request } from 'node:http';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { RawClient } from '../clients/websocket.mjs';
import { until } from './fanout.mjs';
import { waitFor } from './wait.mjs';

const PUBLISH_INTERVAL_MS = 20;
const RECONNECT_MS = 50;
const SETTLE_MS = 10_000;
/** `fetch` would take several times as much CPU from the nodes. */
const PUBLISH = {
  host: '127.0.0.1',
  method: 'POST',
  path: '/v1/publish',
  headers: { 'content-type': 'application/json' },
  agent: new Agent({ keepAlive: true, timeout: 5000 }),
};

/** A client that reconnects to the node that `pickNode` returns and recovers from its last position. */
class Subscriber {
  received = new Set();
  duplicated = 0;
  recoveries = 0;
  /** The number of failed recoveries and gap notifications. */
  gaps = 0;
  isSubscribed = false;
  #position;
  #client;
  #isStopped = false;

  constructor(channel, node, pickNode) {
    this.channel = channel;
    this.#stayConnected(node, pickNode);
  }

  async #stayConnected(first, pickNode) {
    for (let node = first; !this.#isStopped; node = pickNode()) {
      this.#client = await RawClient.open({ port: node.port }).catch(() => null);
      if (this.#client) await this.#receiveUntilClosed(this.#client);
      this.isSubscribed = false;
      await sleep(RECONNECT_MS);
    }
  }

  #receiveUntilClosed(client) {
    client.listen((_client, buffer, start, end) => this.#onMessage(JSON.parse(buffer.toString('utf8', start, end))));
    client.send(JSON.stringify({ op: 'subscribe', channel: this.channel, positions: true, since: this.#position }));
    return new Promise((resolve) => {
      client.onClose = resolve;
    });
  }

  #onMessage({ op, data, position, success, recovered }) {
    if (op === 'gap') this.gaps++;
    else if (op === 'message') {
      if (this.received.has(data)) this.duplicated++;
      this.received.add(data);
      this.#position = position;
    } else if (success) {
      if (recovered) this.recoveries++;
      else if (this.#position !== undefined) this.gaps++;
      this.#position ??= position;
      this.isSubscribed = true;
    } else this.#client.close();
  }

  stop() {
    this.#isStopped = true;
    this.#client?.close();
  }
}

/** Resolves with true if the node acknowledged the publish with a position. */
async function publish({ api }, channel, data) {
  try {
    const response = await new Promise((resolve, reject) =>
      request({ ...PUBLISH, port: api }, resolve)
        .on('error', reject)
        .end(JSON.stringify({ channel, data })),
    );
    const { position } = await json(response);
    return response.statusCode === 200 && typeof position === 'string';
  } catch {
    return false;
  }
}

/**
 * Subscribes two clients to each channel, spread over `nodes`, and publishes 50 messages per second without retries.
 * `pickNode` acts as the load balancer. Resolves with a function that stops the traffic and returns the totals.
 */
export async function startLedger(channels, nodes, pickNode) {
  const subscribers = channels.flatMap((channel, i) =>
    [i, i + nodes.length / 2].map((at) => new Subscriber(channel, nodes[at % nodes.length], pickNode)),
  );
  await waitFor('the subscribers', () => subscribers.every(({ isSubscribed }) => isSubscribed));
  const acknowledged = new Map(channels.map((channel) => [channel, []]));
  const publishes = [];
  const totals = { acknowledged: 0, failed: 0, slowestMs: 0 };
  const send = async (number) => {
    const [channel, data] = [channels[number % channels.length], String(number).padEnd(64, 'x')];
    const began = performance.now();
    const isAcknowledged = await publish(pickNode(), channel, data);
    totals.slowestMs = Math.max(totals.slowestMs, performance.now() - began);
    totals[isAcknowledged ? 'acknowledged' : 'failed']++;
    if (isAcknowledged) acknowledged.get(channel).push(data);
  };
  const startedAt = performance.now();
  // A late timer sends all the publishes that are due, so that a busy machine does not lower the rate.
  const timer = setInterval(() => {
    while (publishes.length < (performance.now() - startedAt) / PUBLISH_INTERVAL_MS)
      publishes.push(send(publishes.length));
  }, PUBLISH_INTERVAL_MS);
  const sum = (count) => subscribers.reduce((total, subscriber) => total + count(subscriber), 0);
  const lost = () => sum(({ channel, received }) => acknowledged.get(channel).filter((d) => !received.has(d)).length);
  return async () => {
    clearInterval(timer);
    await Promise.all(publishes);
    await until(() => lost() === 0 && subscribers.every(({ isSubscribed }) => isSubscribed), SETTLE_MS);
    for (const subscriber of subscribers) subscriber.stop();
    if (totals.acknowledged === 0) throw new Error(`all ${totals.failed} publishes failed`);
    const counters = ['duplicated', 'recoveries', 'gaps'].map((key) => [key, sum((subscriber) => subscriber[key])]);
    return { ...totals, lost: lost(), ...Object.fromEntries(counters) };
  };
}
