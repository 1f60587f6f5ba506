/**
 * Writes to a client's socket. The queue that Node.js keeps for each costs 5 % of a message that goes to one client, and is needed
 * only where something waits. So a write goes past it while nothing does (bench/PROFILE.md "What was measured on 2026-12-23").
 */
import { TLSSocket } from 'node:tls';

/** A socket of Node.js. */
export interface Sink {
  write(bytes: Uint8Array, done: () => void): unknown;
  /**
   * What `write` leads to. `done` is called at once when the operating system has taken all at once. What it has not taken leaves before
   * all that is written later, and before the end.
   */
  _write(bytes: Uint8Array, encoding: string, done: (error?: Error | null) => void): void;
  destroy(error?: Error): unknown;
}

export class SocketWriter {
  /** Bytes that the operating system has not taken yet. */
  waiting = 0;
  /** TLS takes one write at a time, and the process ends when it gets a second: there the queue sees to that. */
  private readonly isQueued: boolean;

  constructor(private readonly socket: Sink) {
    this.isQueued = socket instanceof TLSSocket;
  }

  writeNow(bytes: Uint8Array): void {
    const { length } = bytes;
    if (this.waiting > 0 || this.isQueued) {
      this.waiting += length;
      this.socket.write(bytes, () => {
        this.waiting -= length;
      });
      return;
    }
    this.waiting = length;
    // A new function each time: one that was kept since the client came is in no cache when its turn comes, which costs much more.
    this.socket._write(bytes, 'buffer', (error) => {
      this.waiting -= length;
      if (error) this.socket.destroy(error);
    });
  }
}
