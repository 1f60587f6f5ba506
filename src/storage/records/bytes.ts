/** Writes and reads the numbers and strings of which records consist. See docs/internals/storage-format.md "Encoding". */

const MAX_NUMBER_BYTES = 10;
/** Up to this length, a loop copies ASCII text faster than a native call does. */
export const SHORT_TEXT = 40;
/** A writer reuses its views of up to this length, because each record would otherwise create several. */
const MAX_REUSED_VIEW = 512;

/** A reusable buffer that grows as needed. */
export class ByteWriter {
  length = 0;
  private buffer = Buffer.allocUnsafeSlow(4096);
  /** The views of the start of `buffer`, by length. */
  private readonly views: (Buffer | undefined)[] = new Array(MAX_REUSED_VIEW + 1);

  reset(): this {
    this.length = 0;
    return this;
  }

  /** Returns the bytes written so far. They are valid until the next `reset`. */
  view(): Buffer {
    const { buffer, length, views } = this;
    if (length > MAX_REUSED_VIEW) return buffer.subarray(0, length);
    views[length] ??= buffer.subarray(0, length);
    return views[length];
  }

  /** Writes a varint. Any other number than a non-negative safe integer is written as 0x80 0x00 and a double. */
  number(value: number): this {
    this.reserve(MAX_NUMBER_BYTES);
    const { buffer } = this;
    let at = this.length;
    if (value >= 0 && Number.isSafeInteger(value)) {
      let rest = value;
      for (; rest > 0x7fffffff; rest = Math.floor(rest / 128)) buffer[at++] = (rest & 127) | 128;
      for (; rest > 127; rest >>>= 7) buffer[at++] = (rest & 127) | 128;
      buffer[at++] = rest;
    } else at = buffer.writeDoubleLE(value, buffer.writeUInt16LE(0x80, at));
    this.length = at;
    return this;
  }

  text(value: string): this {
    if (value.length <= SHORT_TEXT && this.ascii(value)) return this;
    const length = Buffer.byteLength(value);
    this.number(length).reserve(length);
    this.length += this.buffer.write(value, this.length);
    return this;
  }

  bytes(value: Uint8Array): this {
    this.number(value.length).reserve(value.length);
    this.buffer.set(value, this.length);
    this.length += value.length;
    return this;
  }

  uint32(value: number): this {
    this.reserve(4);
    this.length = this.buffer.writeUInt32LE(value, this.length);
    return this;
  }

  /** Writes short text, or returns false if it is not ASCII. */
  private ascii(value: string): boolean {
    this.reserve(value.length + 1);
    const { buffer } = this;
    let at = this.length;
    buffer[at++] = value.length;
    for (let i = 0; i < value.length; i++) {
      const code = value.charCodeAt(i);
      if (code > 127) return false;
      buffer[at++] = code;
    }
    this.length = at;
    return true;
  }

  private reserve(bytes: number): void {
    const needed = this.length + bytes;
    if (needed <= this.buffer.length) return;
    const larger = Buffer.allocUnsafeSlow(Math.max(needed, 2 * this.buffer.length));
    this.buffer.copy(larger, 0, 0, this.length);
    this.buffer = larger;
    this.views.fill(undefined);
  }
}

/** Reads bytes whose checksum has been verified, so it does not check lengths. */
export class ByteReader {
  private at = 0;

  constructor(private readonly buffer: Buffer) {}

  get isAtEnd(): boolean {
    return this.at >= this.buffer.length;
  }

  number(): number {
    const { buffer } = this;
    let byte = buffer[this.at++];
    if (byte < 128) return byte;
    if (byte === 128 && buffer[this.at] === 0) {
      this.at += 9;
      return buffer.readDoubleLE(this.at - 8);
    }
    let value = byte & 127;
    for (let factor = 128; byte > 127; factor *= 128) {
      byte = buffer[this.at++];
      value += (byte & 127) * factor;
    }
    return value;
  }

  text(): string {
    const length = this.number();
    this.at += length;
    return length === 0 ? '' : this.buffer.toString('utf8', this.at - length, this.at);
  }

  /** Returns a view, not a copy. */
  bytes(): Uint8Array {
    const length = this.number();
    this.at += length;
    return new Uint8Array(this.buffer.buffer, this.buffer.byteOffset + this.at - length, length);
  }

  skipBytes(): void {
    const length = this.number();
    this.at += length;
  }

  /** Reads a count and that many items. */
  list<T>(read: (reader: ByteReader) => T): T[] {
    const count = this.number();
    // Most lists have one item, and the first push to an empty array would allocate room for 17.
    const items = count === 0 ? [] : [read(this)];
    while (items.length < count) items.push(read(this));
    return items;
  }
}
