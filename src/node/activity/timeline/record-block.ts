/** Reads and writes the fields of fixed-size records in a buffer outside the V8 heap. */
import { invariant } from '../../../errors.js';
import { ELLIPSIS, withoutTokens } from '../client-text.js';

const ELLIPSIS_BYTES = Buffer.byteLength(ELLIPSIS);
const MAX_TEXT_BYTES = 255;

/** A block of slots, with a position at which it reads or writes the next field. */
export class RecordBlock {
  private readonly bytes: Buffer;
  private readonly view: DataView;
  private offset = 0;
  private end = 0;

  constructor(
    slots: number,
    private readonly slotBytes: number,
  ) {
    invariant(slotBytes % 8 === 0, 'the size of a slot is a multiple of 8');
    this.bytes = Buffer.alloc(slots * slotBytes);
    this.view = new DataView(this.bytes.buffer);
  }

  get byteLength(): number {
    return this.bytes.length;
  }

  seek(slot: number): this {
    this.offset = slot * this.slotBytes;
    this.end = this.offset + this.slotBytes;
    return this;
  }

  /** Clears the rest of the slot, which may hold a part of an older record. */
  clearRest(): void {
    const { bytes, view, end } = this;
    let at = this.offset;
    // Buffer.fill costs more than these loops for so few bytes.
    for (; at & 7; at++) bytes[at] = 0;
    for (; at < end; at += 8) view.setFloat64(at, 0, true);
  }

  /** Copies consecutive slots to another position, and clears the originals. */
  move(from: number, slots: number, target: RecordBlock, to: number): void {
    const source = this.bytes.subarray(from * this.slotBytes, (from + slots) * this.slotBytes);
    target.bytes.set(source, to * this.slotBytes);
    source.fill(0);
  }

  writeNumber(value: number): this {
    this.view.setFloat64(this.offset, value, true);
    this.offset += 8;
    return this;
  }

  readNumber(): number {
    this.offset += 8;
    return this.view.getFloat64(this.offset - 8, true);
  }

  writeCount(value: number): this {
    this.view.setUint32(this.offset, value, true);
    this.offset += 4;
    return this;
  }

  readCount(): number {
    this.offset += 4;
    return this.view.getUint32(this.offset - 4, true);
  }

  /** Removes tokens. Text that exceeds `maxBytes` or the slot is shortened, and then ends with an ellipsis. */
  writeText(original: string, maxBytes = MAX_TEXT_BYTES): this {
    const { bytes } = this;
    const text = withoutTokens(original);
    const start = this.offset + 1;
    const room = Math.min(maxBytes, this.end - start);
    let length = 0;
    // Most text is short and ASCII, for which this loop is faster than a native call.
    if (text.length <= room)
      for (; length < text.length && text.charCodeAt(length) < 0x80; length++)
        bytes[start + length] = text.charCodeAt(length);
    if (length < text.length) {
      const fits = text.length <= room && Buffer.byteLength(text) <= room;
      length = bytes.write(text, start, fits ? room : room - ELLIPSIS_BYTES);
      if (!fits) length += bytes.write(ELLIPSIS, start + length);
    }
    bytes[this.offset] = length;
    this.offset = start + length;
    return this;
  }

  readText(): string {
    const start = this.offset + 1;
    this.offset = start + this.bytes[this.offset];
    return this.bytes.toString('utf8', start, this.offset);
  }
}
