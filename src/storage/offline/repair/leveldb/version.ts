/** One version of a record, as LevelDB stores it in a table or a write-ahead log. */
import { crc32 } from 'node:zlib';
import { crc32c } from '../../../files/table-checksums.js';
import { CHECKSUM_BYTES, footprintOf } from '../../../records/records.js';

export interface Version {
  readonly key: Buffer;
  /** LevelDB numbers all writes. It is null if the number is in a damaged block, because no other checksum covers it. */
  readonly sequence: number | null;
  readonly value: Buffer | 'deleted' | 'unreadable';
  /** True if the file has lost versions between the previous one and this one. */
  readonly followsGap: boolean;
}

/** In a table or the manifest, a key ends with a type byte and a sequence number of 7 bytes. */
export const TRAILER_BYTES = 8;
export const PUT = 1;
const MASK_DELTA = 0xa282ead8;

export const userKeyOf = (internalKey: Buffer): Buffer => internalKey.subarray(0, -TRAILER_BYTES);

/** Returns the checksum that LevelDB stores for these bytes. */
export function maskedCrc(bytes: Buffer, start: number, end: number): number {
  const crc = crc32c(bytes, start, end);
  return (((crc >>> 15) | (crc << 17)) + MASK_DELTA) >>> 0;
}

/** Returns the value if it has the checksum that lumesh appends to each record. */
export function checked(key: Buffer, value: Buffer): Buffer | 'unreadable' {
  if (value.length < CHECKSUM_BYTES) return 'unreadable';
  const checksum = crc32(value.subarray(0, -CHECKSUM_BYTES), crc32(key));
  return checksum === footprintOf(value).checksum ? value : 'unreadable';
}

/** Reads LevelDB's varints and strings. The bytes may be damaged, so a read beyond `end` only sets `hasFailed`. */
export class Cursor {
  hasFailed = false;

  constructor(
    private readonly bytes: Buffer,
    public at = 0,
    private readonly end = bytes.length,
  ) {}

  get hasMore(): boolean {
    return !this.hasFailed && this.at < this.end;
  }

  number(): number {
    let value = 0;
    for (let factor = 1; this.at < this.end && factor < 2 ** 64; factor *= 128) {
      const byte = this.bytes[this.at++];
      value += (byte & 127) * factor;
      if (byte < 128) return value;
    }
    this.hasFailed = true;
    return 0;
  }

  /** Reads `length` bytes, or a length and that many bytes. */
  take(length = this.number()): Buffer {
    this.hasFailed ||= this.at + length > this.end;
    const start = this.at;
    if (!this.hasFailed) this.at += length;
    return this.bytes.subarray(start, this.at);
  }
}
