/** Reads the messages of one gRPC stream from its bytes, however they are cut: five bytes (compressed or not, length), then the message. */
import { gunzipSync, inflateSync } from 'node:zlib';
import { MeshError } from '../../errors.js';
import { PIECE_BYTES } from '../../flow-control/inbound-budget.js';
import { ByteReader } from '../../wire/protobuf.js';
import { invalid } from '../operations.js';

const HEADER_BYTES = 5;
const NOTHING = Buffer.alloc(0);
const INFLATE: ReadonlyMap<string, typeof inflateSync> = new Map([
  ['gzip', gunzipSync],
  ['deflate', inflateSync],
]);

/** Encodings of messages that are understood. */
export const ENCODINGS = ['identity', ...INFLATE.keys()].join(',');

export class GrpcFrameDecoder {
  private bytes: Buffer = NOTHING;
  private at = 0;
  private reader = new ByteReader(NOTHING);
  /** What came after `bytes`; put together with it when there is enough. */
  private chunks: Buffer[] = [];
  private chunkBytes = 0;
  private needed = HEADER_BYTES;

  constructor(
    private readonly maxBytes: number,
    /** The stream's grpc-encoding. */
    private readonly encoding: string,
  ) {}

  push(chunk: Buffer): void {
    this.chunks.push(chunk);
    this.chunkBytes += chunk.length;
  }

  /** Bytes that are here. */
  get length(): number {
    return this.bytes.length - this.at + this.chunkBytes;
  }

  /** Memory that they take. */
  get keptBytes(): number {
    return this.length + this.chunks.length * PIECE_BYTES;
  }

  /** It is worth asking for the next message. */
  get isReady(): boolean {
    return this.length >= this.needed;
  }

  /**
   * A reader of the next message, good until the one after it is asked for; null when it is not whole yet. It shares memory with what
   * came. Throws a MeshError that ends the stream.
   */
  next(): ByteReader | null {
    if (!this.isReady) return null;
    this.gather();
    const { bytes, at } = this;
    const size = bytes.readUInt32BE(at + 1);
    if (size > this.maxBytes) throw this.tooLarge();
    const end = at + HEADER_BYTES + size;
    if (end > bytes.length) {
      this.needed = HEADER_BYTES + size;
      return null;
    }
    this.at = end;
    this.needed = HEADER_BYTES;
    if (bytes[at] !== 0) return new ByteReader(this.inflated(bytes.subarray(at + HEADER_BYTES, end)));
    this.reader.at = at + HEADER_BYTES;
    this.reader.end = end;
    return this.reader;
  }

  private gather(): void {
    if (this.chunkBytes === 0) return;
    const rest = this.bytes.subarray(this.at);
    this.bytes = rest.length === 0 && this.chunks.length === 1 ? this.chunks[0] : Buffer.concat([rest, ...this.chunks]);
    this.reader = new ByteReader(this.bytes);
    this.at = 0;
    this.chunks = [];
    this.chunkBytes = 0;
  }

  private inflated(message: Buffer): Buffer {
    const inflate = INFLATE.get(this.encoding);
    if (inflate === undefined) throw invalid(`messages may be compressed by ${ENCODINGS}, not by "${this.encoding}"`);
    try {
      return inflate(message, { maxOutputLength: this.maxBytes });
    } catch (error) {
      const isTooLarge = (error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE';
      throw isTooLarge ? this.tooLarge() : invalid(`the message is not compressed by ${this.encoding}`);
    }
  }

  private tooLarge(): MeshError {
    return new MeshError('too_large', `a message may have at most ${this.maxBytes} bytes (api.maxBodyBytes)`);
  }
}
