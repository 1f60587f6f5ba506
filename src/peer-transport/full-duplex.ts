/**
 * A socket wrapper that keeps HTTP/2 reading while writes are blocked. Node.js stops reading from an HTTP/2 connection
 * while a write is pending, as a defense against ping floods. If both sides send more than a slow link can carry, they
 * deadlock. This wrapper completes writes immediately, and senders use `whenSent` for backpressure. Only one side needs
 * it.
 */
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';

type Done = (error?: Error | null) => void;

/**
 * This limit is more than HTTP/2 flow control allows in flight, so only a flooding peer can reach it. Writes then wait
 * for the socket to drain.
 */
const MAX_BUFFERED_BYTES = 16 * 1024 * 1024;

export class FullDuplex extends Duplex {
  constructor(private readonly socket: Socket) {
    super();
    socket.on('data', (bytes: Buffer) => {
      if (!this.push(bytes)) socket.pause();
    });
    // The socket closes itself after 'end', which must not be forwarded. Node.js would respond by shutting this stream
    // down without telling HTTP/2, and a write during that shutdown fails an assertion in Node.js.
    socket.on('error', (error) => this.destroy(error));
    socket.on('close', () => this.destroy());
  }

  /** Calls `fn` when the kernel has accepted the written data. It is not called if the connection closes first. */
  whenSent(fn: () => void): void {
    if (this.socket.writableNeedDrain) this.socket.once('drain', fn);
    else fn();
  }

  override _read(): void {
    this.socket.resume();
  }

  override _write(bytes: Buffer, _encoding: BufferEncoding, done: Done): void {
    this.socket.write(bytes);
    this.completeWrite(done);
  }

  override _writev(chunks: { readonly chunk: Buffer }[], done: Done): void {
    this.socket.cork();
    for (const { chunk } of chunks) this.socket.write(chunk);
    this.socket.uncork();
    this.completeWrite(done);
  }

  private completeWrite(done: Done): void {
    if (this.socket.writableLength > MAX_BUFFERED_BYTES) this.socket.once('drain', done);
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
