/**
 * One direction pair of a link: a gRPC stream with batches going both ways. Frames that are sent are encoded at once and wait
 * as bytes; one batch is given to the stream at a time, so what gathers while it is being written becomes the next, and
 * batches grow with the load by themselves.
 */
import type { Duplex } from 'node:stream';
import { status as Status } from '@grpc/grpc-js';
import { BatchWriter } from '../wire/batch.js';
import type { WireFrame } from '../wire/frame-registry.js';
import type { LinkLimits } from './options.js';

/** What a gRPC stream is on both sides: Buffers in, Buffers out. */
export type GrpcStream = Duplex;

/** How a stream ended: gRPC's status, OK when the other side ended it itself. */
export interface StreamEnd {
  readonly code: number;
  readonly text: string;
}

export interface LaneEvents {
  batch(bytes: Buffer): void;
  /** A batch of so many bytes is given to the connection. */
  sent(bytes: number): void;
  drained(): void;
  /** Once, after everything that arrived. */
  ended(end: StreamEnd): void;
}

export class Lane {
  /** Whoever drives the lane at the moment: the handshake first, the link afterwards. */
  events: LaneEvents;
  private readonly stream: GrpcStream;
  private readonly writer: BatchWriter;
  private readonly highWater: number;
  /** Size of the batch that the stream is writing, 0 when it is idle. */
  private writing = 0;
  private full = false;
  private finishing = false;
  /** The other side will send nothing more; it may still read. */
  private ended = false;
  /** Nothing more can be written. */
  private dead = false;
  private paused = false;
  /** How the stream ended while what had arrived was still waiting in it. */
  private lateEnd: StreamEnd | null = null;

  constructor(
    stream: GrpcStream,
    limits: LinkLimits,
    events: LaneEvents,
    /** Waits until the kernel has a batch that the stream has taken, where that is not the same. */
    private readonly whenSent = (sent: () => void): void => sent(),
  ) {
    this.events = events;
    this.stream = stream;
    this.highWater = limits.highWaterBytes;
    this.writer = new BatchWriter(limits.maxBatchBytes, limits.maxFrameBytes);
    stream.on('data', (bytes: Buffer) => {
      if (!this.ended) this.events.batch(bytes);
    });
    // A client stream tells its end by 'status', a server stream by 'end' (half-closed) or 'cancelled' (gone).
    stream.on('status', (end: { code: number; details: string }) => this.die(end.code, end.details));
    stream.on('cancelled', () => this.die(Status.CANCELLED, 'the connection was lost'));
    stream.on('end', () => {
      if (!('cancel' in stream)) this.end(Status.OK, '');
    });
    // Told by status or cancelled as well; without a listener it would end the process.
    stream.on('error', () => {});
  }

  /** Bytes encoded and not yet taken by the connection. */
  get queuedBytes(): number {
    return this.writer.bytes + this.writing;
  }

  /** Takes frames for sending, in order. `refused` is called with each that is over the frame bound. False: wait for `drained`. */
  send(frames: readonly WireFrame[], refused: (frame: WireFrame) => void): boolean {
    if (this.dead || this.finishing) return false;
    for (const frame of frames) if (!this.writer.add(frame)) refused(frame);
    this.pump();
    if (this.queuedBytes >= this.highWater) this.full = true;
    return !this.full;
  }

  /** Sends one of the links' own frames as a batch of its own. */
  say(frame: WireFrame): void {
    if (this.dead || this.finishing) return;
    this.writer.cut();
    this.writer.add(frame);
    this.writer.cut();
    this.pump();
  }

  /** Says goodbye and ends this direction once everything before it is written. */
  finish(reason: string): void {
    if (this.finishing) return;
    this.say({ kind: 'closing', reason });
    this.finishing = true;
    this.pump();
  }

  /** What arrives waits in the stream, and soon at the other side, until `resume`. */
  pause(): void {
    if (this.paused) return;
    this.paused = true;
    this.stream.pause();
  }

  resume(): void {
    if (!this.paused) return;
    this.paused = false;
    if (this.lateEnd === null) this.stream.resume();
    else this.finishReading(this.lateEnd);
  }

  /** Each read is told as data, which may pause the lane again. */
  private finishReading(end: StreamEnd): void {
    while (!this.paused && this.stream.read() !== null);
    if (this.paused) this.lateEnd = end;
    else this.tellEnd(end);
  }

  private pump(): void {
    if (this.writing > 0 || this.dead) return;
    const batch = this.writer.take();
    if (batch === null) {
      if (this.finishing) this.stream.end();
      return;
    }
    this.writing = batch.length;
    this.events.sent(batch.length);
    this.stream.write(batch, this.taken);
  }

  private readonly taken = (error?: Error | null): void => {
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
    if (this.lateEnd === null) this.finishReading({ code, text });
  }

  private tellEnd(end: StreamEnd): void {
    if (this.ended) return;
    this.ended = true;
    this.events.ended(end);
  }
}
