/**
 * Encodes and decodes batches. A batch is an ordered list of frames in one gRPC message. BatchWriter buffers the frames
 * of one lane until the stream is writable, and readBatch decodes and validates a peer's batch.
 */

import { decodeFast, encodeFast, FAST_FRAMES, fastSize, isFastFrame } from './fast-codec.js';
import { KIND_OF, KINDS, laneOfNumber, type OnSkipped, type WireFrame, type WireLane } from './frame-registry.js';
import { ByteReader, MalformedBatch, UnknownEnumValue, varintLength, writeVarint } from './protobuf.js';
import type { ChannelInterner } from './string-interner.js';

/** The tag of `Batch.frames`. */
const FRAMES = 0x0a;
const SMALLEST_SLAB = 4096;

export class BatchWriter {
  /**
   * The output buffer. It is filled sequentially and never overwritten, so batches are views of it and need no copy.
   */
  private slab = Buffer.allocUnsafeSlow(0);
  private start = 0;
  private at = 0;
  private batches: Buffer[] = [];
  private cutBytes = 0;

  /** A batch exceeds `maxBatchBytes` only if it consists of a single larger frame. */
  constructor(
    readonly maxBatchBytes: number,
    public maxFrameBytes: number,
  ) {}

  /** The number of buffered bytes. */
  get bytes(): number {
    return this.cutBytes + this.at - this.start;
  }

  /** Appends a frame. Returns false if the frame exceeds `maxFrameBytes`. */
  add(frame: WireFrame): boolean {
    if (isFastFrame(frame)) {
      if (!this.beginFrame(FAST_FRAMES[frame.kind], fastSize(frame))) return false;
      this.at = encodeFast(this.slab, this.at, frame);
      return true;
    }
    const kind = KIND_OF.get(frame.kind);
    if (kind === undefined)
      throw new Error(`cannot encode frame "${frame.kind}": proto/peer.proto has no message for it`);
    const message = kind.encode(frame);
    if (!this.beginFrame(kind.number, message.length)) return false;
    this.slab.set(message, this.at);
    this.at += message.length;
    return true;
  }

  /** Ends the current batch, so that later frames go into another gRPC message. */
  cut(): void {
    if (this.at === this.start) return;
    this.batches.push(this.slab.subarray(this.start, this.at));
    this.cutBytes += this.at - this.start;
    this.start = this.at;
  }

  /** Removes and returns the oldest batch, or returns null if nothing is buffered. */
  take(): Buffer | null {
    if (this.batches.length === 0) this.cut();
    const batch = this.batches.shift();
    if (batch === undefined) return null;
    this.cutBytes -= batch.length;
    return batch;
  }

  /**
   * Reserves space for a message of `size` bytes and writes its tags and lengths. Returns false if the frame is too
   * large.
   */
  private beginFrame(number: number, size: number): boolean {
    const tag = number * 8 + 2;
    const frameSize = varintLength(tag) + varintLength(size) + size;
    const totalBytes = 1 + varintLength(frameSize) + frameSize;
    if (frameSize > this.maxFrameBytes) return false;
    if (this.at - this.start + totalBytes > this.maxBatchBytes) this.cut();
    if (this.at + totalBytes > this.slab.length) this.allocateSlab(totalBytes);
    let at = this.at;
    this.slab[at++] = FRAMES;
    at = writeVarint(this.slab, at, frameSize);
    at = writeVarint(this.slab, at, tag);
    this.at = writeVarint(this.slab, at, size);
    return true;
  }

  /**
   * Allocates a new slab. The size doubles, up to `maxBatchBytes`, while batches fill it, so idle peers use little
   * memory.
   */
  private allocateSlab(minBytes: number): void {
    const filled = this.at - this.start > this.slab.length / 2;
    const size = filled ? this.slab.length * 2 : this.slab.length;
    this.cut();
    this.slab = Buffer.allocUnsafeSlow(Math.max(minBytes, Math.min(this.maxBatchBytes, Math.max(SMALLEST_SLAB, size))));
    this.start = 0;
    this.at = 0;
  }
}

/**
 * Decodes the frames of a batch in order. A frame of an unknown kind or with an unknown enum value is reported to
 * `onSkipped` and omitted, so its request times out and the link stays up. Throws MalformedBatch for a corrupt
 * frame or a frame on the wrong lane.
 */
export function readBatch(
  bytes: Buffer,
  lane: WireLane,
  names: ChannelInterner,
  maxFrameBytes: number,
  onSkipped: OnSkipped = () => {},
): WireFrame[] {
  const frames: WireFrame[] = [];
  const reader = new ByteReader(bytes);
  const totalBytes = bytes.length;
  while (reader.at < totalBytes) {
    const tag = reader.varint();
    if (tag !== FRAMES) {
      reader.skip(tag);
      continue;
    }
    const stop = reader.span();
    if (stop - reader.at > maxFrameBytes)
      throw new MalformedBatch(`frame of ${stop - reader.at} bytes exceeds the limit of ${maxFrameBytes}`);
    reader.end = stop;
    readFrame(reader, lane, names, frames, onSkipped);
    reader.at = stop;
    reader.end = totalBytes;
  }
  return frames;
}

/** Reads one frame. A frame has a single field, whose number identifies its kind. */
function readFrame(
  reader: ByteReader,
  lane: WireLane,
  names: ChannelInterner,
  into: WireFrame[],
  onSkipped: OnSkipped,
): void {
  const tag = reader.varint();
  const number = tag >>> 3;
  if ((tag & 7) !== 2) throw new MalformedBatch(`frame ${number} is not a protobuf message`);
  if (reader.span() !== reader.end) throw new MalformedBatch(`frame ${number} has trailing bytes`);
  const kind = KINDS[number];
  // The frame probably comes from a newer version.
  if (kind === undefined) return onSkipped(`unknown frame number ${number}`);
  // A closing frame can end any lane, and a relay frame uses the lane of the frames that it contains.
  const onEither = kind.name === 'closing' || ((kind.name === 'relay' || kind.name === 'batchPart') && lane !== 'link');
  if (laneOfNumber(number) !== lane && !onEither)
    throw new MalformedBatch(`unexpected ${kind.name} frame on the ${lane} lane`);
  try {
    into.push(
      decodeFast(number, reader, names) ?? kind.decode(reader.bytes.subarray(reader.at, reader.end), onSkipped),
    );
  } catch (error) {
    // An unusable HELLO or ACCEPT is not skipped, because no session can begin without it.
    if (!(error instanceof UnknownEnumValue) || kind.name === 'hello' || kind.name === 'accept') throw error;
    onSkipped(error.message);
  }
}
