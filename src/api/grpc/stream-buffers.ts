/** Counts the send buffers of gRPC calls toward the node-wide limit (`maxBufferedBytes`). */
import { constants, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2';
import type { Metadata } from '@grpc/grpc-js';
import type { ClientOutput } from '../../flow-control/client-output.js';
import type { BufferedConnection, SharedBudget } from '../../flow-control/outbound-budget.js';

/** grpc-js does not expose the HTTP/2 stream of a call, so this request header carries an ID that links the two. */
const STREAM_ID = 'lumesh-internal-stream-id';

class StreamBuffer implements BufferedConnection {
  /** Null for a unary call. */
  call: ClientOutput | null = null;

  constructor(
    private readonly stream: ServerHttp2Stream,
    private readonly recordDrop: () => void,
  ) {}

  get socketBufferedBytes(): number {
    return this.stream.destroyed ? 0 : (this.call?.bufferedBytes ?? 0) + this.stream.writableLength;
  }

  get isEvictedFirst(): boolean {
    return this.call?.isEvictedFirst === true;
  }

  /**
   * Resets the stream, because a gRPC status would be queued behind the unread data and only a reset frees that data.
   * Clients report the reset as RESOURCE_EXHAUSTED.
   */
  evict(): void {
    if (this.call === null) this.recordDrop();
    else this.call.evict();
    this.call = null;
    this.stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM);
    this.stream.destroy();
  }
}

export class StreamBuffers {
  private readonly streams = new Map<string, StreamBuffer>();
  private lastId = 0;

  constructor(
    budget: SharedBudget /** Called when the response of a unary call is discarded. */,
    private readonly onUnaryEvicted: () => void,
  ) {
    budget.track(() => this.streams.values());
  }

  /** Registers a stream before grpc-js reads its headers. An ID sent by the client is overwritten. */
  opened(stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void {
    const id = String(++this.lastId);
    headers[STREAM_ID] = id;
    this.streams.set(id, new StreamBuffer(stream, this.onUnaryEvicted));
    stream.once('close', () => this.streams.delete(id));
  }

  /** Counts the call's buffered bytes until its HTTP/2 stream closes, which can be long after the call has ended. */
  attach(metadata: Metadata, call: ClientOutput): void {
    const buffer = this.streams.get(String(metadata.get(STREAM_ID)[0]));
    if (buffer !== undefined) buffer.call = call;
  }
}
