/** Subscribes from a position through each interface, and reports what arrives up to the response. */
import { on } from 'node:events';
import { connect } from 'node:net';
import { createInterface } from 'node:readline';
import { createHandle } from '../../../../src/library/node-handle.js';
import type { RunningNode } from '../../../../src/node/running-node.js';
import { lumeshClient } from '../../../api/grpc/lumesh-client.js';
import { Client } from '../../../node/cluster.js';
import { openWith, tokenOf } from '../../../node/tokens.js';
import { LISTENERS } from './restorable-cluster.js';

export interface Options {
  readonly since: string;
  readonly consumer?: string;
  readonly shared?: boolean;
  readonly replay?: boolean;
}

export interface Replay {
  readonly recovered: boolean;
  readonly texts: string[];
}

export interface Subscriber {
  /** The user who owns the consumers, which is empty for a backend. It is absent if the interface has no consumers. */
  readonly user?: string;
  subscribe(node: RunningNode, channel: string, options: Options): Promise<Replay>;
}

/** Reads frames up to the first one with a `recovered` field. */
async function replayOf(
  next: () => Promise<{ recovered?: boolean; data?: unknown; error?: unknown }>,
): Promise<Replay> {
  const texts: string[] = [];
  for (;;) {
    const { recovered, data, error } = await next();
    if (error) throw new Error(JSON.stringify(error));
    if (recovered !== undefined) return { recovered, texts };
    if (data !== undefined) texts.push(String(data).replaceAll('"', ''));
  }
}

const backendRequest = (channel: string, { since, ...options }: Options) => ({
  channels: [channel],
  since: { [channel]: since },
  ...options,
});

/** Returns the fields with which a Centrifugo client names a position. */
export function streamPosition(position: string): { epoch: string; offset: number } {
  const [epoch, offset] = position.split(':');
  return { epoch, offset: Number(offset) };
}

/** A Centrifugo client that sends only the JSON commands that the test gives it. */
export class CentrifugeSocket {
  private readonly frames: string[] = [];

  constructor(readonly client: Client) {}

  static async open(node: RunningNode, fields: object = {}) {
    const client = await Client.open(node.addresses.clients[LISTENERS.centrifuge], '/connection/websocket');
    const socket = new CentrifugeSocket(client);
    const { connect: connected } = await socket.request({ connect: { token: await tokenOf('ann'), ...fields } });
    return Object.assign(socket, { connected });
  }

  async next() {
    if (this.frames.length === 0) this.frames.push(...(await this.client.text()).trim().split('\n'));
    return JSON.parse(this.frames.shift()!);
  }

  /** Sends a command and returns its reply. Pings before the reply are answered if `sendsPongs` is true. */
  async request(command: object, sendsPongs = true) {
    this.client.send({ id: 1, ...command });
    for (;;) {
      const frame = await this.next();
      if (frame.id === 1) return frame;
      if (sendsPongs && frame.push === undefined) this.client.send({});
    }
  }
}

export async function requestOnce(node: RunningNode, command: object) {
  const socket = await CentrifugeSocket.open(node);
  return socket.request(command).finally(() => socket.client.close());
}

/** Returns the events of an SSE response before `ready`. */
export async function sseEvents(node: RunningNode, query: Record<string, string>, headers = {}) {
  const params = new URLSearchParams({ ...query, token: await tokenOf('ann') });
  const response = await fetch(`http://${node.addresses.clients[LISTENERS.webSocket]}/sse?${params}`, { headers });
  let text = '';
  for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) {
    text += chunk;
    if (text.includes('event: ready')) break;
  }
  const blocks = text.slice(0, text.indexOf('event: ready')).split('\n\n').slice(0, -1);
  return blocks.map((block) => ({
    event: /^event: (.*)$/m.exec(block)?.[1] ?? 'message',
    data: JSON.parse(/^data: (.*)$/m.exec(block)![1]),
  }));
}

const sseReplay = (events: Awaited<ReturnType<typeof sseEvents>>): Replay => ({
  recovered: !events.some(({ event }) => event === 'reset'),
  texts: events.filter(({ event }) => event === 'message').map(({ data }) => data),
});

export const CENTRIFUGE: Subscriber = {
  user: 'ann',
  async subscribe(node, channel, { since, consumer, shared, replay }) {
    const data = { 'lumesh.consumer': consumer, 'lumesh.shared': shared, 'lumesh.replay': replay };
    const reply = await requestOnce(node, { subscribe: { channel, recover: true, ...streamPosition(since), data } });
    const { recovered = false, publications = [] } = reply.subscribe;
    return { recovered, texts: publications.map((publication) => publication.data) };
  },
};

export const SUBSCRIBERS: Readonly<Record<string, Subscriber>> = {
  Centrifugo: CENTRIFUGE,
  WebSocket: {
    user: 'ann',
    async subscribe(node, channel, options) {
      const client = await openWith(node, await tokenOf('ann'));
      client.send({ op: 'subscribe', channel, positions: true, ...options });
      return replayOf(async () => JSON.parse(await client.text())).finally(() => client.close());
    },
  },
  'Lua over TCP': {
    user: 'ann',
    subscribe(node, channel, options) {
      const [host, port] = node.addresses.clients[LISTENERS.tcp].split(':');
      const socket = connect(Number(port), host);
      const lines = on(createInterface(socket), 'line');
      socket.write(`${JSON.stringify({ channel, options })}\n`);
      return replayOf(async () => {
        const line = JSON.parse((await lines.next()).value[0]);
        return typeof line === 'string' ? { data: line } : line;
      }).finally(() => socket.end());
    },
  },
  'WebSocket API': {
    user: '',
    async subscribe(node, channel, options) {
      const client = await Client.open(node.addresses.api, '/ws/v2');
      client.send({ jsonrpc: '2.0', id: 1, method: 'subscribe', params: backendRequest(channel, options) });
      return replayOf(async () => {
        const frame = JSON.parse(await client.text());
        return frame.result?.channels[0] ?? frame.params ?? frame;
      }).finally(() => client.close());
    },
  },
  gRPC: {
    user: '',
    subscribe(node, channel, options) {
      const client = lumeshClient(node.addresses.grpc);
      const stream = client.Subscribe(backendRequest(channel, options)).on('error', () => {});
      const messages = on(stream, 'data');
      return replayOf(async () => {
        const [{ began, data }] = (await messages.next()).value;
        return began ?? (data.length > 0 ? { data } : {});
      }).finally(() => {
        stream.cancel();
        client.close();
      });
    },
  },
  Library: {
    user: '',
    async subscribe(node, channel, options) {
      const texts: string[] = [];
      const library = createHandle(node, 1_000_000);
      const subscription = await library.subscribe(
        channel,
        (message) => texts.push(JSON.parse(message.text())),
        options,
      );
      subscription.close();
      return { recovered: subscription.recovered!, texts };
    },
  },
  'SSE with Last-Event-ID': {
    subscribe: (node, channel, { since }) => sseEvents(node, { channel }, { 'last-event-id': since }).then(sseReplay),
  },
  'SSE with since': {
    subscribe: (node, channel, { since }) => sseEvents(node, { channel, since }).then(sseReplay),
  },
};
