/** The CPU time of a message, a reconnect and a read in the offline inbox guide, at a moderate rate. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { Agent, request } from 'node:http';
import { json } from 'node:stream/consumers';
import { SignJWT } from 'jose';
import { centrifugeAddress } from '../clients/centrifuge.mjs';
import { RawClient } from '../clients/websocket.mjs';
import { sleep } from '../lib/fanout.mjs';
import { lower, median } from '../lib/measure.mjs';
import { cpuOf } from '../lib/process.mjs';
import { LUMESH } from '../systems/index.mjs';
import { earlierRelease } from '../systems/release.mjs';
import { scaled, startStored } from '../systems/stored.mjs';

const SECRET = 'a-secret-for-benchmarks-0123456789abcdef';
const DEVICES = scaled(2000);
const TURN_DEVICES = 200;
const INTERVAL_MS = 5;
/** A slow machine gets a lower rate, because an overloaded node batches its work. */
const CONCURRENCY = 8;
/** A turn includes the work that a node defers for up to this long. */
const TAIL_MS = 300;

const start = () =>
  startStored({
    size: 1000,
    server: { centrifuge: true },
    settings: { 'clients.token.hmacSecret': SECRET, 'clients.subscribe': '["orders.{user}"]' },
  });
const PREVIOUS = earlierRelease('0.6.0', { start });
const agent = new Agent({ keepAlive: true });

/** A user with one inbox, who acknowledges every message. */
class Device {
  /** Receives the next reply of the node. */
  onReply = () => {};

  constructor(system, user, token) {
    Object.assign(this, { system, user, token, channel: `orders.${user}` });
  }

  async nextReply() {
    const { error } = await new Promise((resolve) => Object.assign(this, { onReply: resolve }));
    if (error)
      throw new Error(`a command for ${this.channel} on system ${this.system.number} failed: ${error.message}`);
  }

  send(command) {
    this.client.send(JSON.stringify({ id: 1, ...command }));
  }

  receive(reply) {
    if (reply.id) return this.onReply(reply);
    if (!reply.push) return this.client.send('{}');
    this.deliveryMs = performance.now() - this.publishedAt;
    this.send({ rpc: { method: 'lumesh.ack', data: { channel: this.channel, offset: reply.push.pub.offset } } });
  }

  async call(method, params) {
    const port = this.system.apis[Math.floor(this.user / 3) % 3];
    const headers = { 'content-type': 'application/json' };
    const sent = request(`http://127.0.0.1:${port}/v2/${method}`, { method: 'POST', headers, agent });
    const [response] = await once(sent.end(JSON.stringify({ channel: this.channel, ...params })), 'response');
    const body = await json(response);
    if (response.statusCode !== 200) throw new Error(`${method} failed: ${JSON.stringify(body)}`);
  }

  async reconnect() {
    this.client?.close();
    this.client = await RawClient.open(centrifugeAddress(this.system.address(this.user).port));
    this.client.listen((_client, buffer, from, end) => {
      for (const line of buffer.toString('utf8', from, end).trim().split('\n')) this.receive(JSON.parse(line));
    });
    this.send({ connect: { token: this.token } });
    await this.nextReply();
    this.send({ subscribe: { channel: this.channel, data: { 'lumesh.consumer': 'phone', 'lumesh.shared': true } } });
    await this.nextReply();
  }

  message() {
    this.publishedAt = performance.now();
    const data = JSON.stringify({ text: 'x'.repeat(117) });
    return Promise.all([this.nextReply(), this.call('publish', { data, idempotencyKey: randomUUID() })]);
  }

  read() {
    return this.call('history', { limit: 2 });
  }
}

/** Lets every device perform the operation once. Returns each system's CPU time per operation. */
async function costsOf(systems, operation) {
  const costs = systems.map(() => 0);
  for (let first = 0; first < DEVICES; first += TURN_DEVICES)
    for (const [i, { servers, devices }] of systems.entries()) {
      const before = cpuOf(servers);
      const turn = devices.slice(first, first + TURN_DEVICES);
      const work = async (_, lane) => {
        await sleep(lane * INTERVAL_MS);
        while (turn.length > 0) await Promise.all([turn.shift()[operation](), sleep(CONCURRENCY * INTERVAL_MS)]);
      };
      await Promise.all(Array.from({ length: CONCURRENCY }, work));
      await sleep(TAIL_MS);
      costs[i] += (cpuOf(servers) - before) / DEVICES;
    }
  return costs;
}

async function measure(systems) {
  const reconnect = await costsOf(systems, 'reconnect');
  const message = await costsOf(systems, 'message');
  const read = await costsOf(systems, 'read');
  return systems.map(({ devices }, i) => {
    const delivery = median(devices.map(({ deliveryMs }) => deliveryMs));
    return { message: message[i], reconnect: reconnect[i], read: read[i], delivery };
  });
}

async function runRounds(starts, rounds) {
  const sign = (user) => new SignJWT({ sub: `${user}` }).setProtectedHeader({ alg: 'HS256' }).sign(Buffer.from(SECRET));
  const tokens = await Promise.all(Array.from({ length: DEVICES }, (_, user) => sign(user)));
  const systems = [];
  try {
    for (const startSystem of starts) {
      const system = await startSystem();
      systems.push(
        Object.assign(system, {
          number: systems.length + 1,
          devices: tokens.map((token, user) => new Device(system, user, token)),
        }),
      );
    }
    const results = [];
    while (results.length <= rounds) results.push(await measure(systems));
    return results.slice(1);
  } finally {
    agent.destroy();
    for (const { client } of systems.flatMap(({ devices }) => devices)) client?.close();
    await Promise.all(systems.map((system) => system.stop()));
  }
}

const cpuPer = (operation) => lower(`CPU µs per ${operation}`, { aim: { limit: 0.85, of: PREVIOUS.name } });

export const inboxCosts = {
  title: 'A message, a reconnect and a read of an inbox',
  description:
    'On three nodes, each of 2,000 devices has a token, a durable inbox and a shared consumer. A message is published over HTTP with an idempotency key, delivered and acknowledged. Each operation runs up to 200 times per second on each release in turn, after one round to warm up.',
  systems: [{ ...LUMESH, start }, PREVIOUS],
  metrics: {
    message: cpuPer('message'),
    reconnect: cpuPer('reconnect'),
    read: cpuPer('read'),
    delivery: lower('Delivery p50, ms'),
  },
  runRounds,
};
