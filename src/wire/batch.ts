/**
 * Batches: frames in order ↔ the bytes of one gRPC message. BatchWriter collects the frames for one lane until the stream
 * can take them; readBatch takes a peer's batch apart and refuses whatever is not of that lane.
 */

import { BUSY, busySize, decodeFast, encodeFast, hasFastCodec } from './fast-codec.js';
import { KIND_OF, KINDS, laneOfNumber, type WireFrame, type WireLane } from './frame-registry.js';
import { ByteReader, MalformedBatch, UnknownEnumValue, varintLength, writeVarint } from './protobuf.js';
import type { ChannelInterner } from './string-interner.js';

/** Tag of `Batch.frames`. */
const FRAMES = 0x0a;
const SMALLEST_SLAB = 4096;

export class BatchWriter {
  /** Written to front to back and cut into batches; never written over, so a batch is a view of it and is not copied. */
  private slab = Buffer.allocUnsafeSlow(0);
  private start = 0;
  private at = 0;
  private batches: Buffer[] = [];
  private cutBytes = 0;

  /** `maxBatchBytes`: a batch is cut before it grows over this, unless a single frame is larger. */
  constructor(
    readonly maxBatchBytes: number,
    readonly maxFrameBytes: number,
  ) {}

  /** Bytes that wait to be taken. */
  get bytes(): number {
    return this.cutBytes + this.at - this.start;
  }

  /** Adds a frame behind the others. False: it is over the bound and was not taken. */
  add(frame: WireFrame): boolean {
    switch (frame.kind) {
      case 'publish':
      case 'publishAck':
      case 'rpcRequest':
      case 'rpcResponse':
      case 'append':
      case 'appended':
      case 'replicate':
      case 'replicateAck': {
        if (!this.open(BUSY[frame.kind], busySize(frame))) return false;
        this.at = encodeFast(this.slab, this.at, frame);
        return true;
      }
      default: {
        const kind = KIND_OF.get(frame.kind);
        if (kind === undefined) throw new Error(`proto/peer.proto has no message for the frame "${frame.kind}"`);
        const message = kind.encode(frame);
        if (!this.open(kind.number, message.length)) return false;
        this.slab.set(message, this.at);
        this.at += message.length;
        return true;
      }
    }
  }

  /** Ends the batch here: what is added later is another gRPC message. */
  cut(): void {
    if (this.at === this.start) return;
    this.batches.push(this.slab.subarray(this.start, this.at));
    this.cutBytes += this.at - this.start;
    this.start = this.at;
  }

  /** The oldest batch, or null when nothing waits. */
  take(): Buffer | null {
    if (this.batches.length === 0) this.cut();
    const batch = this.batches.shift();
    if (batch === undefined) return null;
    this.cutBytes -= batch.length;
    return batch;
  }

  /** Makes room for a frame's message of `size` bytes and writes what stands before it. */
  private open(number: number, size: number): boolean {
    const tag = number * 8 + 2;
    const frameSize = varintLength(tag) + varintLength(size) + size;
    const whole = 1 + varintLength(frameSize) + frameSize;
    if (frameSize > this.maxFrameBytes) return false;
    if (this.at - this.start + whole > this.maxBatchBytes) this.cut();
    if (this.at + whole > this.slab.length) this.renew(whole);
    let at = this.at;
    this.slab[at++] = FRAMES;
    at = writeVarint(this.slab, at, frameSize);
    at = writeVarint(this.slab, at, tag);
    this.at = writeVarint(this.slab, at, size);
    return true;
  }

  /** A new slab, twice as large while batches fill it, up to the largest batch: 500 quiet peers cost little, a busy one is served in large pieces. */
  private renew(room: number): void {
    const filled = this.at - this.start > this.slab.length / 2;
    const size = filled ? this.slab.length * 2 : this.slab.length;
    this.cut();
    this.slab = Buffer.allocUnsafeSlow(Math.max(room, Math.min(this.maxBatchBytes, Math.max(SMALLEST_SLAB, size))));
    this.start = 0;
    this.at = 0;
  }
}

/**
 * Decodes the frames of a batch in order. A frame of an unknown kind or with an unknown enum value is skipped, so the request that it
 * belongs to times out and the link stays up. Throws MalformedBatch for a corrupt frame or a frame on the wrong lane.
 */
export function readBatch(bytes: Buffer, lane: WireLane, names: ChannelInterner, maxFrameBytes: number): WireFrame[] {
  const frames: WireFrame[] = [];
  const reader = new ByteReader(bytes);
  const whole = bytes.length;
  while (reader.at < whole) {
    const tag = reader.varint();
    if (tag !== FRAMES) {
      reader.skip(tag);
      continue;
    }
    const stop = reader.span();
    if (stop - reader.at > maxFrameBytes) throw new MalformedBatch(`a frame of ${stop - reader.at} bytes`);
    reader.end = stop;
    readFrame(reader, lane, names, frames);
    reader.at = stop;
    reader.end = whole;
  }
  return frames;
}

/** Reads one frame, which is one field: its number names the kind. */
function readFrame(reader: ByteReader, lane: WireLane, names: ChannelInterner, into: WireFrame[]): void {
  const tag = reader.varint();
  const number = tag >>> 3;
  if ((tag & 7) !== 2) throw new MalformedBatch(`frame ${number} is no message`);
  if (reader.span() !== reader.end) throw new MalformedBatch(`frame ${number} does not fill its frame`);
  const kind = KINDS[number];
  // Of a newer version: what it does not have to know, this node steps over.
  if (kind === undefined) return;
  // The links' word that a lane ends comes last on that lane; a relay travels on the lane of the frames in it.
  const onEither = kind.name === 'closing' || (kind.name === 'relay' && lane !== 'link');
  if (laneOfNumber(number) !== lane && !onEither) throw new MalformedBatch(`a ${kind.name} frame on the ${lane} lane`);
  try {
    if (hasFastCodec(number)) into.push(decodeFast(number, reader, names));
    else into.push(kind.decode(reader.bytes.subarray(reader.at, reader.end)));
  } catch (error) {
    // A session cannot begin without its handshake, so there is no link to preserve in that case.
    if (!(error instanceof UnknownEnumValue) || kind.name === 'hello' || kind.name === 'accept') throw error;
  }
}
