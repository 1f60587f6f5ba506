/** Reads and writes at an address in a chain of blocks (block-allocator.ts). */
import { BLOCK_BYTES, type BlockAllocator } from './block-allocator.js';

/** An address encodes a block and an index in it as one number. The index just past the last byte is also valid. */
const ADDRESSES_PER_BLOCK = 2 * BLOCK_BYTES;

export const blockAt = (address: number): number => Math.floor(address / ADDRESSES_PER_BLOCK);
/** Returns the address with the same index in another block. */
export const movedTo = (address: number, block: number): number =>
  block * ADDRESSES_PER_BLOCK + (address % ADDRESSES_PER_BLOCK);

export class BlockCursor {
  private block = 0;
  private at = 0;
  private bytes: Uint8Array = new Uint8Array(0);
  private start = 0;

  constructor(readonly blocks: BlockAllocator) {}

  get address(): number {
    return this.block * ADDRESSES_PER_BLOCK + this.at;
  }
  to(address: number): this {
    this.moveToBlock(blockAt(address));
    this.at = address % ADDRESSES_PER_BLOCK;
    return this;
  }
  private moveToBlock(block: number): void {
    this.block = block;
    this.at = 0;
    this.bytes = this.blocks.bytesOf(block);
    this.start = this.blocks.startOf(block);
  }
  /** Allocates a new chain and moves to its start. */
  begin(): this {
    this.moveToBlock(this.blocks.allocate());
    return this;
  }

  // ── reading ──

  /** Moves to the next block if the cursor is at the end of one. */
  settle(): this {
    if (this.at === BLOCK_BYTES) this.moveToBlock(this.blocks.after(this.block));
    return this;
  }

  skip(length: number): void {
    let at = this.at + length;
    for (; at > BLOCK_BYTES; at -= BLOCK_BYTES) this.moveToBlock(this.blocks.after(this.block));
    this.at = at;
  }

  /** Reads an unsigned varint: seven bits per byte, least significant first. */
  readNumber(): number {
    let value = 0;
    for (let unit = 1; ; unit *= 128) {
      this.settle();
      const byte = this.bytes[this.start + this.at++];
      if (byte < 128) return value + byte * unit;
      value += (byte - 128) * unit;
    }
  }

  readSigned(): number {
    const value = this.readNumber();
    return value % 2 === 0 ? value / 2 : -(value + 1) / 2;
  }

  readBytes(length: number): Uint8Array {
    const data = new Uint8Array(length);
    for (let done = 0; done < length;) {
      this.settle();
      const { bytes } = this;
      const from = this.start + this.at;
      const count = Math.min(length - done, BLOCK_BYTES - this.at);
      for (let i = 0; i < count; i++) data[done + i] = bytes[from + i];
      done += count;
      this.at += count;
    }
    return data;
  }

  /** Reads the bytes from the cursor up to the given address. */
  readTo(address: number): Uint8Array {
    const blocks = this.blocks.count(this.block, blockAt(address)) - 1;
    return this.readBytes(blocks * BLOCK_BYTES + (address % ADDRESSES_PER_BLOCK) - this.at);
  }

  readText(): string {
    const length = this.readNumber();
    this.settle();
    const { bytes, start, at } = this;
    // Fast path for short ASCII strings, for which TextDecoder is slow.
    let text = '';
    for (let i = 0; i < length && at + length <= BLOCK_BYTES && bytes[start + at + i] < 128; i++)
      text += String.fromCharCode(bytes[start + at + i]);
    if (text.length < length) return decoder.decode(this.readBytes(length));
    this.at += length;
    return text;
  }

  // ── writing, at the end of the chain ──

  /** Extends the chain if the cursor is at the end of a block, so that its address is that of the next byte written. */
  makeRoom(): this {
    if (this.at === BLOCK_BYTES) this.moveToBlock(this.blocks.extend(this.block));
    return this;
  }

  writeNumber(value: number): void {
    let rest = value;
    for (; rest >= 128; rest = Math.floor(rest / 128)) {
      this.makeRoom();
      this.bytes[this.start + this.at++] = 128 + (rest % 128);
    }
    this.makeRoom();
    this.bytes[this.start + this.at++] = rest;
  }

  writeSigned(value: number): void {
    this.writeNumber(value < 0 ? -2 * value - 1 : 2 * value);
  }

  writeBytes(data: Uint8Array): void {
    for (let done = 0; done < data.length;) {
      this.makeRoom();
      const { bytes } = this;
      const to = this.start + this.at;
      const count = Math.min(data.length - done, BLOCK_BYTES - this.at);
      for (let i = 0; i < count; i++) bytes[to + i] = data[done + i];
      done += count;
      this.at += count;
    }
  }

  writeText(text: string): void {
    const bytes = bytesOf(text);
    this.writeNumber(bytes.length);
    this.writeBytes(bytes);
  }
}

/** Encodes text as UTF-8, with a fast path for short ASCII strings, for which TextEncoder is slow. */
function bytesOf(text: string): Uint8Array {
  const bytes = new Uint8Array(text.length);
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    if (unit > 127) return encoder.encode(text);
    bytes[i] = unit;
  }
  return bytes;
}

const encoder = new TextEncoder();
/** `ignoreBOM` preserves a leading byte order mark as part of the text. */
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
