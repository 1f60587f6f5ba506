/** The loads of limits/small-heap.test.ts. Each one targets a node-wide limit. */
import { ok } from 'node:assert';
import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { WebSocket } from 'ws';
import type { SeededRandom } from '../../../src/sim/world/random.js';
import { words } from '../../adapters/redis/raw.js';
import { lumeshClient, subscribe } from '../../api/grpc/lumesh-client.js';
import type { Addresses } from '../../processes/process.js';
import { repeatUntil, until } from '../../support/until.js';
import { MAP_LOADS } from './map-loads.js';

const ignore = (): void => {};
const times = <T>(count: number, make: (i: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));
const json = JSON.stringify;
let lastName = 0;

/** A node's ports, and the connections that one load has opened. */
export class Target {
  readonly cleanups: (() => void)[] = [];

  constructor(
    readonly addresses: Addresses,
    private readonly random: SeededRandom,
  ) {}

  pick<T>(...choices: T[]): T {
    return choices[this.random.below(choices.length)];
  }

  /** Returns unused channel names of a random kind. Long names have a wide character, so that they take two bytes per character. */
  names(count: number, length = 0, prefix = this.pick('plain.', 'history.', 'presence.')): string[] {
    const filler = length === 0 ? '' : '€';
    return times(count, () => `${prefix}${lastName++}${filler}`.padEnd(length, 'x'));
  }

  /** Sends the frames and waits for a frame that contains `last`, or for the connection to close. */
  async webSocket(url: string, frames: readonly string[], last: string): Promise<void> {
    const socket = new WebSocket(`ws://${url}`).on('error', ignore);
    this.cleanups.push(() => socket.terminate());
    const done = new Promise((resolve) => {
      socket.on('close', resolve).on('message', (data: Buffer) => data.includes(last) && resolve(null));
    });
    await Promise.race([new Promise((resolve) => socket.once('open', resolve)), done]);
    for (const frame of frames) socket.send(frame, ignore);
    if (last !== '') await done;
  }

  centrifugo(commands: readonly object[]): Promise<void> {
    const frames = [{ connect: {} }, ...commands].map((command) => json({ id: 1, ...command }));
    const url = `${this.addresses.clients[2]}/connection/websocket`;
    return this.webSocket(url, [...frames, json({ id: 2, unsubscribe: { channel: 'last' } })], '"id":2');
  }

  /** Sends the text. Without `last`, the connection never reads. */
  async tcp(address: string, text: string, last?: string): Promise<void> {
    const socket = connect(Number(address.split(':')[1]), '127.0.0.1').on('error', ignore);
    this.cleanups.push(() => socket.destroy());
    await new Promise((resolve) => {
      socket.on('close', resolve).write(text, last === undefined ? resolve : ignore);
      let tail = '';
      if (last === undefined) return;
      socket.on('data', (bytes) => {
        tail = tail.slice(-100) + bytes;
        if (tail.includes(last)) resolve(null);
      });
    });
  }

  async post(path: string, body: object): Promise<string> {
    const headers = { 'content-type': 'application/json' };
    return (await fetch(`http://${this.addresses.api}${path}`, { method: 'POST', headers, body: json(body) })).text();
  }

  /** Returns the sum of the samples whose name and labels begin with one of the prefixes. */
  async metric(...prefixes: string[]): Promise<number> {
    const text = await (await fetch(`http://${this.addresses.api}/metrics`)).text();
    const lines = text.split('\n').filter((line) => prefixes.some((prefix) => line.startsWith(`lumesh_${prefix}`)));
    return lines.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0);
  }

  /** Runs the load and waits until the node has refused a part of it for this reason. */
  async expectDrop(reason: string, load: () => Promise<unknown>): Promise<void> {
    const isDropped = await this.watchDrops(reason);
    await load();
    await until(isDropped, `a drop with the reason ${reason}`);
  }

  /** Repeats a step until the node has refused something for this reason. The step can wait for that with `isDropped`. */
  async repeatUntilDrop(reason: string, step: (isDropped: () => Promise<boolean>) => Promise<unknown>): Promise<void> {
    const isDropped = await this.watchDrops(reason);
    await repeatUntil(() => step(isDropped).then(isDropped));
  }

  private async watchDrops(reason: string): Promise<() => Promise<boolean>> {
    const drops = (): Promise<number> => this.metric(`drops_total{reason="${reason}"}`);
    const before = await drops();
    return async () => (await drops()) > before;
  }

  /** Disconnects all clients without a close handshake. */
  abandon(): void {
    for (const cleanup of this.cleanups) cleanup();
  }
}

/** Subscribes one connection of each protocol to the channels. */
const SUBSCRIBERS: Readonly<Record<string, (target: Target, channels: string[]) => Promise<unknown>>> = {
  WebSocket: (target, channels) =>
    target.webSocket(
      target.addresses.clients[0],
      [...groups(channels, 50).map((channel) => json({ op: 'subscribe', channel })), '{"op":"ping"}'],
      'pong',
    ),
  SSE: (target, channels) =>
    Promise.all(
      groups(channels, 15).map((group) => {
        const query = group.map((channel) => `channel=${encodeURIComponent(channel)}`).join('&');
        return target.tcp(
          target.addresses.clients[0],
          `GET /sse?${query} HTTP/1.1\r\nHost: localhost\r\n\r\n`,
          'HTTP/1.1',
        );
      }),
    ),
  TCP: (target, channels) =>
    target.tcp(target.addresses.clients[1], `${channels.map((name) => `subscribe ${name}\n`).join('')}?\n`, 'expected'),
  Centrifugo: (target, channels) => target.centrifugo(channels.map((channel) => ({ subscribe: { channel } }))),
  Redis: (target, channels) =>
    target.tcp(
      target.addresses.redis,
      // `words` counts characters instead of bytes.
      `${channels.map((name) => words('SUBSCRIBE', name.replace('€', ''))).join('')}${words('PING', 'last')}`,
      'last',
    ),
  'WebSocket API': (target, channels) =>
    target.webSocket(
      `${target.addresses.api}/ws/v1`,
      [...groups(channels, 500).map((c) => json({ m: 'mesh.subscribe', p: { c } })), 'ping'],
      'pong',
    ),
  gRPC(target, channels) {
    const client = lumeshClient(target.addresses.grpc);
    const calls = groups(channels, 500).map((group) => subscribe(client, group).on('error', ignore));
    target.cleanups.push(...calls.map((call) => () => call.cancel()), () => client.close());
    return Promise.all(calls.map((call) => new Promise((done) => call.once('metadata', done).once('status', done))));
  },
};

function groups<T>(items: readonly T[], size: number): T[][] {
  return times(Math.ceil(items.length / size), (i) => items.slice(i * size, (i + 1) * size));
}

function pusher(target: Target, events: readonly object[]): Promise<void> {
  const frames = [...events, { event: 'pusher:ping' }].map((event) => json(event));
  return target.webSocket(`${target.addresses.clients[3]}/app/key?protocol=7`, frames, 'pusher:pong');
}

/** Stores 12 MB in a channel. */
async function largeHistory(target: Target): Promise<string> {
  const channel = 'history.large';
  for (let i = 0; i < 12; i++) await target.post('/v1/publish', { channel, data: 'x'.repeat(1_000_000) });
  return channel;
}

/** Returns the URL of a server that never responds. */
async function stalledBackend(target: Target): Promise<string> {
  const sockets: Socket[] = [];
  const backend = createServer((socket) => sockets.push(socket.on('error', ignore)));
  await once(backend.listen(0, '127.0.0.1'), 'listening');
  target.cleanups.push(
    () => backend.close(),
    () => sockets.map((socket) => socket.destroy()),
  );
  return `http://127.0.0.1:${(backend.address() as AddressInfo).port}/`;
}

const EMPTY_OBJECTS = times(21_000, () => ({}));

export const LOADS: Readonly<Record<string, (target: Target) => Promise<unknown>>> = {
  ...MAP_LOADS,
  'long channel names on every listener': (target) =>
    target.repeatUntilDrop('too_many_channels', () =>
      Promise.all(Object.values(SUBSCRIBERS).map((subscribeTo) => subscribeTo(target, target.names(1000, 1000)))),
    ),
  ...Object.fromEntries(
    ['plain.', 'presence.'].map((prefix) => [
      `subscriptions to ${prefix}* on every listener`,
      (target: Target) =>
        target.repeatUntilDrop('too_many_channels', () =>
          Promise.all([
            ...Object.values(SUBSCRIBERS).map((subscribeTo) => subscribeTo(target, target.names(1500, 0, prefix))),
            pusher(
              target,
              target.names(1500, 0, prefix).map((channel) => ({ event: 'pusher:subscribe', data: { channel } })),
            ),
          ]),
        ),
    ]),
  ),
  async 'large streams whose readers never read'(target) {
    const address = target.addresses.clients[5];
    const [name] = target.names(1, 0, 'large.');
    const write = async (method: string): Promise<string> => {
      const request = { method, headers: { 'content-type': 'text/plain' }, body: 'x'.repeat(16_000) };
      const response = await fetch(`http://${address}/v1/stream/${name}`, request);
      ok(response.ok);
      return response.headers.get('stream-next-offset')!;
    };
    await write('PUT');
    const offsets: string[] = [];
    for (let i = 0; i < 12; i++) offsets.push(...(await Promise.all(times(60, () => write('POST')))));
    // Readers of the same page share its memory, so each one starts at another offset.
    const read = (offset: string, live: string) =>
      target.tcp(address, `GET /v1/stream/${name}?offset=${offset}${live} HTTP/1.1\r\nHost: localhost\r\n\r\n`);
    const responses = (): Promise<number> => target.metric('stream_responses_total');
    let readers = 0;
    // A busy node refuses the reads that wait too long, so a fixed number of readers may not reach the limit.
    await target.repeatUntilDrop('waiting_bytes', async (isDropped) => {
      const expected = (await responses()) + 20;
      const modes = times(20, (i) => (i % 10 > 1 ? '&live=sse' : ['', '&live=long-poll'][i % 10]));
      await Promise.all(modes.map((mode) => read(offsets[readers++ % 200], mode)));
      await until(async () => (await responses()) >= expected || isDropped(), 'the reads have begun');
    });
  },
  async 'subscribes and unsubscribes with unused names'(target) {
    for (let i = 0; i < 6; i++) {
      const channels = groups(target.names(10_000, 1000, ['plain.', 'history.', 'presence.'][i % 3]), 500);
      const calls = channels.flatMap((c) => ['mesh.subscribe', 'mesh.unsubscribe'].map((m) => json({ m, p: { c } })));
      await target.webSocket(`${target.addresses.api}/ws/v1`, [...calls, 'ping'], 'pong');
    }
  },
  async 'publishes to unused channels with history'(target) {
    for (let i = 0; i < 60; i++)
      await target.post('/v1/mesh/broadcast', { c: target.names(1000, 1000, 'history.'), d: 'x' });
  },
  'large tags filters': (target) =>
    target.expectDrop('filter_memory', () => {
      const tf = { key: 'k', cmp: 'in', vals: times(10_000, (i) => i.toString(36)) };
      return target.centrifugo(target.names(100).map((channel) => ({ subscribe: { channel, tf } })));
    }),
  async 'idle clients whose last command was large'(target) {
    const url = `${target.addresses.clients[2]}/connection/websocket`;
    const frame = `{"id":1,"connect":{}}\n${json({ id: 2, subscribe: { channel: '', type: 0, tf: { EMPTY_OBJECTS } } })}`;
    for (let i = 0; i < 150; i++) await target.webSocket(url, [frame.replace('""', '"c"')], '"id":2');
  },
  async 'large commands that wait for a stalled backend'(target) {
    const version = await stalledBackend(target);
    const frame = json({ id: 1, connect: { name: 'stalled', version, subs: { c: { tf: { EMPTY_OBJECTS } } } } });
    const url = `${target.addresses.clients[4]}/connection/websocket`;
    await target.expectDrop('request_memory', () => Promise.all(times(150, () => target.webSocket(url, [frame], ''))));
  },
  async 'large script calls that wait for a stalled backend'(target) {
    const params = { method: await stalledBackend(target), data: EMPTY_OBJECTS };
    const frame = json({ jsonrpc: '2.0', id: 1, method: 'scripts.call', params });
    const url = `${target.addresses.api}/ws/v2`;
    await target.expectDrop('request_memory', () => target.webSocket(url, Array(150).fill(frame), ''));
  },
  async 'messages of clients that have disconnected'(target) {
    const connectCommand = json({ id: 1, connect: { name: 'stalled', version: await stalledBackend(target) } });
    await target.expectDrop('unfinished', async () => {
      for (let i = 0; i < 700; i++) {
        const socket = new WebSocket(`ws://${target.addresses.clients[4]}/connection/websocket`);
        await once(socket, 'open');
        for (const frame of [connectCommand, '{}'.padEnd(60_000)]) socket.send(frame);
        socket.close();
        await once(socket, 'close');
      }
    });
  },
  'compressed Pusher frames': (target) =>
    Promise.all(times(4, () => pusher(target, Array(50).fill({ event: 'pusher:pong', EMPTY_OBJECTS })))),
  'Redis patterns with many sets': (target) =>
    target.expectDrop('filter_memory', () => {
      const commands = times(3000, (i) => words('PSUBSCRIBE', `[${i}]${'[a]'.repeat(330)}`));
      return target.tcp(target.addresses.redis, commands.join('') + words('PING', 'last'), 'last');
    }),
  'unfinished Redis transactions': (target) =>
    target.expectDrop('request_memory', async () => {
      const transaction = `MULTI\r\n${'PUBLISH c m\r\n'.repeat(3000)}MULTI\r\n`;
      for (let i = 0; i < 40; i++) await target.tcp(target.addresses.redis, transaction, 'nested');
    }),
  async 'a Redis transaction with large replies'(target) {
    await SUBSCRIBERS.Redis(target, target.names(1000, 1000, 'plain.'));
    const transaction = `MULTI\r\n${'PUBSUB CHANNELS\r\n'.repeat(300)}EXEC\r\n`;
    await target.expectDrop('request_memory', () => target.tcp(target.addresses.redis, transaction));
  },
  async 'a batch of large history reads'(target) {
    const history = { channel: await largeHistory(target), limit: -1 };
    const parallel = target.pick(true, false);
    const { replies } = JSON.parse(
      await target.post('/api/batch', { parallel, commands: Array(500).fill({ history }) }),
    );
    ok(replies[0].history.publications.length > 0);
    ok(replies[499].error.code === 106);
  },
  async 'unread HTTP and gRPC responses'(target) {
    const channel = await largeHistory(target);
    const request = `GET /v1/channels/${channel}/history HTTP/1.1\r\nHost: localhost\r\n\r\n`;
    await target.expectDrop('waiting_bytes', () =>
      Promise.all(times(8, () => target.tcp(target.addresses.api, request))),
    );
    target.abandon();
    const session = connectHttp2(`http://${target.addresses.grpc}`).on('error', ignore);
    target.cleanups.push(() => session.destroy());
    const headers = {
      ':method': 'POST',
      ':path': '/lumesh.v1.Lumesh/History',
      'content-type': 'application/grpc',
      te: 'trailers',
    };
    const message = Buffer.from([0, 0, 0, 0, channel.length + 2, 0x0a, channel.length, ...Buffer.from(channel)]);
    await target.expectDrop('waiting_bytes', async () =>
      times(8, () => session.request(headers).on('error', ignore).end(message)),
    );
  },
};
