/** A centrifuge-js client that a Lua test controls. Its events become JSON messages, and it never reconnects. */
import { Centrifuge, type MapSubscription } from 'centrifuge';
import { WebSocket } from 'ws';
import { pingPong, TestClient } from './client.js';

export interface CentrifugeOptions {
  readonly token?: string;
  /** The data of the connect command. */
  readonly data?: unknown;
  readonly headers?: Record<string, string>;
}

export interface SubscribeOptions {
  readonly token?: string;
  readonly data?: unknown;
  readonly map?: boolean;
  readonly join_leave?: boolean;
}

/** The reason with which a command's promise is rejected. */
export interface Refusal {
  readonly code: number;
  readonly message: string;
}

/** The timeout of the test applies instead of the library's. */
const NO_TIMEOUT_MS = 2 ** 31 - 1;
/** Lower codes are those of the library, and not of the node. */
const FIRST_SERVER_CODE = 100;

export class CentrifugeClient extends TestClient {
  /** The client ID and the data of the connect reply. */
  connected: { readonly client_id: string; readonly data: unknown } | null = null;
  private readonly client: Centrifuge;
  private socket: WebSocket | undefined;

  constructor(url: string, { token = '', data, headers }: CentrifugeOptions, onChange: () => void) {
    super(onChange);
    const adopt = (socket: WebSocket): void => {
      this.socket = socket.on('close', (code, reason) => this.end(code, reason.toString()));
      socket.on('unexpected-response', (_, { statusCode, statusMessage }) => this.end(statusCode, statusMessage));
    };
    class Socket extends WebSocket {
      constructor(address: string) {
        super(address, { headers });
        adopt(this);
      }
    }
    this.client = new Centrifuge(url, { token, data, websocket: Socket, timeout: NO_TIMEOUT_MS })
      .on('connected', ({ client, data }) => {
        this.connected = { client_id: client, data };
        this.onOpen();
      })
      .on('error', ({ type, error }) => type === 'connect' && this.end(error.code, error.message))
      .on('disconnected', ({ code, reason }) => code >= FIRST_SERVER_CODE && this.end(code, reason));
    for (const event of ['message', 'publication', 'join', 'leave', 'unsubscribed'] as const)
      this.client.on(event, (context: object) => this.onEvent(event, context));
    this.client.connect();
  }

  get isConnected(): boolean {
    return this.client.state === 'connected';
  }

  /** Resolves with the subscribe reply. For a map, `entries` has the value of each key. */
  subscribe(channel: string, { map, join_leave, ...rest }: SubscribeOptions): Promise<object> {
    const options = { ...rest, joinLeave: join_leave };
    const subscription = (
      map ? this.client.newMapSubscription(channel, options) : this.client.newSubscription(channel, options)
    ) as MapSubscription;
    return new Promise((resolve, reject) => {
      let reply: object | undefined;
      const ended = (code: number, message: string): void => {
        if (code === 0) return;
        this.unsubscribe(channel);
        if (reply === undefined) reject({ code, message });
        else if (code >= FIRST_SERVER_CODE) this.onEvent('unsubscribed', { channel, code, reason: message });
      };
      subscription
        .on('subscribed', ({ data, recovered, streamPosition }) => {
          reply = { data, recovered, offset: streamPosition?.offset };
          if (!map) resolve(reply);
        })
        .on('sync', ({ entries }) =>
          resolve({ ...reply, entries: Object.fromEntries(entries.map(({ key, data }) => [key, data])) }),
        )
        .on('error', ({ error }) => ended(error.code, error.message))
        .on('subscribing', ({ code, reason }) => ended(code, reason))
        .on('unsubscribed', ({ code, reason }) => ended(code, reason));
      for (const event of [map ? 'update' : 'publication', 'join', 'leave'] as const)
        subscription.on(event, (context: object) => this.onEvent(event, { channel, ...context }));
      subscription.subscribe();
    });
  }

  unsubscribe(channel: string): void {
    this.client.removeSubscription(this.client.getSubscription(channel));
  }

  publish(channel: string, data: unknown): Promise<object> {
    return this.client.publish(channel, data);
  }

  /** Sets a key of a map, or removes it if `data` is undefined. */
  write(channel: string, key: string, data: unknown): Promise<object> {
    return data === undefined ? this.client.mapRemove(channel, key) : this.client.mapPublish(channel, key, data);
  }

  async rpc(method: string, data: unknown): Promise<unknown> {
    return (await this.client.rpc(method, data)).data ?? {};
  }

  send(data: Buffer): void {
    // A failure means that the connection has closed, which the next assertion reports.
    this.client.send(JSON.parse(data.toString())).catch(() => undefined);
  }

  flush(): Promise<void> {
    return pingPong(this.socket);
  }

  close(): void {
    this.client.disconnect();
  }

  destroy(): void {
    this.client.disconnect();
    this.socket?.terminate();
  }

  private onEvent(event: string, context: object): void {
    if (this.closed === null) this.onData({ data: Buffer.from(JSON.stringify({ event, ...context })), type: 'text' });
  }

  private end(code: number | undefined, reason: string | undefined): void {
    // The library first dispatches the messages that arrived before the close.
    setImmediate(() => {
      this.onClose({ code, reason });
      this.destroy();
    });
  }
}
