/** The WebSocket and TCP clients that Lua tests control. They buffer what they receive until the test reads it. */
import { connect, type Socket } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { WebSocket } from 'ws';
import { LOOPBACK } from './cluster.js';

const MAX_UNREAD_BYTES = 64 * 1024 * 1024;

export interface Received {
  readonly data: Buffer;
  /** `text` or `binary` for a WebSocket message, or the name of a server-sent event. */
  readonly type?: string;
  /** The event ID with which a browser would reconnect. */
  readonly id?: string;
}

export abstract class TestClient {
  isOpen = false;
  /** Set when the connection has closed. `status` is the HTTP status of a rejected upgrade. */
  closed: { readonly code?: number; readonly status?: number; readonly reason?: string } | null = null;
  /** The number of messages or chunks received so far. */
  received = 0;
  protected unread: Received[] = [];
  private unreadBytes = 0;

  /** `onChange` is called whenever the client's state changes. */
  constructor(protected readonly onChange: () => void) {}

  abstract send(data: Buffer, binary: boolean): void;
  /** Resolves when the node has read what the client sent, and the client has read what the node sent before that. */
  abstract flush(): Promise<void>;
  abstract close(): void;
  abstract destroy(): void;

  /** Removes the next message, if it has arrived. */
  take(_length?: number): Received | undefined {
    const message = this.unread.shift();
    this.unreadBytes -= message?.data.length ?? 0;
    return message;
  }

  peek(): Received | undefined {
    return this.unread[0];
  }

  protected onOpen(): void {
    this.isOpen = true;
    this.onChange();
  }

  protected onData(message: Received): void {
    this.received++;
    this.unreadBytes += message.data.length;
    this.unread.push(message);
    if (this.unreadBytes > MAX_UNREAD_BYTES) {
      this.onClose({
        reason: 'the test client has more than 64 MB of unread messages; read them with receive or expect',
      });
      this.destroy();
    }
    this.onChange();
  }

  protected onClose(closed: NonNullable<TestClient['closed']>): void {
    this.closed ??= closed;
    this.onChange();
  }
}

/** Resolves when the node has answered a ping, or the connection has closed. */
export function pingPong(socket: WebSocket | undefined): Promise<void> {
  if (socket?.readyState !== WebSocket.OPEN) return Promise.resolve();
  return new Promise((resolve) => {
    const done = (): void => {
      socket.off('pong', done).off('close', done);
      resolve();
    };
    socket.on('pong', done).on('close', done).ping();
  });
}

export interface WebSocketOptions {
  readonly headers?: Record<string, string>;
  readonly protocols?: string[];
  /** Treats each line of a text frame as a message, because Centrifugo's JSON protocol batches messages. */
  readonly splitLines: boolean;
}

export class WebSocketClient extends TestClient {
  private readonly socket: WebSocket;

  constructor(url: string, { headers, protocols, splitLines }: WebSocketOptions, onChange: () => void) {
    super(onChange);
    this.socket = new WebSocket(url, protocols, { headers })
      .on('open', () => this.onOpen())
      .on('error', ({ message }) => this.isOpen || this.onClose({ reason: message }))
      .on('close', (code, reason) => this.onClose({ code, reason: reason.toString() }))
      .on('unexpected-response', (_, response) => {
        let body = '';
        response.on('data', (chunk) => {
          body = (body + chunk).slice(0, 1000);
        });
        response.on('close', () => this.onClose({ status: response.statusCode, reason: body.trim() }));
      })
      .on('message', (data: Buffer, binary) => {
        if (binary || !splitLines) return this.onData({ data, type: binary ? 'binary' : 'text' });
        for (const line of data.toString().split('\n'))
          if (line !== '') this.onData({ data: Buffer.from(line), type: 'text' });
      });
  }

  send(data: Buffer, binary: boolean): void {
    this.socket.send(data, { binary });
  }

  flush(): Promise<void> {
    return pingPong(this.socket);
  }

  close(): void {
    this.socket.close(1000);
  }

  destroy(): void {
    this.socket.terminate();
  }
}

export class TcpClient extends TestClient {
  private readonly socket: Socket;

  constructor(port: number, onChange: () => void) {
    super(onChange);
    this.socket = connect({ port, host: LOOPBACK, noDelay: true })
      .on('connect', () => this.onOpen())
      .on('data', (data: Buffer) => this.onData({ data }))
      .on('error', ({ message }) => this.onClose({ reason: message }))
      .on('close', () => this.onClose({}));
  }

  /** Removes `length` bytes, or one line with its line break. */
  override take(length?: number): Received | undefined {
    const bytes = Buffer.concat(this.unread.map(({ data }) => data));
    const end = length ?? bytes.indexOf('\n') + 1;
    if (end === 0 || end > bytes.length) return undefined;
    const rest = { data: bytes.subarray(end) };
    // Merge the chunks into the taken bytes and the rest, so that the base class can account for the first.
    this.unread = [{ data: bytes.subarray(0, end) }, ...(end < bytes.length ? [rest] : [])];
    return super.take();
  }

  send(data: Buffer): void {
    this.socket.write(data);
  }

  /** TCP has no ping. On loopback, written bytes are readable at once, so each side needs one event-loop iteration. */
  async flush(): Promise<void> {
    if (this.socket.writable) await new Promise((resolve) => this.socket.write('', resolve));
    await setImmediate();
    await setImmediate();
  }

  close(): void {
    this.socket.end();
  }

  destroy(): void {
    this.socket.destroy();
  }
}
