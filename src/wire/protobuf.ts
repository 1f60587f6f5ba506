/**
 * Protobuf primitives (varints, lengths and strings) for fast-codec.ts and the other codecs that do not use the protobuf
 * library. They avoid intermediate allocations.
 */
import { utf8Length } from '../core/channels/channel-name.js';

/** Thrown for bytes that do not conform to peer.proto. The link that received them is closed. */
export class MalformedBatch extends Error {
  constructor(message: string) {
    super(message);
    this.name = 'MalformedBatch';
  }
}

/** Protobuf wire types, which are the low three bits of a tag. */
const VARINT = 0;
const BYTES = 2;

/** Returns the size of `value` (0 to 2^53-1) as a varint. */
export function varintLength(value: number): number {
  if (value < 0x80) return 1;
  if (value < 0x4000) return 2;
  if (value < 0x200000) return 3;
  if (value < 0x10000000) return 4;
  let length = 4;
  for (let rest = Math.floor(value / 0x10000000); rest > 0; rest = Math.floor(rest / 0x80)) length++;
  return length;
}

/** Writes `value` (0 to 2^53-1) at `at` and returns the end offset. */
export function writeVarint(bytes: Uint8Array, at: number, value: number): number {
  let rest = value;
  let to = at;
  while (rest >= 0x80000000) {
    bytes[to++] = (rest % 0x80) | 0x80;
    rest = Math.floor(rest / 0x80);
  }
  while (rest >= 0x80) {
    bytes[to++] = (rest & 0x7f) | 0x80;
    rest >>>= 7;
  }
  bytes[to++] = rest;
  return to;
}

/** Writes `text`, whose UTF-8 size is `length`, and returns the end offset. */
export function writeText(bytes: Buffer, at: number, text: string, length: number): number {
  // For short ASCII strings, such as most channel names, a loop is faster than a native call.
  if (length === text.length && length < 48) {
    for (let i = 0; i < length; i++) bytes[at + i] = text.charCodeAt(i);
    return at + length;
  }
  return at + bytes.write(text, at, length, 'utf8');
}

/** Reads a batch, or one message in it, sequentially. Every read is bounds-checked. */
export class ByteReader {
  at: number;
  /** The ArrayBuffer behind `bytes`. It is cached because reading `bytes.buffer` is a native call. */
  private readonly memory: ArrayBufferLike;

  constructor(
    readonly bytes: Buffer,
    at = 0,
    public end: number = bytes.length,
  ) {
    this.at = at;
    this.memory = bytes.buffer;
  }

  /** Reads an unsigned integer up to 2^53-1. Nodes never send larger values. */
  varint(): number {
    const { bytes, end } = this;
    // Tags and most lengths fit in one byte.
    if (this.at < end && bytes[this.at] < 0x80) return bytes[this.at++];
    let value = 0;
    let scale = 1;
    for (let i = 0; i < 10; i++) {
      if (this.at >= end) throw new MalformedBatch('varint is truncated');
      const byte = bytes[this.at++];
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) {
        if (value > Number.MAX_SAFE_INTEGER) throw new MalformedBatch('varint exceeds 2^53-1');
        return value;
      }
      scale *= 0x80;
    }
    throw new MalformedBatch('varint is longer than 10 bytes');
  }

  /** Reads a length prefix and returns the end offset of the field. The field starts at `at`. */
  span(): number {
    const length = this.varint();
    const stop = this.at + length;
    if (stop > this.end)
      throw new MalformedBatch(`field declares ${length} bytes, but only ${this.end - this.at} remain`);
    return stop;
  }

  /**
   * Reads a length-prefixed field without copying it. The result is a plain Uint8Array, which is cheaper to create than
   * a Buffer.
   */
  view(): Uint8Array {
    const stop = this.span();
    const view = new Uint8Array(this.memory, this.bytes.byteOffset + this.at, stop - this.at);
    this.at = stop;
    return view;
  }

  text(): string {
    const stop = this.span();
    const text = this.bytes.toString('utf8', this.at, stop);
    this.at = stop;
    return text;
  }

  /** Appends the numbers of a packed field to `into`. */
  packed(into: number[]): void {
    const stop = this.span();
    while (this.at < stop) into.push(this.varint());
    if (this.at > stop) throw new MalformedBatch('packed field is truncated');
  }

  /** Skips an unknown field. */
  skip(tag: number): void {
    const type = tag & 7;
    if (type === VARINT) this.varint();
    else if (type === BYTES) this.at = this.span();
    else if (type === 5) this.at += 4;
    else if (type === 1) this.at += 8;
    else throw new MalformedBatch(`unsupported wire type ${type}`);
    if (this.at > this.end) throw new MalformedBatch('field is truncated');
  }
}

/** A well-formed frame has an enum value that this version does not define, so it probably comes from a newer node. */
export class UnknownEnumValue extends MalformedBatch {
  constructor(field: string, value: unknown) {
    super(`${field} has the unknown value ${value}`);
  }
}

/** Returns the name of an enum's value. `field` identifies the field if the number is unknown. */
export function enumValue<T>(values: readonly T[], number: number, field: string): T {
  if (number >= values.length) throw new UnknownEnumValue(field, number);
  return values[number];
}

/** The values of absent fields. Most lists are empty, so they share one array. */
export const NO_BYTES: Uint8Array = new Uint8Array(0);
export const NO_ELEMENTS: readonly never[] = [];

/** Appends to a list that is being decoded. A first push to an empty array would allocate room for 17 elements. */
export function added<T>(list: readonly T[], element: T): readonly T[] {
  if (list === NO_ELEMENTS) return [element];
  (list as T[]).push(element);
  return list;
}

// The following functions handle a value with its length prefix, but without its tag.
export const prefixedSize = (length: number): number => varintLength(length) + length;
export const stringSize = (text: string): number => prefixedSize(utf8Length(text));

export function writeString(bytes: Buffer, at: number, text: string): number {
  const length = utf8Length(text);
  return writeText(bytes, writeVarint(bytes, at, length), text, length);
}

export function writeBytes(bytes: Buffer, at: number, value: Uint8Array): number {
  const start = writeVarint(bytes, at, value.length);
  bytes.set(value, start);
  return start + value.length;
}

export function packedLength(values: readonly number[]): number {
  let length = 0;
  for (let i = 0; i < values.length; i++) length += varintLength(values[i]);
  return length;
}

export function writePacked(bytes: Buffer, at: number, values: readonly number[]): number {
  let to = writeVarint(bytes, at, packedLength(values));
  for (let i = 0; i < values.length; i++) to = writeVarint(bytes, to, values[i]);
  return to;
}

// The following functions handle a field with a tag of one byte. They omit a default value, as proto3 does.
export const numberSize = (value: number): number => (value === 0 ? 0 : 1 + varintLength(value));
export const bytesSize = (length: number): number => (length === 0 ? 0 : 1 + prefixedSize(length));

export function putNumber(bytes: Buffer, at: number, tag: number, value: number): number {
  if (value === 0) return at;
  bytes[at] = tag;
  return writeVarint(bytes, at + 1, value);
}
