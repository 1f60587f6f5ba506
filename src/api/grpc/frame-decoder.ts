/**
 * Splits a gRPC byte stream into messages. Each message has a five-byte header with a compression flag and a length.
 */
import { gunzipSync, inflateSync } from 'node:zlib';
import { MeshError } from '../../errors.js';
import { CHUNK_OVERHEAD_BYTES } from '../../flow-control/inbound-budget.js';
import { ByteReader } from '../../wire/protobuf.js';
import { invalid } from '../json.js';

const HEADER_BYTES = 5;
const EMPTY = Buffer.alloc(0);
const INFLATE: ReadonlyMap<string, typeof inflateSync> = new Map([
  ['gzip', gunzipSync],
  ['deflate', inflateSync],
]);

/** The supported message encodings. */
export const ENCODINGS = ['identity', ...INFLATE.keys()].join(',');

export class GrpcFrameDecoder {
  private bytes: Buffer = EMPTY;
  private at = 0;
  private reader = new ByteReader(EMPTY);
  /** Chunks received after `bytes`. They are concatenated only when enough data has arrived. */
  private chunks: Buffer[] = [];
  private chunkBytes = 0;
  private needed = HEADER_BYTES;

  constructor(
    private readonly maxBytes: number,
    /** The value of the grpc-encoding header. */
    private readonly encoding: string,
  ) {}

  push(chunk: Buffer): void {
    this.chunks.push(chunk);
    this.chunkBytes += chunk.length;
  }

  /** Number of buffered bytes. */
  get length(): number {
    return this.bytes.length - this.at + this.chunkBytes;
  }

  /** Estimated memory use, including the overhead per chunk. */
  get memoryBytes(): number {
    return this.length + this.chunks.length * CHUNK_OVERHEAD_BYTES;
  }

  /** True if enough bytes have arrived for `next` to make progress. */
  get isReady(): boolean {
    return this.length >= this.needed;
  }

  /**
   * Returns a reader for the next message, or null if it is incomplete. The reader shares memory with the input and is
   * valid until the next call. Throws a MeshError if the stream must end.
   */
  next(): ByteReader | null {
    if (!this.isReady) return null;
    this.concatenateChunks();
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

  private concatenateChunks(): void {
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
    if (inflate === undefined)
      throw invalid(`unsupported message encoding "${this.encoding}"; expected one of ${ENCODINGS}`);
    try {
      return inflate(message, { maxOutputLength: this.maxBytes });
    } catch (error) {
      const { code = '' } = error as NodeJS.ErrnoException;
      if (code === 'ERR_BUFFER_TOO_LARGE') throw this.tooLarge();
      throw code.startsWith('Z_')
        ? invalid(
            `cannot decompress the message: it is not valid ${this.encoding} data; check the client's grpc-encoding`,
          )
        : error;
    }
  }

  private tooLarge(): MeshError {
    return new MeshError('too_large', `the message exceeds ${this.maxBytes} bytes (api.maxBodyBytes)`);
  }
}
