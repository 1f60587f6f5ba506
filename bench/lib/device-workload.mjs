/** The whole workload of the offline inbox guide: a cluster, its connected devices, and a backend that publishes to them. */
import { MAPS, protocolOf } from '../clients/device.mjs';
import { DeviceFleet } from './device-fleet.mjs';
import { quick } from './measure.mjs';
import { killAll } from './process.mjs';

export function positiveInteger(name, fallback) {
  const value = Number(process.env[name] ?? fallback);
  if (Number.isInteger(value) && value > 0) return value;
  throw new Error(`${name} must be a positive integer, not ${process.env[name]}`);
}

export const DEVICES = positiveInteger('BENCH_DEVICES', quick ? 200 : 20_000);
export const RATE = positiveInteger('BENCH_RATE', quick ? 20 : 200);
/** A recovery that takes longer is reported with this duration. */
const MAX_RECOVERY_SECONDS = 120;
const DELIVERY_SECONDS = 15;
const TEXT = 'x'.repeat(100);
const DEFAULT_VARIANT = { devices: DEVICES, protocols: ['centrifuge'], presenceEvery: 10 };

/** Calls `send` at a fixed rate, however slow the responses are. The returned function stops and awaits the open calls. */
export function atRate(perSecond, send) {
  const began = performance.now();
  const open = new Set();
  let sent = 0;
  const timer = setInterval(() => {
    while (sent < ((performance.now() - began) / 1000) * perSecond) {
      const call = send(sent++).finally(() => open.delete(call));
      open.add(call);
    }
  }, 5);
  return () => {
    clearInterval(timer);
    return Promise.all(open);
  };
}

/** Calls `send` with each number below `count`, with at most `inFlight` unfinished calls. */
export function repeat(count, inFlight, send) {
  let started = 0;
  const loop = async () => {
    while (started < count) await send(started++);
  };
  return Promise.all(Array.from({ length: inFlight }, loop));
}

export class DeviceWorkload {
  /** The number of backend calls that failed after all retries. */
  failed = 0;
  published = 0;
  /** The IDs of the confirmed messages that a device must receive. */
  #expected = [];

  /** Starts a cluster, connects the devices, and resolves with the result of `measure`. */
  static async run(start, options, measure) {
    const variant = { ...DEFAULT_VARIANT, ...options };
    const workload = new DeviceWorkload(await start(variant), variant);
    await workload.fleet.connect(variant.devices);
    console.log(`  ${Math.round(process.uptime())} s: ${variant.devices} devices are connected`);
    const result = await measure(workload);
    await killAll(workload.cluster.servers);
    workload.fleet.close();
    return result;
  }

  constructor(cluster, variant) {
    this.cluster = cluster;
    this.variant = variant;
    this.fleet = new DeviceFleet(variant.devices, cluster.addresses, {
      ...variant,
      hasConsumers: cluster.hasConsumers,
    });
  }

  #nextMessage() {
    const id = this.published++;
    return { channel: `user:${userOf(id, this.variant)}`, data: { id, text: TEXT } };
  }

  #confirm({ data: { id } }) {
    // Without history, a device misses the messages that are published while it reconnects.
    if (this.variant.isLiveOnly) return;
    if (protocolOf(this.variant.protocols, userOf(id, this.variant)) !== 'pusher') this.#expected.push(id);
  }

  #fail = (error) => {
    if (this.failed++ === 0) console.log(`  the first failed call: ${error.message}`);
  };

  publish() {
    const message = this.#nextMessage();
    return this.cluster.publish(message).then(() => this.#confirm(message), this.#fail);
  }

  /** Sends one batch without retries. Resolves with the number of confirmed messages. */
  async batch(node, size) {
    const messages = Array.from({ length: size }, () => this.#nextMessage());
    const results = await this.cluster.batch(node, messages);
    const confirmed = messages.filter((_, i) => results[i]);
    for (const message of confirmed) this.#confirm(message);
    return confirmed.length;
  }

  /** Runs the backend's steady traffic until `action` has finished. */
  async withTraffic(action) {
    const call = (method, params) => this.cluster.client.call(method, params).catch(this.#fail);
    const setKey = (i) =>
      call('map.set', { channel: `board:${i % MAPS}`, key: `${i % 1000}`, data: { i }, idempotencyKey: `${i}` });
    const stops = [atRate(RATE, () => this.publish())];
    if (this.variant.hasMaps) stops.push(atRate(RATE / 100, setKey));
    if (this.variant.hasRevocations)
      stops.push(atRate(RATE / 20, (i) => call('tokens.revoke', { user: `offline-${i}` })));
    const result = await action();
    await Promise.all(stops.map((stop) => stop()));
    return result;
  }

  /** Stops a node. Resolves with the seconds from the signal until all devices are ready on the other nodes. */
  async stopNode(node, signal) {
    const { fleet, cluster } = this;
    fleet.nodes = cluster.addresses.filter((_, other) => other !== node);
    const stopped = cluster.servers[node].stop(signal, MAX_RECOVERY_SECONDS * 1000);
    const seconds = await fleet.until(() => fleet.out === 0, MAX_RECOVERY_SECONDS);
    await stopped;
    return seconds;
  }

  async startNode(node) {
    await this.cluster.startNode(node);
    this.fleet.nodes = this.cluster.addresses;
  }

  /** Waits for the remaining deliveries, and resolves with the failures of the whole run. */
  async failures() {
    const { fleet } = this;
    const { out } = fleet;
    const missing = () => this.#expected.filter((id) => !fleet.received.has(id)).length;
    await fleet.until(() => missing() === 0, DELIVERY_SECONDS);
    return { out, timeouts: fleet.timeouts / this.variant.devices, failed: this.failed, undelivered: missing() };
  }
}

/** The prime spreads consecutive messages over all inboxes. */
const userOf = (id, { devices }) => (id * 7919) % devices;
