/** An application that uses all features of a cluster through real client libraries, and knows what each client must have seen. */
import { isDeepStrictEqual } from 'node:util';
import { EventSource } from 'eventsource';
import { Redis } from 'ioredis';
import { Lumesh } from 'lumesh-client';
import { MapCopy } from '../../adapters/centrifuge/map-copy.js';
import { connect } from '../../adapters/centrifuge/servers.js';
import { APP, backend, join, pusherJs } from '../../adapters/pusher/harness.js';
import { accepts, openWith, TOKEN_SECRET, tokenOf } from '../../node/tokens.js';
import type { NodeProcess } from '../../processes/process.js';
import { until } from '../../support/until.js';

const INBOX = 'user:ann';
const BOARD = 'board:acme';
const LOBBY = 'room:lobby';

/** Returns the configuration of a node whose clients may subscribe to the pattern `rooms`. */
export const settingsOf = ([api, redis, clients, pusher, streams]: number[], rooms: string) => ({
  drainSeconds: 0,
  api: { port: api, grpcPort: 0, redisPort: redis },
  servers: [
    { port: clients, centrifuge: true },
    { port: pusher, protocol: 'pusher', apps: [{ ...APP, channelPrefix: 'pusher:' }] },
    { port: streams, protocol: 'durable-streams', anonymous: true, read: ['*'], write: ['*'] },
  ].map((server) => ({ ...server, bind: '127.0.0.1' })),
  clients: { token: { hmacSecret: TOKEN_SECRET }, subscribe: ['user:{user}', 'board:{claims.tenant}', rooms] },
  streams: { defaultTtlSeconds: '1d' },
  history: [
    { channels: ['user:*'], durable: true, size: 10_000, ttlSeconds: '1d', forward: [{ to: 'archive' }] },
    { channels: ['archive*'], durable: true, size: 10_000, ttlSeconds: '1d', whenFull: 'refuse' },
    { channels: ['board:*'], durable: true, map: {} },
    { channels: ['room:*'], presence: true },
  ],
});

const token = await tokenOf('ann', { tenant: 'acme' });

/** Opens a browser tab that stays open throughout. It reconnects only to its own node. */
async function openTab(t, { addresses }: NodeProcess) {
  const client = connect(t, `ws://${addresses.clients[0]}/connection/websocket`, { token, maxReconnectDelay: 500 });
  const received = new Set<number>();
  const delays = { minResubscribeDelay: 50, maxResubscribeDelay: 500 };
  const inbox = client.newSubscription(INBOX, { ...delays, data: { 'lumesh.consumer': 'pc', 'lumesh.shared': true } });
  inbox.on('publication', ({ channel, offset, data }) => {
    received.add(data.n);
    // The message arrives again if its acknowledgement fails.
    client.rpc('lumesh.ack', { channel, offset }).catch(() => {});
  });
  inbox.subscribe();
  client.newSubscription(LOBBY, delays).subscribe();
  await until(() => inbox.state === 'subscribed');
  return { received, board: await MapCopy.open(client, BOARD, delays) };
}

export class Application {
  private readonly sent: number[] = [];
  private readonly archived = new Set<number>();
  private readonly board: Record<string, unknown> = {};
  private stream = '';

  private constructor(
    private readonly lumesh: Lumesh,
    private readonly tabs: Awaited<ReturnType<typeof openTab>>[],
  ) {}

  static async start(t, nodes: NodeProcess[]): Promise<Application> {
    const lumesh = new Lumesh({ url: nodes.map(({ addresses }) => `http://${addresses.api}`), timeoutSeconds: 120 });
    const application = new Application(lumesh, await Promise.all(nodes.map((node) => openTab(t, node))));
    await lumesh.call('tokens.revoke', { user: 'bob' });
    const stop = new AbortController();
    // Calls fail while nodes restart, and the worker retries them.
    const options = { signal: stop.signal, concurrency: 20, leaseSeconds: 5, onError() {} };
    const worker = lumesh.work('archive', 'archiver', (job) => void application.archived.add(job.json().n), options);
    t.teardown(() => {
      stop.abort();
      return worker;
    });
    return application;
  }

  /** Keeps writing while the operation runs. No write may fail. */
  async during(operation: () => Promise<unknown>): Promise<void> {
    let isDone = false;
    const done = operation().finally(() => {
      isDone = true;
    });
    await Promise.all([done, until(() => this.write().then(() => isDone), 'the operation has ended')]);
  }

  /** Sets a key that the tabs must forget when an earlier backup is restored. */
  async writeKeyThatWillBeLost(): Promise<void> {
    await this.lumesh.map.set(BOARD, 'lost', {});
    for (const { board } of this.tabs) await board.with('lost');
  }

  /** Checks that no client has missed a write, and that new clients of each protocol can use the node. */
  async check(t, node: NodeProcess, room = LOBBY): Promise<void> {
    await this.write();
    for (const { received, board } of this.tabs) {
      await until(() => received.has(this.sent.length - 1), 'the tab has the last message');
      t.strictSame([...received], this.sent, 'the tab has every message, in order');
      await until(() => isDeepStrictEqual(board.values, this.board), 'the tab has the current map');
    }
    const { messages } = await this.lumesh.history(INBOX, { limit: 10_000 });
    t.strictSame(
      messages.map(({ data }) => JSON.parse(data).n),
      this.sent,
      'each message is stored once',
    );
    await until(() => this.archived.size === this.sent.length, 'the worker has archived every message');
    await until(async () => (await this.lumesh.presence(LOBBY)).clients === this.tabs.length, 'all tabs are present');
    t.notOk(await accepts(node, 'bob'), 'the revoked token is refused');
    await this.checkRoom(t, node, room);
    await this.checkPusher(t, node);
    await this.checkStream(t, node);
  }

  private async write(): Promise<void> {
    const n = this.sent.length;
    await this.lumesh.publish(INBOX, { n });
    this.sent.push(n);
    await this.lumesh.map.set(BOARD, `key-${n % 20}`, { n });
    this.board[`key-${n % 20}`] = { n };
  }

  private async checkRoom(t, node: NodeProcess, channel: string): Promise<void> {
    const events = new EventSource(`http://${node.addresses.clients[0]}/sse?channel=${channel}&token=${token}`);
    const next = (name: string) => new Promise((resolve) => events.addEventListener(name, ({ data }) => resolve(data)));
    await next('ready');
    const socket = await openWith(node, token);
    t.match(await socket.request({ op: 'subscribe', channel }), { success: true });
    const redis = new Redis(node.addresses.redis);
    const [event, frame] = await Promise.all([next('message'), socket.text(), redis.publish(channel, '"hello"')]);
    t.match([event, frame], [/hello/, /hello/], 'a Redis publish reaches SSE and WebSocket clients');
    events.close();
    socket.close();
    redis.disconnect();
  }

  private async checkPusher(t, { addresses }: NodeProcess): Promise<void> {
    const listener = { addresses: { clients: [addresses.clients[1]] } };
    const client = pusherJs(t, listener);
    const { events } = await join(client, 'private-prices');
    await backend(listener).trigger('private-prices', 'price', 42);
    t.strictSame(await events.next(), ['price', 42]);
    client.disconnect();
  }

  private async checkStream(t, { id, addresses }: NodeProcess): Promise<void> {
    const url = `http://${addresses.clients[2]}/v1/stream/log`;
    await fetch(url, { method: this.stream === '' ? 'PUT' : 'POST', body: id });
    this.stream += id;
    t.equal(await (await fetch(`${url}?offset=-1`)).text(), this.stream, 'the stream has every append');
  }
}
