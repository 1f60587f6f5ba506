/** An HTTP response of the ws engine. It buffers only a few small writes, and the listener's limits cover the rest. */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { retainedBytes } from '../../../runtime/retained.js';
import type { HttpResponse } from '../types.js';
import type { HttpConnection } from './http-connection.js';
import { encodeHead } from './request.js';

/** The part of a body that `tryEnd` writes at once. */
const WRITE_BYTES = 16_384;
/** A TLS socket completes only one write per tick, so it may queue this many. */
const TLS_WRITES = 4;
/** A request body restarts the timeout after this many bytes, which requires 16 KiB per second. */
const BODY_PROGRESS_BYTES = 163_840;
/** The approximate memory of a response apart from its text. */
const RESPONSE_BYTES = 1024;
const EMPTY = Buffer.alloc(0);

/** The methods of a ServerResponse that a response needs. `headers` has alternating names and values. */
export interface Output {
  readonly writableLength: number;
  writeHead(status: number, reason: string, headers: string[]): void;
  write(chunk: Uint8Array, done: () => void): void;
  end(chunk: Uint8Array, done: () => void): void;
}

/** The output for a refused handshake, for which node:http creates no ServerResponse. It closes the connection. */
export function socketOutput(socket: Socket): Output {
  return {
    get writableLength() {
      return socket.writableLength;
    },
    writeHead: (status, reason, headers) => socket.write(encodeHead(`HTTP/1.1 ${status} ${reason}`, headers)),
    write: (chunk, done) => socket.write(chunk, done),
    end: (chunk) => socket.end(chunk, () => socket.destroy()),
  };
}

/** Converts a header value to UTF-8, and replaces the control characters for which node:http would throw. */
const encoded = (value: string): string =>
  Buffer.from(value)
    .toString('latin1')
    .replace(/[^\t -~\x80-\xff]/g, ' ');

export class WsResponse implements HttpResponse {
  aborted = (): void => {};
  private writable = (): boolean => true;
  private status = '200 OK';
  /** Null once the head has been written. */
  private headers: string[] | null = [];
  private offset = 0;
  /** The number of writes whose callback has not run yet. */
  private writes = 0;
  private isBlocked = false;

  constructor(
    readonly connection: HttpConnection,
    private readonly request: IncomingMessage,
    private readonly output: Output,
  ) {
    connection.pending = this;
    connection.stopTimeout();
  }

  private get isPending(): boolean {
    return this.connection.pending === this;
  }

  /** The head is always sent together with the first write, so there is nothing else to combine. */
  cork(write: () => void): void {
    write();
  }

  writeStatus(status: string): void {
    this.status = status;
  }

  writeHeader(name: string, value: string): void {
    this.headers?.push(name, encoded(value));
  }

  private writeHead(bodyBytes: number | null): void {
    const { headers } = this;
    if (headers === null) return;
    this.headers = null;
    if (bodyBytes !== null) headers.push('content-length', String(bodyBytes));
    this.output.writeHead(Number.parseInt(this.status, 10), this.status.slice(4), headers);
  }

  write(chunk: Uint8Array): boolean {
    if (!this.isPending) return false;
    const { socket } = this.connection;
    // Otherwise node:http would cork the socket until the next tick, and every write would appear to be buffered.
    socket.cork();
    this.writeHead(null);
    this.writes++;
    this.output.write(chunk, this.written);
    socket.uncork();
    const { writableLength } = this.output;
    if (writableLength > 0) this.connection.startTimeout();
    this.isBlocked = writableLength > 0 && !(socket instanceof TLSSocket && this.writes < TLS_WRITES);
    return !this.isBlocked;
  }

  private readonly written = (): void => {
    if (--this.writes > 0 || !this.isPending || this.connection.socket.destroyed) return;
    this.connection.stopTimeout();
    if (!this.isBlocked) return;
    this.isBlocked = false;
    this.writable();
  };

  tryEnd(rest: Uint8Array, totalBytes: number): [boolean, boolean] {
    this.writeHead(totalBytes);
    let start = 0;
    for (; rest.length - start > WRITE_BYTES; start += WRITE_BYTES) {
      this.offset += WRITE_BYTES;
      if (!this.write(rest.subarray(start, start + WRITE_BYTES))) return [false, false];
    }
    // The caller stops counting the body, so the last write must not keep all of it in memory.
    this.finish(this.offset === 0 ? rest : retainedBytes(rest.subarray(start)));
    return [true, true];
  }

  getWriteOffset(): number {
    return this.offset;
  }

  end(body = '', closeConnection = false): void {
    const bytes = Buffer.from(body);
    if (closeConnection) this.writeHeader('connection', 'close');
    this.writeHead(bytes.length);
    this.finish(bytes);
  }

  endWithoutBody(): void {
    this.writeHead(null);
    this.finish(EMPTY);
  }

  private finish(last: Uint8Array): void {
    if (!this.isPending) return;
    const { connection } = this;
    connection.pending = null;
    connection.startTimeout();
    this.output.end(last, () => {
      connection.unsentBytes -= bytes;
    });
    const bytes = RESPONSE_BYTES + this.output.writableLength;
    connection.unsentBytes += bytes;
  }

  close(): void {
    this.connection.abort();
  }

  onAborted(handle: () => void): void {
    this.aborted = handle;
  }

  onWritable(handle: () => boolean): void {
    this.writable = handle;
  }

  onData(handle: (chunk: Uint8Array, isLast: boolean) => void): void {
    const { connection } = this;
    let bytes = 0;
    const read = (chunk: Buffer): void => {
      if (!this.isPending) return;
      bytes += chunk.length;
      if (bytes >= BODY_PROGRESS_BYTES) connection.startTimeout();
      bytes %= BODY_PROGRESS_BYTES;
      handle(chunk, false);
    };
    connection.startTimeout();
    this.request.on('data', read).once('end', () => {
      // The handler refers to the body, which a long-lived response must not retain.
      this.request.off('data', read);
      if (!this.isPending) return;
      connection.stopTimeout();
      handle(EMPTY, true);
    });
  }
}
