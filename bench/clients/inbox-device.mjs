/** Devices that perform one operation of the offline inbox guide at a time, so that its cost can be measured. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { Agent, request } from 'node:http';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { SignJWT } from 'jose';
import { centrifugeAddress } from './centrifuge.mjs';
import { RawClient } from './websocket.mjs';

const SECRET = 'a-secret-for-benchmarks-0123456789abcdef';
const REPLY_TIMEOUT_MS = 30_000;
const MAX_RETRIES = 3;
const agent = new Agent({ keepAlive: true, timeout: 20_000 });

/** The options of `startStored` that the devices need. */
export const INBOX_CLUSTER = {
  size: 1000,
  server: { centrifuge: true },
  settings: { 'clients.token.hmacSecret': SECRET, 'clients.subscribe': '["orders.{user}"]' },
};

/** A user with one inbox, who acknowledges every message. */
class Device {
  /** Receives the next reply of the node. */
  onReply = () => {};

  constructor(nodes, user, token) {
    Object.assign(this, { nodes, user, token, node: user % nodes.length, channel: `orders.${user}` });
  }

  async nextReply() {
    const timer = setTimeout(() => this.onReply({ error: { message: 'timed out' } }), REPLY_TIMEOUT_MS);
    const { error } = await new Promise((resolve) => Object.assign(this, { onReply: resolve }));
    clearTimeout(timer);
    if (error) throw new Error(`a command for ${this.channel} failed: ${error.message}`);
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

  async call(method, params, retries = MAX_RETRIES) {
    const port = this.nodes[Math.floor(this.user / this.nodes.length) % this.nodes.length].api;
    const headers = { 'content-type': 'application/json' };
    const sent = request(`http://127.0.0.1:${port}/v2/${method}`, { method: 'POST', headers, agent });
    const [response] = await once(sent.end(JSON.stringify({ channel: this.channel, ...params })), 'response');
    const body = await json(response);
    if (response.statusCode === 200) return;
    if (!body.error?.retry || retries === 0) throw new Error(`${method} failed: ${JSON.stringify(body)}`);
    console.log(`  ${method} is retried, which raises the costs of this round: ${body.error.message}`);
    await sleep(1000 * (body.error.retryAfterSeconds ?? 1));
    await this.call(method, params, retries - 1);
  }

  async reconnect() {
    this.client?.close();
    this.client = await RawClient.open(centrifugeAddress(this.nodes[this.node].port));
    this.client.listen((_client, buffer, from, end) => {
      for (const line of buffer.toString('utf8', from, end).trim().split('\n')) this.receive(JSON.parse(line));
    });
    this.send({ connect: { token: this.token } });
    await this.nextReply();
    this.send({ subscribe: { channel: this.channel, data: { 'lumesh.consumer': 'phone', 'lumesh.shared': true } } });
    await this.nextReply();
  }

  /** Logs in on the next node, which has to register the subscription with the cluster, as after a failover. */
  move() {
    this.node = (this.node + 1) % this.nodes.length;
    return this.reconnect();
  }

  message() {
    this.publishedAt = performance.now();
    const data = { text: 'x'.repeat(117) };
    return Promise.all([this.nextReply(), this.call('publish', { data, idempotencyKey: randomUUID() })]);
  }

  read() {
    return this.call('history', { limit: 2 });
  }
}

/** Resolves with `count` unconnected devices. */
export function createDevices(system, count) {
  const nodes = system.servers.map((_, node) => ({ api: system.apis[node], ...system.address(node) }));
  const sign = (user) => new SignJWT({ sub: `${user}` }).setProtectedHeader({ alg: 'HS256' }).sign(Buffer.from(SECRET));
  return Promise.all(Array.from({ length: count }, async (_, user) => new Device(nodes, user, await sign(user))));
}

export function closeDevices(devices) {
  agent.destroy();
  for (const { client } of devices) client?.close();
}
