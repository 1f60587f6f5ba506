/** How each adapter receives the loads of budgets.test.ts. A new adapter needs an entry here. */
import { ok } from 'node:assert';
import { createHash, createHmac } from 'node:crypto';
import { WebSocket } from 'ws';
import type { RunningNode } from '../../../../src/node/running-node.js';
import { words } from '../../../adapters/redis/raw.js';
import {
  type OnFrame,
  PROTOCOLS,
  SERVERS,
  sse,
  type TestClient,
  tcp,
} from '../../../conformance/adapters/protocols.js';
import { TOKEN_SECRET, tokenOf } from '../../../node/tokens.js';
import type { Addresses } from '../../../processes/process.js';

const streamListener = { port: 0, bind: '127.0.0.1', protocol: 'durable-streams' };
/** The limits for one client are so high that only the node-wide limits protect the node. */
const PER_CLIENT = { maxBackpressureBytes: 30_000_000 };

/** A node that admits everyone. */
export const OPEN = {
  streams: { defaultTtlSeconds: 86_400 },
  servers: [
    ...SERVERS,
    { ...streamListener, longPollSeconds: 300, sseSeconds: 0, anonymous: true, read: ['*'], write: ['*'] },
  ].map((server) => ({
    ...server,
    ...PER_CLIENT,
  })),
  api: PER_CLIENT,
};

/** A node that needs credentials on every port. */
export const GUARDED = {
  streams: { defaultTtlSeconds: 86_400 },
  servers: [...SERVERS, streamListener],
  // Each port has its own user, because failed logins delay the user's later ones.
  access: { users: ['redis', 'app'].map((username) => ({ username, password: 'secret' })) },
  clients: { token: { hmacSecret: TOKEN_SECRET }, subscribe: ['*'] },
};

/** A way to receive the data that `Loads.publish` sends. */
export interface Reader {
  readonly name: string;
  /** Calls `onReady` when the reader can no longer miss data. */
  open(addresses: Addresses, topic: string, onReady: () => void, onFrame: OnFrame): TestClient;
}

export interface Loads {
  readonly readers: readonly Reader[];
  prepare?(addresses: Addresses, topic: string): Promise<void>;
  publish(addresses: Addresses, topic: string, text: string): Promise<void>;
  /** Sends the largest request that the port accepts, filled with `fill`, and returns the response. */
  sendLarge(addresses: Addresses, fill: (length: number) => string): Promise<string>;
  /** Matches the response to nested brackets. */
  readonly nested: RegExp;
  /** Sends a large request with a secret, and returns the response. */
  logIn(addresses: Addresses, secret: string): Promise<string>;
  readonly accepted: RegExp;
  readonly refused: RegExp;
  /** True if the secret is a password, so that failed logins delay later ones. Tokens and signatures have no delay. */
  readonly delaysLogins?: boolean;
}

export async function post(url: string, body: string, headers = {}, method = 'POST'): Promise<string> {
  const request = { method, body, headers: { 'content-type': 'application/json', ...headers } };
  const response = await fetch(`http://${url}`, request).catch(() => null);
  return response === null ? 'closed' : `${response.status} ${await response.text()}`;
}

/** Returns the frame after `skipped` others, or the reason why there was none. */
function exchangeFrame(url: string, frame: string, skipped = 0): Promise<string> {
  const socket = new WebSocket(`ws://${url}`).on('open', () => socket.send(frame));
  return new Promise<string>((resolve) => {
    socket.on('message', (data) => skipped-- === 0 && resolve(String(data)));
    socket.on('close', (code) => resolve(`closed ${code}`)).on('error', ({ message }) => resolve(message));
  }).finally(() => socket.terminate());
}

function exchangeLine(address: string, request: string): Promise<string> {
  return new Promise((resolve) => {
    const client = tcp(address, request, (line) => {
      resolve(line);
      client.destroy();
    });
    void client.ended.then(resolve);
  });
}

const subscribers = (...names: string[]): Reader[] =>
  PROTOCOLS.filter(({ name }) => names.includes(name)).map(({ name, subscribe, reply }) => ({
    name,
    open: (addresses, topic, onReady, onFrame) =>
      subscribe({ addresses } as RunningNode, topic, (frame) => (reply.test(frame) ? onReady() : onFrame(frame))),
  }));

async function publish({ api }: Addresses, channel: string, data: string): Promise<void> {
  ok((await post(`${api}/v1/publish`, JSON.stringify({ channel, data }))).startsWith('200'));
}

const tokenFor = async (secret: string): Promise<string> =>
  secret === 'secret' ? tokenOf('ann') : `${await tokenOf('ann')}${secret}`;
const padding = (length: number): string => 'x'.repeat(length);
const FRAME = 60_000;
const TEXT = { 'content-type': 'text/plain' };
export const streamUrl = ({ clients }: Addresses, name: string): string => `${clients[4]}/v1/stream/${name}`;

function pusherTrigger({ clients }: Addresses, body: string, secret: string): Promise<string> {
  const [time, md5] = [Math.floor(Date.now() / 1000), createHash('md5').update(body).digest('hex')];
  const query = `auth_key=key&auth_timestamp=${time}&auth_version=1.0&body_md5=${md5}`;
  const signature = createHmac('sha256', secret).update(`POST\n/apps/1/events\n${query}`).digest('hex');
  return post(`${clients[3]}/apps/1/events?${query}&auth_signature=${signature}`, body);
}

/** By the value of `servers[].protocol`, or by the name of the backend port. */
export const LOADS: Readonly<Record<string, Loads>> = {
  websocket: {
    readers: subscribers('WebSocket', 'SSE'),
    publish,
    sendLarge: ({ clients }, fill) => exchangeFrame(clients[0], fill(FRAME)),
    nested: /error/,
    logIn: async ({ clients }, secret) =>
      exchangeFrame(`${clients[0]}/?token=${await tokenFor(secret)}`, `{"op":"ping","a":"${padding(FRAME)}"}`),
    accepted: /pong/,
    refused: /401/,
  },
  socket: {
    readers: subscribers('TCP'),
    // A message of the bundled TCP protocol is one line.
    publish: (addresses, topic, text) => publish(addresses, topic, text.replaceAll('\n', ' ')),
    sendLarge: ({ clients }, fill) => exchangeLine(clients[1], `${fill(FRAME)}\n`),
    nested: /^error/,
    logIn: async ({ clients }, secret) =>
      exchangeLine(clients[1], `login ${await tokenFor(secret)}\n${padding(FRAME)}`),
    accepted: /^ok/,
    refused: /^error/,
  },
  centrifuge: {
    readers: subscribers('Centrifugo'),
    publish,
    sendLarge: ({ clients }, fill) => post(`${clients[2]}/emulation`, fill(FRAME)),
    nested: /^400 .*nested/,
    async logIn({ clients }, secret) {
      const connect = { token: await tokenFor(secret), data: padding(FRAME) };
      return exchangeFrame(`${clients[2]}/connection/websocket`, JSON.stringify({ id: 1, connect }));
    },
    accepted: /"connect":/,
    refused: /^closed 3500/,
  },
  pusher: {
    readers: subscribers('Pusher'),
    publish,
    sendLarge: (addresses, fill) => pusherTrigger(addresses, fill(FRAME), 'secret'),
    nested: /^400/,
    logIn: (addresses, secret) =>
      pusherTrigger(addresses, '{"name":"a","channel":"a","data":"a"}'.padEnd(FRAME), secret),
    accepted: /^200/,
    refused: /^401/,
  },
  redis: {
    readers: subscribers('Redis'),
    publish,
    sendLarge: ({ redis }, fill) => exchangeLine(redis, fill(1_000_000).replaceAll('[', '*1\r\n')),
    nested: /^-ERR Protocol error|^closed/,
    logIn: ({ redis }, secret) => exchangeLine(redis, words('AUTH', 'redis', secret) + words('PING', padding(FRAME))),
    accepted: /^\+OK/,
    refused: /^-/,
    delaysLogins: true,
  },
  'durable-streams': {
    readers: ['sse', 'long-poll'].map((live) => ({
      name: `Durable Streams (${live})`,
      open(addresses, topic, onReady, onFrame) {
        onReady();
        return sse(`http://${streamUrl(addresses, topic)}?offset=-1&live=${live}`, onFrame);
      },
    })),
    prepare: async (addresses, topic) => ok(/^201/.test(await post(streamUrl(addresses, topic), '', TEXT, 'PUT'))),
    publish: async (addresses, topic, text) => ok(/^204/.test(await post(streamUrl(addresses, topic), text, TEXT))),
    sendLarge: (addresses, fill) => post(streamUrl(addresses, 'large'), fill(2_097_000), {}, 'PUT'),
    nested: /^400 .*nested/,
    logIn: (addresses, secret) =>
      post(streamUrl(addresses, 'login'), padding(500_000), { ...TEXT, authorization: `Bearer app:${secret}` }, 'PUT'),
    accepted: /^20[01]/,
    refused: /^(401|429 Too many failed logins|closed)/,
    delaysLogins: true,
  },
};
