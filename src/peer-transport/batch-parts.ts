/**
 * Carries large batches between nodes with different values of `cluster.maxFrameBytes`. gRPC's limit for one message is
 * fixed at startup and also applies before authentication, so a batch that exceeds it on either node travels in parts.
 */
import { BatchWriter } from '../wire/batch.js';
import type { LinkFrame } from '../wire/frame-registry.js';
import { MalformedBatch } from '../wire/protobuf.js';
import { BATCH_OVERHEAD, DEFAULT_LIMITS } from './options.js';

/** The highest valid `cluster.maxFrameBytes`. */
const MAX_FRAME_BYTES = 1024 ** 3;

/**
 * The highest `cluster.maxFrameBytes` of this node and its authenticated peers. It never decreases, because this node may
 * store a large message for longer than its sender runs.
 */
export class FrameLimit {
  constructor(public bytes: number) {}

  raiseTo(bytes: number): void {
    this.bytes = Math.max(this.bytes, Math.min(bytes, MAX_FRAME_BYTES));
  }
}

/** Returns the gRPC message that carries one part of a batch. */
export function encodePart(data: Buffer, isLast: boolean, maxFrameBytes: number): Buffer {
  const writer = new BatchWriter(0, Number.POSITIVE_INFINITY);
  writer.add({ kind: 'batchPart', data, isLast, maxFrameBytes });
  return writer.take()!;
}

/** Joins the parts that arrive on one lane. */
export class BatchAssembler {
  private parts: Uint8Array[] = [];
  private bytes = 0;

  constructor(private readonly limit: FrameLimit) {}

  /** Returns the batch once its last part has arrived. Throws MalformedBatch if it is too large. */
  add({ data, isLast, maxFrameBytes }: LinkFrame & { kind: 'batchPart' }): Buffer | null {
    this.limit.raiseTo(maxFrameBytes);
    this.bytes += data.length;
    const maxBytes = Math.max(this.limit.bytes + BATCH_OVERHEAD, DEFAULT_LIMITS.maxBatchBytes);
    if (data.length === 0 || this.bytes > maxBytes)
      throw new MalformedBatch(`a part of a batch is empty, or the parts exceed ${maxBytes} bytes`);
    this.parts.push(data);
    if (!isLast) return null;
    const batch = Buffer.concat(this.parts);
    this.parts = [];
    this.bytes = 0;
    return batch;
  }
}
