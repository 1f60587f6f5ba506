/**
 * Writes the messages of one gRPC stream in batches: everything of an event-loop turn is one write, and while a write is under
 * way the next batch collects. grpc-js writes one message at a time and waits for each: about 25 thousand a second on a stream,
 * a fifth of what it does with batches (bench/api-grpc.mjs).
 */

/** What a call offers for writing: a Writable in object mode. */
interface Sink {
  write(batch: Batch, written: () => void): unknown;
}

const HEADER_BYTES = 5;

/** A message: a Buffer, or what writes itself where the bytes of many are put together. */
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

  /** As bytes of the stream. */
  whole(): Buffer {
    const bytes = Buffer.allocUnsafe(this.byteLength);
    this.copy(bytes);
    return bytes;
  }
}

/** One write is about this large at most, so that a client that stops reading holds little. */
const WRITE_BYTES = 256 * 1024;

export class FramedWriter {
  private messages: Framed[] = [];
  private bytes = 0;
  /** A write is under way, or waits for the end of the turn. */
  private busy = false;
  private readonly write = (): void => {
    this.busy = this.messages.length > 0;
    if (this.busy) this.sink.write(this.nextBatch(), this.write);
    this.progressed();
  };

  /** `progressed` is called after each write; `isIdle` says whether it was the last. */
  constructor(
    private readonly sink: Sink,
    private readonly progressed: () => void,
  ) {}

  /** Bytes that wait to be written. */
  get waiting(): number {
    return this.bytes;
  }

  get isIdle(): boolean {
    return !this.busy;
  }

  add(message: Framed): void {
    this.messages.push(message);
    this.bytes += HEADER_BYTES + message.length;
    if (this.busy) return;
    this.busy = true;
    setImmediate(this.write);
  }

  /** Forgets what waits. */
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
    } else this.messages = [];
    this.bytes -= bytes;
    return new Batch(messages, bytes);
  }
}
