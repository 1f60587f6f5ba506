/**
 * Writes the messages of a gRPC stream in batches: one write per event-loop iteration, with the next batch collecting
 * while a write is in flight. This is several times faster than writing each message separately.
 */
import { retainedBytes } from '../../runtime/retained.js';

/** The writable side of a call. */
interface Sink {
  write(batch: Batch, written: () => void): unknown;
}

const HEADER_BYTES = 5;

/** A Buffer, or a message that encodes itself directly into the batch. */
export interface Framed {
  readonly length: number;
  copy(target: Buffer, at: number): unknown;
}

/** Several messages, each framed with its own header. `byteLength` includes the headers. */
export class Batch {
  constructor(
    private readonly messages: readonly Framed[],
    readonly byteLength: number,
  ) {}

  copy(target: Buffer): void {
    let at = 0;
    for (const message of this.messages) {
      target[at] = 0;
      target.writeUInt32BE(message.length, at + 1);
      message.copy(target, at + HEADER_BYTES);
      at += HEADER_BYTES + message.length;
    }
  }

  /** Returns the framed messages as one buffer. */
  toBuffer(): Buffer {
    const bytes = Buffer.allocUnsafe(this.byteLength);
    this.copy(bytes);
    return bytes;
  }
}

/** Approximate maximum size of one write. It limits the memory held for a client that stops reading. */
const WRITE_BYTES = 256 * 1024;

/** The number of pool blocks that the queue may refer to. A queue that spans more is waiting for a slow reader. */
const MAX_SHARED_BLOCKS = 32;

export class FramedWriter {
  private lastBlock: ArrayBufferLike | null = null;
  private blocks = 0;
  private messages: Framed[] = [];
  private bytes = 0;
  /** True while a write is in flight or scheduled. */
  private busy = false;
  private readonly write = (): void => {
    this.busy = this.messages.length > 0;
    if (this.busy) this.sink.write(this.nextBatch(), this.write);
    this.progressed();
  };

  /** `progressed` is called after each write. `isIdle` then shows whether more writes are pending. */
  constructor(
    private readonly sink: Sink,
    private readonly progressed: () => void,
  ) {}

  /** Number of queued bytes. */
  get queuedBytes(): number {
    return this.bytes;
  }

  get isIdle(): boolean {
    return !this.busy;
  }

  add(message: Framed): void {
    this.messages.push(Buffer.isBuffer(message) ? this.retain(message) : message);
    this.bytes += HEADER_BYTES + message.length;
    if (this.busy) return;
    this.busy = true;
    setImmediate(this.write);
  }

  private retain(message: Buffer): Buffer {
    if (message.buffer !== this.lastBlock) this.blocks++;
    this.lastBlock = message.buffer;
    return this.blocks > MAX_SHARED_BLOCKS ? retainedBytes(message) : message;
  }

  /** Drops the queued messages. */
  discard(): void {
    this.messages = [];
    this.bytes = 0;
  }

  private nextBatch(): Batch {
    let messages = this.messages;
    let bytes = this.bytes;
    if (bytes > WRITE_BYTES) {
      let count = 0;
      for (bytes = 0; bytes < WRITE_BYTES; count++) bytes += HEADER_BYTES + messages[count].length;
      this.messages = messages.slice(count);
      messages = messages.slice(0, count);
    } else {
      this.messages = [];
      this.lastBlock = null;
      this.blocks = 0;
    }
    this.bytes -= bytes;
    return new Batch(messages, bytes);
  }
}
