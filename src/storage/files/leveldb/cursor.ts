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
