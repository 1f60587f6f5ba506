/** An HTTP answer that goes on for as long as the client stays: written in pieces, no faster than the client reads. */
import type { HttpResponse } from 'uWebSockets.js';
import type { WriteBatcher } from '../write-batcher.js';

/** Bytes handed to the socket at once: it keeps what it does not take. */
const WRITE_BYTES = 65_536;

export class StreamingResponse {
  /** Deferred's: its pieces need no place among the messages of topics. */
  readonly topics = 0;
  private queue: Buffer[] = [];
  private queuedBytes = 0;
  /** Length of the last write while the socket has not taken all of it; else 0. */
  private stuckBytes = 0;
  private phase: 'waiting' | 'begun' | 'over' = 'waiting';

  constructor(
    private readonly res: HttpResponse,
    private readonly turn: WriteBatcher,
    /** Says nothing to the client. */
    private readonly filler: () => Buffer,
    /** Something has left. */
    private readonly wrote: () => void,
  ) {
    res.onWritable(() => this.writable());
  }

  /** Bytes for the client to read. */
  get waiting(): number {
    return this.queuedBytes + this.stuckBytes;
  }

  /** Leaves at the end of the turn; before `begin` it waits. */
  add(piece: Buffer): void {
    this.queuedBytes += piece.length;
    if (this.queue.push(piece) === 1) this.turn.send(this);
  }

  begin(head: readonly (readonly [string, string])[]): void {
    this.phase = 'begun';
    this.res.cork(() => {
      for (const [name, value] of head) this.res.writeHeader(name, value);
      this.write();
    });
  }

  /** Called by the turn. */
  flush(): void {
    if (this.phase === 'begun' && this.stuckBytes === 0 && this.queue.length > 0) this.res.cork(() => this.write());
  }

  private write(): void {
    while (this.queue.length > 0 && this.stuckBytes === 0) {
      let count = 0;
      let bytes = 0;
      while (count < this.queue.length && bytes < WRITE_BYTES) bytes += this.queue[count++].length;
      const piece = count === 1 ? this.queue[0] : Buffer.concat(this.queue.slice(0, count), bytes);
      this.queue = this.queue.slice(count);
      this.queuedBytes -= bytes;
      if (!this.res.write(piece)) this.stuckBytes = bytes;
    }
    this.wrote();
  }

  /** The socket takes more. What it has kept of the last write leaves with the next one only, so there must be one. */
  private writable(): boolean {
    this.stuckBytes = 0;
    if (this.queue.length === 0) {
      const filler = this.filler();
      this.queue.push(filler);
      this.queuedBytes += filler.length;
    }
    this.flush();
    return true;
  }

  /** Writes what is queued, however much that is, then the end of the response. */
  end(): void {
    this.res.cork(() => {
      if (this.queue.length > 0) this.res.write(Buffer.concat(this.queue));
      // Told to close as well, the library writes a header into the last chunk. The client does: the head says so.
      this.res.end();
    });
  }

  /** In the middle, or before the beginning: to the client that is an error of the network. */
  cut(): void {
    this.res.close();
  }

  /** It has ended, or the client has gone: what was to leave at the end of this turn goes nowhere. */
  over(): void {
    this.phase = 'over';
  }
}
