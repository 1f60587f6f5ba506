/**
 * Remembers the latest write of every producer of a stream. The recent producers are part of the state, which is replicated with
 * each append. The others are retired to a compact attachment, which changes only when a producer is retired.
 */
import { crc32 } from 'node:zlib';
import type { ProducerStamp } from './requests.js';
import type { StreamState } from './state.js';

export const RETIRED_ATTACHMENT = 'producers';

const MAX_RECENT = 128;
const MAX_RECENT_ID_CHARACTERS = 8192;
/** Together with the state, the attachment must fit in the smallest frame between nodes. */
const MAX_PRODUCERS = 2000;
export const TOO_MANY_PRODUCERS = `the stream has reached the limit of ${MAX_PRODUCERS} producers; reuse a Producer-Id with a higher Producer-Epoch, or start another stream`;

/** A record has two 32-bit hashes of the ID, then the epoch and the sequence number as doubles. All are big-endian. */
const RECORD_BYTES = 24;
const NONE: Uint8Array = new Uint8Array(0);
const encoder = new TextEncoder();

const viewOf = (bytes: Uint8Array): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.length);

/** Returns the CRC-32 and the FNV-1a hash of the ID. */
function hashesOf(id: string): readonly [number, number] {
  const bytes = encoder.encode(id);
  return [crc32(bytes), bytes.reduce((hash, byte) => Math.imul(hash ^ byte, 0x01000193), 0x811c9dc5) >>> 0];
}

export class Producers {
  private retired: Uint8Array;

  constructor(
    private readonly state: StreamState,
    attachments: ReadonlyMap<string, Uint8Array>,
  ) {
    // A leader of release 0.5 leaves the attachment in place when it deletes a stream.
    this.retired = (state.hasRetired && attachments.get(RETIRED_ATTACHMENT)) || NONE;
  }

  get isFull(): boolean {
    return this.state.producers.length + this.retired.length / RECORD_BYTES >= MAX_PRODUCERS;
  }

  latestOf(id: string): ProducerStamp | undefined {
    const recent = this.state.producers.find((producer) => producer.id === id);
    const at = recent === undefined ? this.find(id) : -1;
    if (at < 0) return recent;
    const view = viewOf(this.retired);
    return { id, epoch: view.getFloat64(at + 8), seq: view.getFloat64(at + 16) };
  }

  /** Records a write in the state. Returns the new value of the attachment, or null if it has not changed. */
  record(producer: ProducerStamp): Uint8Array | null {
    const { state, retired: before } = this;
    const recent = [...state.producers.filter(({ id }) => id !== producer.id), producer];
    if (recent.length > state.producers.length) this.remove(producer.id);
    let characters = recent.reduce((sum, { id }) => sum + id.length, 0);
    while (recent.length > MAX_RECENT || characters > MAX_RECENT_ID_CHARACTERS) {
      const oldest = recent.shift()!;
      characters -= oldest.id.length;
      this.retire(oldest);
    }
    state.producers = recent;
    if (this.retired === before) return null;
    state.hasRetired = true;
    return this.retired;
  }

  private retire({ id, epoch, seq }: ProducerStamp): void {
    this.remove(id);
    const at = this.retired.length;
    const bytes = new Uint8Array(at + RECORD_BYTES);
    const view = viewOf(bytes);
    bytes.set(this.retired);
    for (const [i, hash] of hashesOf(id).entries()) view.setUint32(at + 4 * i, hash);
    view.setFloat64(at + 8, epoch);
    view.setFloat64(at + 16, seq);
    this.retired = bytes;
  }

  private remove(id: string): void {
    const at = this.find(id);
    if (at < 0) return;
    const bytes = new Uint8Array(this.retired.length - RECORD_BYTES);
    bytes.set(this.retired.subarray(0, at));
    bytes.set(this.retired.subarray(at + RECORD_BYTES), at);
    this.retired = bytes;
  }

  /** Returns the position of the producer's record, or -1. */
  private find(id: string): number {
    if (this.retired.length === 0) return -1;
    const view = viewOf(this.retired);
    const [first, second] = hashesOf(id);
    for (let at = 0; at < this.retired.length; at += RECORD_BYTES)
      if (view.getUint32(at) === first && view.getUint32(at + 4) === second) return at;
    return -1;
  }
}
