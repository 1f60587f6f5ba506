/** A minimal client for each protocol, over a real socket. Add an entry here to run the conformance suite against a new protocol. */
import { request as httpRequest, type IncomingMessage } from 'node:http';
import { connect } from 'node:net';
import { createInterface } from 'node:readline';
import { WebSocket } from 'ws';
import type { RunningNode } from '../../../src/node/running-node.js';
import { shipped } from '../../adapters/centrifuge/servers.js';
import { words } from '../../adapters/redis/raw.js';
import { lumeshClient, subscribe } from '../../api/grpc/lumesh-client.js';
import { luaFolder } from '../../node/cluster.js';

export const SERVERS = [
  { port: 0, bind: '127.0.0.1', entry: `${luaFolder}entry.websocket.lua` },
  { port: 0, bind: '127.0.0.1', protocol: 'socket' as const, entry: `${luaFolder}entry.socket.lua` },
  shipped(),
  {
    port: 0,
    bind: '127.0.0.1',
    protocol: 'pusher' as const,
    apps: [{ id: '1', key: 'key', secret: 'secret', channelPrefix: '' }],
  },
];

export interface TestClient {
  /** Resolves with the close code or status, or with `closed` if the transport has none. */
  readonly ended: Promise<string>;
  /** Stops reading from the socket. */
  pause(): void;
  resume(): void;
  /** Closes the socket without a close handshake. */
  destroy(): void;
}

export type OnFrame = (frame: string) => void;

export interface Protocol {
  readonly name: string;
  /** Connects and subscribes. `onFrame` receives each frame or line as text. */
  subscribe(node: RunningNode, channel: string, onFrame: OnFrame): TestClient;
  /** Matches the frame that confirms the subscription. */
  readonly reply: RegExp;
  /** True if the protocol requires that no message precedes the reply. */
  readonly repliesFirst?: boolean;
  readonly slowReason: 'slow_consumer' | 'slow_back_end';
  /** The value of `ended` for a slow consumer and for a drain. */
  readonly ends: { readonly slow: string; readonly drain: string };
  /** Matches the frame that reports missed messages, or is the value of `ended` if the protocol has no such frame. */
  readonly loss: RegExp | string;
}

const ignore = (): void => {};

export function webSocket(url: string, requests: readonly object[], onFrame: OnFrame): TestClient {
  const socket = new WebSocket(url).on('error', ignore);
  socket.on('open', () => socket.send(requests.map((request) => JSON.stringify(request)).join('\n')));
  socket.on('message', (data) => String(data).split('\n').forEach(onFrame));
  return {
    ended: new Promise((resolve) => socket.once('close', (code) => resolve(String(code)))),
    pause: () => socket.pause(),
    resume: () => socket.resume(),
    destroy: () => socket.terminate(),
  };
}

export function tcp(address: string, request: string, onFrame: OnFrame): TestClient {
  const socket = connect(Number(address.split(':').at(-1)), '127.0.0.1');
  createInterface(socket).on('line', onFrame).on('error', ignore);
  socket.write(request);
  return {
    ended: new Promise((resolve) => socket.once('close', () => resolve('closed'))),
    pause: () => socket.pause(),
    resume: () => socket.resume(),
    destroy: () => socket.destroy(),
  };
}

/** Reads a streamed HTTP response by lines. The request is a POST if it has a body. */
export function sse(url: string, onFrame: OnFrame, body?: string): TestClient {
  let response: IncomingMessage | undefined;
  const request = httpRequest(url, { agent: false, method: body === undefined ? 'GET' : 'POST' }, (received) => {
    response = received;
    createInterface(received).on('line', onFrame).on('error', ignore);
  });
  request.on('error', ignore).end(body);
  return {
    ended: new Promise((resolve) => request.once('close', () => resolve(response?.complete ? 'complete' : 'aborted'))),
    pause: () => response?.pause(),
    resume: () => response?.resume(),
    destroy: () => request.destroy(),
  };
}

export function grpc({ addresses }: RunningNode, channel: string, onFrame: OnFrame, since = {}): TestClient {
  const client = lumeshClient(addresses.grpc);
  const call = subscribe(client, [channel], undefined, [], since).on('error', ignore);
  call.on('metadata', () => onFrame('metadata'));
  call.on('data', (message) => onFrame(message.gap ? 'gap' : String(message.data)));
  const ended = new Promise<string>((resolve) => call.once('status', ({ code }) => resolve(String(code))));
  return {
    ended: ended.finally(() => client.close()),
    pause: () => call.pause(),
    resume: () => call.resume(),
    destroy: () => call.cancel(),
  };
}

export const PROTOCOLS: readonly Protocol[] = [
  {
    name: 'WebSocket',
    subscribe: ({ addresses }, channel, onFrame) =>
      webSocket(`ws://${addresses.clients[0]}/`, [{ op: 'subscribe', channel }], onFrame),
    reply: /^{"op":"subscribe".*"success":true/,
    slowReason: 'slow_consumer',
    ends: { slow: '1013', drain: '1012' },
    loss: '1013',
  },
  {
    name: 'SSE',
    subscribe: ({ addresses }, channel, onFrame) =>
      sse(`http://${addresses.clients[0]}/sse?channel=${channel}`, onFrame),
    reply: /^event: ready$/,
    slowReason: 'slow_consumer',
    ends: { slow: 'aborted', drain: 'complete' },
    loss: /^data: {"channel":".*","reason":"gap"}$/,
  },
  {
    name: 'TCP',
    subscribe: ({ addresses }, channel, onFrame) => tcp(addresses.clients[1], `subscribe ${channel}\n`, onFrame),
    reply: /^ok$/,
    slowReason: 'slow_consumer',
    ends: { slow: 'closed', drain: 'closed' },
    loss: 'closed',
  },
  {
    name: 'Centrifugo',
    subscribe({ addresses }, channel, onFrame) {
      const commands = [
        { id: 1, connect: {} },
        { id: 2, subscribe: { channel } },
      ];
      return webSocket(`ws://${addresses.clients[2]}/connection/websocket`, commands, onFrame);
    },
    reply: /^{"id":2,"subscribe"/,
    repliesFirst: true,
    slowReason: 'slow_consumer',
    ends: { slow: '3008', drain: '3001' },
    loss: /"unsubscribe":{"code":2500/,
  },
  {
    name: 'Pusher',
    subscribe({ addresses }, channel, onFrame) {
      const request = { event: 'pusher:subscribe', data: { channel } };
      return webSocket(`ws://${addresses.clients[3]}/app/key?protocol=7`, [request], onFrame);
    },
    reply: /^{"event":"pusher_internal:subscription_succeeded"/,
    repliesFirst: true,
    slowReason: 'slow_consumer',
    ends: { slow: '4100', drain: '4200' },
    loss: '4200',
  },
  {
    name: 'Redis',
    subscribe: ({ addresses }, channel, onFrame) => tcp(addresses.redis, words('SUBSCRIBE', channel), onFrame),
    reply: /^subscribe$/,
    repliesFirst: true,
    slowReason: 'slow_back_end',
    ends: { slow: 'closed', drain: 'closed' },
    loss: 'closed',
  },
  {
    name: 'WebSocket API',
    subscribe: ({ addresses }, channel, onFrame) =>
      webSocket(`ws://${addresses.api}/ws/v1`, [{ m: 'mesh.subscribe', p: { c: [channel] }, i: 1 }], onFrame),
    reply: /^{"E":null/,
    slowReason: 'slow_back_end',
    ends: { slow: '1013', drain: '1012' },
    loss: /^{"e":"gap"/,
  },
  {
    name: 'gRPC',
    subscribe: grpc,
    reply: /^metadata$/,
    slowReason: 'slow_back_end',
    // RESOURCE_EXHAUSTED and UNAVAILABLE.
    ends: { slow: '8', drain: '14' },
    loss: /^gap$/,
  },
];
