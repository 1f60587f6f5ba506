/**
 * Sends the output of an API connection as server-sent events. The console subscribes this way, because WebKit sends no
 * Basic credentials with a WebSocket handshake. The response ends when the socket closes.
 */

import type { Socket } from 'node:net';
import { abortSocket } from '../../net/abort-socket.js';
import { retainedBytes } from '../../runtime/retained.js';
import type { ApiSocket } from './connection.js';
import type { WebSocketEvents, WebSocketLimits } from './socket.js';

const HEAD = [
  'HTTP/1.1 200 OK',
  'content-type: text/event-stream',
  'cache-control: no-store, no-transform',
  'x-accel-buffering: no',
  'x-content-type-options: nosniff',
  'connection: close',
].join('\r\n');
const HEARTBEAT = ':\n';
const HEARTBEAT_MS = 5000;
const MAX_BATCH_LENGTH = 65_536;

export class EventStream implements ApiSocket {
  /** The output that `cork` has collected, or null outside `cork`. */
  private batch: string | null = null;
  private heartbeatAt: number;
  /** The last time at which the operating system accepted a write, or had nothing left to accept. */
  private progressAt: number;

  constructor(
    private readonly socket: Socket,
    private readonly limits: WebSocketLimits,
    private readonly now: () => number,
    private readonly events: WebSocketEvents,
  ) {
    this.heartbeatAt = this.progressAt = now();
  }

  /** Starts the response, and passes on `request` as the connection's only message. */
  start(request: string): void {
    const { socket } = this;
    const abort = (): void => this.abort();
    // The client has nothing more to send, and it cancels the request by closing its side.
    socket.on('data', abort).on('end', abort).on('close', this.events.closed);
    if (socket.readableEnded) return abort();
    this.write(`${HEAD}\r\n\r\n`);
    this.events.message(Buffer.from(request), false);
  }

  /** Sends heartbeats, and disconnects a client that has stopped reading. */
  tick(now: number): void {
    if (this.getBufferedAmount() > 0) {
      if (now - this.progressAt >= this.limits.idleMs) this.abort();
      return;
    }
    this.progressAt = now;
    if (now - this.heartbeatAt < HEARTBEAT_MS) return;
    this.heartbeatAt = now;
    this.write(HEARTBEAT);
  }

  /** A message is JSON without line breaks. */
  send(message: string | Uint8Array): void {
    const event = `data: ${typeof message === 'string' ? message : Buffer.from(message)}\n\n`;
    if (this.batch === null) return this.write(event);
    this.batch += event;
    if (this.batch.length < MAX_BATCH_LENGTH) return;
    this.write(this.batch);
    this.batch = '';
  }

  /** Combines the messages that `write` sends into few writes. */
  cork(write: () => void): void {
    if (this.batch !== null) return write();
    this.batch = '';
    write();
    this.write(this.batch);
    this.batch = null;
  }

  /** There is no further input to hold back. */
  hold(): void {}

  getBufferedAmount(): number {
    return this.socket.writableLength;
  }

  /** The client learns the cause from the response to its next request. */
  end(): void {
    if (!this.socket.writable) return;
    this.socket.destroySoon();
    this.events.closing();
  }

  abort(): void {
    if (this.getBufferedAmount() > 0) this.events.tooSlow();
    abortSocket(this.socket);
  }

  private readonly onWritten = (): void => {
    this.progressAt = this.now();
  };

  private write(text: string): void {
    if (text === '' || !this.socket.writable) return;
    const bytes = Buffer.from(text);
    this.socket.write(this.getBufferedAmount() > 0 ? retainedBytes(bytes) : bytes, this.onWritten);
    if (this.getBufferedAmount() > this.limits.maxBackpressureBytes) this.abort();
    else if (this.getBufferedAmount() > 0) this.events.buffered(bytes.length);
  }
}
