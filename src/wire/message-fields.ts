/** Fields of messages → bytes, for the frames that are written by hand (fast-codec.ts, fast-codec-history.ts). Numbers are those of proto/peer.proto. */
import { utf8Length } from '../core/channel-name.js';
import { varintLength, writeText, writeVarint } from './protobuf.js';

/** Tags of fields: number * 8 + wire type. */
export const VARINT_1 = 0x08;
export const VARINT_2 = 0x10;
export const VARINT_3 = 0x18;
export const VARINT_4 = 0x20;
export const VARINT_5 = 0x28;
export const VARINT_6 = 0x30;
export const VARINT_7 = 0x38;
export const VARINT_8 = 0x40;
export const VARINT_9 = 0x48;
export const VARINT_10 = 0x50;
export const VARINT_11 = 0x58;
export const BYTES_1 = 0x0a;
export const BYTES_2 = 0x12;
export const BYTES_3 = 0x1a;
export const BYTES_4 = 0x22;
export const BYTES_5 = 0x2a;
export const BYTES_7 = 0x3a;
export const BYTES_10 = 0x52;

// A field of its default value is left out, as protobuf does.
export const numberSize = (value: number) => (value === 0 ? 0 : 1 + varintLength(value));
export const flagSize = (value: boolean) => (value ? 2 : 0);
export const bytesSize = (length: number) => (length === 0 ? 0 : elementSize(length));
export const textSize = (text: string) => bytesSize(utf8Length(text));
/** One of a list is written also when it is empty. */
export const elementSize = (length: number) => 1 + varintLength(length) + length;

export function putNumber(bytes: Buffer, at: number, tag: number, value: number): number {
  if (value === 0) return at;
  bytes[at] = tag;
  return writeVarint(bytes, at + 1, value);
}

export function putFlag(bytes: Buffer, at: number, tag: number, value: boolean): number {
  if (!value) return at;
  bytes[at] = tag;
  bytes[at + 1] = 1;
  return at + 2;
}

export function putBytes(bytes: Buffer, at: number, tag: number, value: Uint8Array): number {
  const length = value.length;
  if (length === 0) return at;
  bytes[at] = tag;
  const start = writeVarint(bytes, at + 1, length);
  bytes.set(value, start);
  return start + length;
}

export function putText(bytes: Buffer, at: number, tag: number, text: string): number {
  return text === '' ? at : putElement(bytes, at, tag, text);
}

export function packedLength(values: readonly number[]): number {
  let length = 0;
  for (let i = 0; i < values.length; i++) length += varintLength(values[i]);
  return length;
}

export function putPacked(bytes: Buffer, at: number, tag: number, values: readonly number[]): number {
  if (values.length === 0) return at;
  bytes[at] = tag;
  let to = writeVarint(bytes, at + 1, packedLength(values));
  for (let i = 0; i < values.length; i++) to = writeVarint(bytes, to, values[i]);
  return to;
}

/** One of a list. */
export function putElement(bytes: Buffer, at: number, tag: number, text: string): number {
  const length = utf8Length(text);
  bytes[at] = tag;
  return writeText(bytes, writeVarint(bytes, at + 1, length), text, length);
}
