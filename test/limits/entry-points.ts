/** Minimal clients for every port. Each function sends its requests on a new connection and returns the responses as text. */
import { connect } from 'node:net';
import type { Client as GrpcClient } from '@grpc/grpc-js';
import { WebSocket } from 'ws';
import type { RunningNode } from '../../src/node/running-node.js';
import { APP } from '../adapters/pusher/harness.js';
import { words } from '../adapters/redis/raw.js';
import { lumeshClient, subscribe } from '../api/grpc/lumesh-client.js';

const ignore = (): void => {};
const textOf = (value: unknown): string => (typeof value === 'string' ? value : JSON.stringify(value));

/** The listeners that `EntryPoints` expects, in order. */
export function listeners(limits: object) {
  const common = { port: 0, bind: '127.0.0.1', ...limits };
  return [
    common,
    { ...common, protocol: 'socket' as const },
    { ...common, protocol: 'centrifuge' as const },
    { ...common, protocol: 'pusher' as const, apps: [APP] },
  ];
}

export const PATHS = { lua: '/', centrifugo: '/connection/websocket', pusher: `/app/${APP.key}?protocol=7` } as const;

export class EntryPoints {
  readonly addresses: Readonly<Record<'lua' | 'tcp' | 'centrifugo' | 'pusher' | 'api' | 'grpc' | 'redis', string>>;

  constructor({ addresses }: RunningNode) {
    const [lua, tcp, centrifugo, pusher] = addresses.clients;
    this.addresses = { ...addresses, lua, tcp, centrifugo, pusher };
  }

  /** Collects `count` frames. A close adds its code and reason. */
  private webSocket(url: string, requests: readonly unknown[], count: number): Promise<string> {
    const socket = new WebSocket(`ws://${url}`);
    const frames: string[] = [];
    socket.on('open', () => requests.map((request) => socket.send(textOf(request))));
    return new Promise<string>((resolve) => {
      socket.on('message', (data) => frames.push(String(data)) === count && resolve(frames.join('\n')));
      socket.on('close', (code, reason) => resolve([...frames, `close ${code} ${reason}`].join('\n')));
      socket.on('error', (error) => resolve(error.message));
    }).finally(() => socket.on('error', ignore).terminate());
  }

  lua(...requests: unknown[]): Promise<string> {
    return this.webSocket(this.addresses.lua, requests, requests.length);
  }
  centrifugo(...commands: unknown[]): Promise<string> {
    const url = this.addresses.centrifugo + PATHS.centrifugo;
    return this.webSocket(url, [{ id: 1, connect: {} }, ...commands], commands.length + 1);
  }
  pusher(...events: unknown[]): Promise<string> {
    return this.webSocket(this.addresses.pusher + PATHS.pusher, events, events.length + 1);
  }
  webSocketApi(...calls: unknown[]): Promise<string> {
    return this.webSocket(`${this.addresses.api}/ws/v1`, calls, calls.length);
  }

  /** Returns the input once it matches `last`. A close adds the word `closed`. */
  raw(address: string, request: string, last: RegExp): Promise<string> {
    const socket = connect(Number(address.split(':')[1]), '127.0.0.1').on('error', ignore);
    let text = '';
    socket.write(request);
    return new Promise<string>((resolve) => {
      socket.on('close', () => resolve(`${text}closed`));
      socket.on('data', (bytes) => {
        text += bytes;
        if (last.test(text)) resolve(text);
      });
    }).finally(() => socket.destroy());
  }
  tcp(...lines: string[]): Promise<string> {
    return this.raw(this.addresses.tcp, `${lines.join('\n')}\n`, new RegExp(`(.+\\n){${lines.length}}`));
  }
  redis(...commands: string[][]): Promise<string> {
    const request = [...commands, ['PING', 'last']].map((command) => words(...command)).join('');
    return this.raw(this.addresses.redis, request, /last/);
  }

  /** Returns the status and the body, or only the status if the response is a stream. */
  async http(address: string, path: string, body?: unknown, headers: Record<string, string> = {}): Promise<string> {
    const post = body === undefined ? {} : { method: 'POST', body: textOf(body) };
    const response = await fetch(`http://${address}${path}`, {
      ...post,
      headers: { 'content-type': 'application/json', ...headers },
    });
    if (response.headers.has('content-length')) return `${response.status} ${await response.text()}`;
    await response.body?.cancel();
    return `${response.status} stream`;
  }
  api(path: string, body?: unknown): Promise<string> {
    return this.http(this.addresses.api, path, body);
  }

  private withGrpc(call: (client: GrpcClient, done: (text: string) => void) => void): Promise<string> {
    const client = lumeshClient(this.addresses.grpc);
    return new Promise<string>((resolve) => call(client, resolve)).finally(() => client.close());
  }
  grpc(method: 'publish' | 'history', request: object): Promise<string> {
    type Unary = (request: object, done: (error: Error | null) => void) => void;
    return this.withGrpc((client, done) =>
      (client as unknown as Record<string, Unary>)[method](request, (error) => done(error?.message ?? 'ok')),
    );
  }
  grpcSubscribe(channels: string[], patterns: string[] = []): Promise<string> {
    return this.withGrpc((client, done) => {
      const call = subscribe(client, channels, undefined, patterns).on('error', (error) => done(error.message));
      call.on('metadata', () => {
        done('ok');
        call.cancel();
      });
    });
  }
}
