/**
 * One lane of a link: a bidirectional gRPC stream of batches. Outgoing frames are encoded immediately and queued as
 * bytes. Only one batch is written at a time, and frames queued in the meantime form the next one, so batches grow with
 * the load.
 */
import type { Duplex } from 'node:stream';
import { status as Status } from '@grpc/grpc-js';
import { BatchWriter } from '../wire/batch.js';
import type { WireFrame } from '../wire/frame-registry.js';
import { encodePart } from './batch-parts.js';
import { BATCH_OVERHEAD, type LinkLimits } from './options.js';

/** A client or server gRPC stream of Buffers. */
export type GrpcStream = Duplex;

/** The gRPC status that ended a stream. The code is OK if the peer ended it normally. */
export interface StreamEnd {
  readonly code: number;
  readonly text: string;
}

export interface LaneEvents {
  batch(bytes: Buffer): void;
  /** Called with the size of each batch that is written to the connection. */
  sent(bytes: number): void;
  drained(): void;
  /** Called once, after all received batches. */
  ended(end: StreamEnd): void;
}

export class Lane {
  /** The current event handlers: first those of the handshake, then those of the link. */
  events: LaneEvents;
  /** The peer's `maxFrameBytes`. It is 0 before authentication. */
  peerFrameBytes = 0;
  private readonly ownFrameBytes: number;
  /** The unsent remainder of a batch that is sent in parts. */
  private remainder: Buffer | null = null;
  private readonly stream: GrpcStream;
  private readonly writer: BatchWriter;
  private readonly highWater: number;
  /** Size of the batch being written, or 0 if the stream is idle. */
  private writing = 0;
  private full = false;
  private finishing = false;
  /** True if the peer has finished sending. It may still be reading. */
  private ended = false;
  /** True if the stream is no longer writable. */
  private dead = false;
  private paused = false;
  /** The stream's end status, deferred until its buffered input has been read. */
  private deferredEnd: StreamEnd | null = null;

  constructor(
    stream: GrpcStream,
    limits: LinkLimits,
    events: LaneEvents,
    /** Waits until the kernel has accepted a batch, for streams whose write callback fires earlier. */
    private readonly whenSent = (sent: () => void): void => sent(),
  ) {
    this.events = events;
    this.stream = stream;
    this.ownFrameBytes = limits.maxFrameBytes;
    this.highWater = limits.highWaterBytes;
    this.writer = new BatchWriter(limits.maxBatchBytes, limits.maxFrameBytes);
    stream.on('data', (bytes: Buffer) => {
      if (!this.ended) this.events.batch(bytes);
    });
    // A client stream closes with 'status'. A server stream closes with 'end' (half-closed) or 'cancelled' (disconnected).
    stream.on('status', (end: { code: number; details: string }) => this.die(end.code, end.details));
    stream.on('cancelled', () => this.die(Status.CANCELLED, 'the connection was lost'));
    stream.on('end', () => {
      if (!('cancel' in stream)) this.end(Status.OK, '');
    });
    // 'status' or 'cancelled' also reports the error. Without this listener it would crash the process.
    stream.on('error', () => {});
  }

  /** Bytes that are encoded but not yet accepted by the connection. */
  get queuedBytes(): number {
    return this.writer.bytes + this.writing + (this.remainder?.length ?? 0);
  }

  /** Raises the size limit for the frames that this lane sends. */
  allowFrames(bytes: number): void {
    this.writer.maxFrameBytes = bytes;
  }

  /**
   * Queues frames in order, and calls `refused` for each one that exceeds the size limit. Returns false if the caller
   * should wait for `drained`.
   */
  send(frames: readonly WireFrame[], refused: (frame: WireFrame) => void): boolean {
    if (this.dead || this.finishing) return false;
    for (const frame of frames) if (!this.writer.add(frame)) refused(frame);
    this.pump();
    if (this.queuedBytes >= this.highWater) this.full = true;
    return !this.full;
  }

  /** Sends a handshake or closing frame in its own batch. */
  sendAlone(frame: WireFrame): void {
    if (this.dead || this.finishing) return;
    this.writer.cut();
    this.writer.add(frame);
    this.writer.cut();
    this.pump();
  }

  /** Sends a closing frame and ends the outgoing direction after all queued data is written. */
  finish(reason: string): void {
    if (this.finishing) return;
    this.sendAlone({ kind: 'closing', reason });
    this.finishing = true;
    this.pump();
  }

  /** Stops reading until `resume`. Flow control then applies backpressure to the peer. */
  pause(): void {
    if (this.paused) return;
    this.paused = true;
    this.stream.pause();
  }

  resume(): void {
    if (!this.paused) return;
    this.paused = false;
    if (this.deferredEnd === null) this.stream.resume();
    else this.finishReading(this.deferredEnd);
  }

  /** Reads the buffered input before reporting the end. Each read emits 'data', which may pause the lane again. */
  private finishReading(end: StreamEnd): void {
    while (!this.paused && this.stream.read() !== null);
    if (this.paused) this.deferredEnd = end;
    else this.reportEnd(end);
  }

  /** Returns the next batch, or its next part if gRPC would refuse the whole batch on either node. */
  private nextMessage(): Buffer | null {
    const batch = this.remainder ?? this.writer.take();
    const maxBytes = Math.min(this.ownFrameBytes, this.peerFrameBytes);
    const partBytes = maxBytes - BATCH_OVERHEAD;
    if (batch === null || partBytes <= 0 || (this.remainder === null && batch.length <= maxBytes)) return batch;
    this.remainder = batch.length > partBytes ? batch.subarray(partBytes) : null;
    return encodePart(batch.subarray(0, partBytes), this.remainder === null, this.writer.maxFrameBytes);
  }

  private pump(): void {
    if (this.writing > 0 || this.dead) return;
    const batch = this.nextMessage();
    if (batch === null) {
      if (this.finishing) this.stream.end();
      return;
    }
    this.writing = batch.length;
    this.events.sent(batch.length);
    this.stream.write(batch, this.onStreamWrite);
  }

  private readonly onStreamWrite = (error?: Error | null): void => {
    if (!error) this.whenSent(this.written);
  };

  private readonly written = (): void => {
    this.writing = 0;
    this.pump();
    if (this.full && !this.dead && this.queuedBytes <= this.highWater / 4) {
      this.full = false;
      this.events.drained();
    }
  };

  private die(code: number, text: string): void {
    this.dead = true;
    this.end(code, text);
  }

  private end(code: number, text: string): void {
    if (this.deferredEnd === null) this.finishReading({ code, text });
  }

  private reportEnd(end: StreamEnd): void {
    if (this.ended) return;
    this.ended = true;
    this.events.ended(end);
  }
}
