/** Encodes a JSON value together with binary chunks: a length, that many bytes of JSON, and the chunks. */

import { parseJsonOrNull } from './json.js';

const encoder = new TextEncoder();
const decoder = new TextDecoder();
const LENGTH_BYTES = 4;

export function pack(fields: unknown, chunks: readonly Uint8Array[]): Uint8Array {
  const json = encoder.encode(JSON.stringify([fields, chunks.map(({ length }) => length)]));
  let at = LENGTH_BYTES + json.length;
  const bytes = new Uint8Array(chunks.reduce((sum, { length }) => sum + length, at));
  new DataView(bytes.buffer).setUint32(0, json.length);
  bytes.set(json, LENGTH_BYTES);
  for (const chunk of chunks) {
    bytes.set(chunk, at);
    at += chunk.length;
  }
  return bytes;
}

/** Returns undefined if the bytes are malformed. The chunks are views of `bytes`. */
export function unpack<Fields>(bytes: Uint8Array): readonly [Fields, Uint8Array[]] | undefined {
  if (bytes.length < LENGTH_BYTES) return undefined;
  let at = LENGTH_BYTES + new DataView(bytes.buffer, bytes.byteOffset, bytes.length).getUint32(0);
  const header = parseJsonOrNull(decoder.decode(bytes.subarray(LENGTH_BYTES, at)));
  if (!Array.isArray(header) || !Array.isArray(header[1])) return undefined;
  const [fields, lengths] = header as [Fields, number[]];
  const chunks = lengths.map((length) => {
    at += length;
    return bytes.subarray(at - length, at);
  });
  return at === bytes.length ? [fields, chunks] : undefined;
}
