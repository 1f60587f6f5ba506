/**
 * A connection that is read also while it takes nothing more. HTTP/2 of Node.js stops reading as long as a write waits for the network
 * (a defence against floods of pings). Where both sides have more to say than a slow link carries, each waits for the other to read, for
 * ever. So a write is over at once here, and whoever has much to say asks `whenSent`. It is enough that one of the two sides does so.
 */
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';

type Done = (error?: Error | null) => void;

/** More than the flow control window lets anybody have under way: this is a flood, and its answers wait. */
const MOST_BYTES = 16 * 1024 * 1024;

export class FullDuplex extends Duplex {
  constructor(private readonly socket: Socket) {
    super();
    socket.on('data', (bytes: Buffer) => {
      if (!this.push(bytes)) socket.pause();
    });
    socket.on('end', () => this.push(null));
    socket.on('error', (error) => this.destroy(error));
    socket.on('close', () => this.destroy());
  }

  /** Calls `fn` when the kernel has taken what was written; never, when the connection ends before. */
  whenSent(fn: () => void): void {
    if (this.socket.writableNeedDrain) this.socket.once('drain', fn);
    else fn();
  }

  override _read(): void {
    this.socket.resume();
  }

  override _write(bytes: Buffer, _encoding: BufferEncoding, done: Done): void {
    this.socket.write(bytes);
    this.taken(done);
  }

  override _writev(chunks: { readonly chunk: Buffer }[], done: Done): void {
    this.socket.cork();
    for (const { chunk } of chunks) this.socket.write(chunk);
    this.socket.uncork();
    this.taken(done);
  }

  private taken(done: Done): void {
    if (this.socket.writableLength > MOST_BYTES) this.socket.once('drain', done);
    else done();
  }

  override _final(done: Done): void {
    this.socket.end(done);
  }

  override _destroy(error: Error | null, done: Done): void {
    this.socket.destroy();
    done(error);
  }
}
