/**
 * A user's device, with the timeout and backoff of centrifuge-js. A device is ready when all its subscriptions are confirmed.
 * `fleet` has the settings and counters that the devices of one process share (device-process.mjs).
 */
import { createHmac } from 'node:crypto';
import { get } from 'node:http';
import { centrifugeAddress } from './centrifuge.mjs';
import { RawClient } from './websocket.mjs';

export const SECRET = 'only-for-benchmarks-0123456789abcdef';
export const PUSHER_KEY = 'bench';
export const MAPS = 20;
export const TIMEOUT_MS = 5000;
const [MIN_DELAY_MS, MAX_DELAY_MS] = [500, 20_000];
/** Each group of this many devices has one presence room. */
const ROOM_GROUP = 200;

const backoff = (step) =>
  Math.min(MAX_DELAY_MS, MIN_DELAY_MS + Math.random() * Math.min(MAX_DELAY_MS, MIN_DELAY_MS * 2 ** step));
const sign = (text, encoding) => createHmac('sha256', SECRET).update(text).digest(encoding);

export function tokenOf(user) {
  const iat = Math.floor(Date.now() / 1000);
  const parts = [
    { alg: 'HS256', typ: 'JWT' },
    { sub: String(user), iat, exp: iat + 7200 },
  ];
  const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
  return `${signed}.${sign(signed, 'base64url')}`;
}

class Device {
  /** The number of attempts since the last successful connect. */
  attempts = 0;
  /** The current connection. Events of earlier ones are ignored. */
  link = null;
  #timers = new Set();

  constructor(fleet, user) {
    this.fleet = fleet;
    this.user = user;
    this.token = tokenOf(user);
    this.room = user % fleet.presenceEvery === 0 ? Math.floor(user / ROOM_GROUP) : null;
  }

  set isReady(isReady) {
    const { fleet, node } = this;
    if (isReady) {
      fleet.readyOn(node).add(this);
      fleet.cameOnline(this);
    } else if (node && fleet.readyOn(node).delete(this)) fleet.wentOffline(this);
  }

  /** Chooses a node as a load balancer would. */
  connect() {
    const { nodes } = this.fleet;
    this.node = nodes[Math.floor(Math.random() * nodes.length)];
    this.open(this.expectResponse());
  }

  reconnect(delayMs = backoff(this.attempts++)) {
    const { link } = this;
    this.link = null;
    this.isReady = false;
    link?.close();
    for (const timer of this.#timers) clearTimeout(timer);
    this.#timers.clear();
    this.after(delayMs, () => this.connect());
  }

  /** Starts a timer that ends with the connection. Returns a function that cancels it. */
  after(ms, action) {
    const timer = setTimeout(() => this.#timers.delete(timer) && action(), ms);
    this.#timers.add(timer);
    return () => this.#timers.delete(timer) && clearTimeout(timer);
  }

  expectResponse() {
    return this.after(TIMEOUT_MS, () => {
      this.fleet.timeouts++;
      this.reconnect();
    });
  }

  openWebSocket(address, opened) {
    const prepare = (link) => {
      this.link = link;
      link.onClose = () => this.link === link && this.reconnect();
      link.onMessage = (_link, buffer, start, end) => {
        for (const line of buffer.toString('utf8', start, end).split('\n'))
          if (line !== '' && this.link === link) this.receive(JSON.parse(line));
      };
    };
    RawClient.open(address, prepare).then(opened, (error) => this.fleet.failed(error.code ?? error.message));
  }
}

class CentrifugeDevice extends Device {
  #lastId = 0;
  #replies = new Map();
  #position = null;

  open(responded) {
    this.#replies.clear();
    this.openWebSocket(centrifugeAddress(this.node.port), () => {
      responded();
      this.#call({ connect: { token: this.token } }, ({ error }) => (error ? this.reconnect() : this.#subscribeAll()));
    });
  }

  #send(command) {
    this.link.send(JSON.stringify({ id: ++this.#lastId, ...command }));
    return this.#lastId;
  }

  #call(command, done) {
    const responded = this.expectResponse();
    this.#replies.set(this.#send(command), (reply) => {
      responded();
      done(reply);
    });
  }

  #subscribeAll() {
    this.attempts = 0;
    const data = this.fleet.hasConsumers ? { 'lumesh.consumer': 'phone', 'lumesh.shared': true } : undefined;
    const recovers = this.#position !== null && !this.fleet.isLiveOnly;
    const inbox = { channel: `user:${this.user}`, data, ...(recovers && { recover: true, ...this.#position }) };
    const requests = [inbox];
    if (this.room !== null) requests.push({ channel: `room:${this.room}`, join_leave: true });
    if (this.fleet.hasMaps) requests.push({ channel: `board:${this.user % MAPS}`, type: 1, phase: 2, limit: 1000 });
    let left = requests.length;
    const subscribe = (request, step) =>
      this.#call({ subscribe: request }, ({ error, subscribe: result }) => {
        if (error)
          return this.after(backoff(step), () => subscribe(Object.assign(request, { cursor: undefined }), step + 1));
        if (result.cursor) return subscribe({ ...request, cursor: result.cursor }, step);
        this.isReady = --left === 0;
        if (request !== inbox) return;
        this.#position = { epoch: result.epoch, offset: result.offset ?? 0 };
        for (const publication of result.publications ?? []) this.#deliver(publication);
      });
    for (const request of requests) subscribe(request, 0);
  }

  receive(reply) {
    const { id, push, error } = reply;
    if (error) this.fleet.failed(error.message);
    if (id !== undefined) {
      this.#replies.get(id)?.(reply);
      this.#replies.delete(id);
    } else if (push === undefined) this.link.send('{}');
    else if (push.unsubscribe) this.reconnect();
    else if (push.pub && push.channel.startsWith('user:')) this.#deliver(push.pub);
  }

  #deliver({ data, offset }) {
    this.#position.offset = offset;
    this.fleet.received.push(data.id);
    if (this.fleet.hasConsumers)
      this.#send({ rpc: { method: 'lumesh.ack', data: { channel: `user:${this.user}`, offset } } });
  }
}

class SseDevice extends Device {
  #lastEventId = '';

  open(responded) {
    const path = `/sse?token=${this.token}&channel=user:${this.user}${this.room === null ? '' : `&channel=room:${this.room}`}`;
    const headers = { 'last-event-id': this.#lastEventId };
    const request = get({ host: '127.0.0.1', port: this.node.port, path, headers, agent: false }, (response) => {
      responded();
      const isAccepted = response.statusCode === 200 && !response.headers['retry-after'];
      this.isReady = isAccepted;
      if (isAccepted) this.attempts = 0;
      else this.fleet.failed(`status ${response.statusCode}`);
      let rest = '';
      response.on('data', (chunk) => {
        const events = `${rest}${chunk}`.split('\n\n');
        rest = events.pop();
        for (const event of events) this.receive(event);
      });
    });
    const link = { close: () => request.destroy() };
    this.link = link;
    request.on('error', (error) => this.fleet.failed(error.code));
    request.on('close', () => this.link === link && this.reconnect());
  }

  receive(event) {
    this.#lastEventId = /^id: (.*)$/m.exec(event)?.[1] ?? this.#lastEventId;
    const id = /^data: \{"id":(\d+)/m.exec(event)?.[1];
    if (id !== undefined) this.fleet.received.push(Number(id));
  }
}

/** Pusher's protocol has no inbox. The device subscribes to a private cache channel, which also needs a read from a leader. */
class PusherDevice extends Device {
  #pending = [];

  open(responded) {
    this.#pending = [responded];
    this.openWebSocket({ port: this.node.pusherPort, path: `/app/${PUSHER_KEY}?protocol=7` }, () => {});
  }

  #subscribe(socketId, channel, member) {
    const auth = `${PUSHER_KEY}:${sign([socketId, channel, member ?? []].flat().join(':'), 'hex')}`;
    this.#pending.push(this.expectResponse());
    this.link.send(JSON.stringify({ event: 'pusher:subscribe', data: { channel, auth, channel_data: member } }));
  }

  receive({ event, data }) {
    if (event === 'pusher:ping') this.link.send('{"event":"pusher:pong","data":{}}');
    else if (event.endsWith('error')) this.fleet.failed(JSON.stringify(data));
    else if (event === 'pusher:connection_established') {
      this.#pending.shift()();
      this.attempts = 0;
      const socketId = JSON.parse(data).socket_id;
      this.#subscribe(socketId, `private-cache-${this.user}`);
      if (this.room !== null) this.#subscribe(socketId, `presence-${this.room}`, `{"user_id":"${this.user}"}`);
    } else if (event === 'pusher_internal:subscription_succeeded') {
      this.#pending.shift()();
      this.isReady = this.#pending.length === 0;
    }
  }
}

export const DEVICE_CLASSES = { centrifuge: CentrifugeDevice, sse: SseDevice, pusher: PusherDevice };
export const protocolOf = (protocols, user) => protocols[user % protocols.length];
