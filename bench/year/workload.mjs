/** The users, rooms and jobs of the year. Each part throws if a confirmed message is missing without a justified gap. */
import { deepStrictEqual, ok } from 'node:assert';
import { once } from 'node:events';
import { Centrifuge } from 'centrifuge';
import { SignJWT } from 'jose';
import { WebSocket } from 'ws';
import { waitFor } from '../lib/wait.mjs';
import { DAY_SECONDS } from './cluster.mjs';

const SECRET = 'a-secret-for-benchmarks-0123456789abcdef';
/** With these periods and the default expiry of consumers, the retained data is constant from the third month on. */
const TTL_DAYS = 7;
const MEMBERSHIP_DAYS = 20;
/** The longest interval exceeds the TTL, so those users must get gaps. */
const LOGIN_INTERVALS = [2, 5, 5, 10];
/** For each new user, this many further inboxes get one message and are never opened. */
const UNOPENED_INBOXES = 5;
const TIMEOUT_MS = 30_000;

export const SETTINGS = {
  clients: { token: { hmacSecret: SECRET }, subscribe: ['user:{user}', 'room:*'] },
  history: [
    { channels: ['room:archive'], size: 1_000_000, ttlSeconds: 0, durable: true },
    {
      channels: ['user:*', 'room:*', 'jobs', 'jobs:dead'],
      size: 10_000,
      ttlSeconds: TTL_DAYS * DAY_SECONDS,
      durable: true,
    },
  ],
};

let lastId = 0;
export const counts = { messages: 0, logins: 0, gaps: 0 };

/** Resolves with the confirmed message. */
async function publish({ api, day }, channel, options) {
  const id = ++lastId;
  const { position } = await api.publish(channel, { id, text: 'x'.repeat(100) }, options);
  counts.messages++;
  return { id, day, position };
}

const idsOf = (messages) => messages.map(({ id }) => id);
const subscribed = async (subscription) =>
  (await once(subscription, 'subscribed', { signal: AbortSignal.timeout(TIMEOUT_MS) }))[0];
const arrival = (received, { id }, channel) =>
  waitFor(`message ${id} of ${channel}`, () => received.at(-1)?.id === id, 10, TIMEOUT_MS);

async function subscribe({ clientUrl }, user, channel, options) {
  const token = await new SignJWT({ sub: user }).setProtectedHeader({ alg: 'HS256' }).sign(Buffer.from(SECRET));
  const client = new Centrifuge(clientUrl, { websocket: WebSocket, token });
  const received = [];
  const subscription = client.newSubscription(channel, options);
  subscription.on('publication', ({ data, offset }) => received.push({ id: data.id, offset })).subscribe();
  client.connect();
  return { client, subscription, received, recovered: (await subscribed(subscription)).recovered };
}

/** Users join every day, read their inboxes at different intervals, and leave without notice. */
export class Inboxes {
  #users = [];
  #joined = 0;

  constructor(cluster, usersPerStep) {
    Object.assign(this, { cluster, usersPerStep });
  }

  async step() {
    const { day } = this.cluster;
    this.#users = this.#users.filter(({ joinedOn }) => day - joinedOn < MEMBERSHIP_DAYS);
    for (let i = 0; i < this.usersPerStep; i++) {
      const interval = LOGIN_INTERVALS[this.#joined % LOGIN_INTERVALS.length];
      this.#users.push({ name: `u${this.#joined++}`, joinedOn: day, interval, nextLogin: day, unread: [] });
    }
    const visits = this.#users.map(async (user) => {
      if (day >= user.nextLogin) await this.#logIn(user);
      user.unread.push(await publish(this.cluster, `user:${user.name}`));
    });
    const unopened = Array.from({ length: UNOPENED_INBOXES * this.usersPerStep }, (_, i) => `user:absent-${day}-${i}`);
    await Promise.all([...visits, ...unopened.map((channel) => publish(this.cluster, channel))]);
  }

  async #logIn(user) {
    const { cluster } = this;
    const channel = `user:${user.name}`;
    const data = { 'lumesh.consumer': 'phone' };
    const { client, received, recovered } = await subscribe(cluster, user.name, channel, { data });
    const expected = [...user.unread.splice(0), await publish(cluster, channel)];
    await arrival(received, expected.at(-1), channel);
    deepStrictEqual(idsOf(received), idsOf(expected.slice(-received.length)), `${channel} has wrong messages`);
    const missed = expected.at(-received.length - 1);
    if (missed !== undefined) {
      ok(!recovered, `${channel} missed message ${missed.id} without a gap`);
      ok(cluster.day - missed.day >= TTL_DAYS, `${channel} lost message ${missed.id} before it expired`);
      counts.gaps++;
    }
    await client.rpc('lumesh.ack', { channel, offset: received.at(-1).offset });
    client.disconnect();
    user.nextLogin = cluster.day + user.interval;
    counts.logins++;
  }
}

/** A channel with edits, and with a subscriber that stays connected to the gateway for months. */
export class Room {
  #sent = [];
  #visible = [];
  #member;

  constructor(cluster, channel) {
    Object.assign(this, { cluster, channel });
  }

  async join() {
    this.#member = await subscribe(this.cluster, 'member', this.channel);
  }

  async post(options) {
    const message = await publish(this.cluster, this.channel, options);
    this.#sent.push(message);
    this.#visible.push(message);
  }

  /** Replaces the visible message at this index, after the subscriber has received it. */
  async edit(index) {
    await this.#checkMember();
    await this.post({ erases: this.#visible.splice(index, 1).map(({ position }) => position) });
  }

  async #checkMember() {
    const { received } = this.#member;
    await arrival(received, this.#sent.at(-1), this.channel);
    deepStrictEqual(idsOf(received), idsOf(this.#sent), `the subscriber of ${this.channel} has wrong messages`);
  }

  async checkRecovery() {
    const { client, subscription } = this.#member;
    client.disconnect();
    await this.post();
    client.connect();
    ok((await subscribed(subscription)).recovered, `the subscriber of ${this.channel} did not recover`);
    await this.#checkMember();
  }

  /** Pages backward through a room whose messages never expire. */
  async checkHistory() {
    const positions = [];
    for (let isDone = false; !isDone;) {
      const { messages } = await this.cluster.api.call('history', { channel: this.channel, before: positions[0] });
      positions.unshift(...messages.map(({ position }) => position));
      isDone = messages.length === 0;
    }
    const expected = this.#visible.map(({ position }) => position);
    deepStrictEqual(positions, expected, `the history of ${this.channel} has changed`);
  }
}

/** A worker pool that finishes each job in the step after its publish. */
export class Jobs {
  #waiting = new Set();

  constructor(cluster, jobsPerStep) {
    Object.assign(this, { cluster, jobsPerStep });
  }

  async step() {
    const { api } = this.cluster;
    const pool = { channel: 'jobs', consumer: 'workers' };
    const pull = () => api.call('consumers.pull', { ...pool, max: 1000, waitSeconds: 40 });
    while (this.#waiting.size > 0) {
      // A jump of the clock closes idle connections, and the client does not retry a pull itself.
      const { messages, gap } = await waitFor('a pull', () =>
        pull().catch((error) => (error.retry ? null : Promise.reject(error))),
      );
      ok(!gap && messages.length > 0, `the pool has missed ${this.#waiting.size} jobs`);
      for (const { position } of messages) ok(this.#waiting.delete(position), `the job at ${position} ran again`);
      await api.call('consumers.ack', { ...pool, leases: messages.map(({ lease }) => lease) });
    }
    const jobs = await Promise.all(Array.from({ length: this.jobsPerStep }, () => publish(this.cluster, 'jobs')));
    this.#waiting = new Set(jobs.map(({ position }) => position));
  }
}
