/** Encodes stream requests and results for the link between nodes: a length, that many bytes of JSON, and the data. */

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

/** Throws if the bytes are malformed. The chunks are views of `bytes`. */
export function unpack<Fields>(bytes: Uint8Array): readonly [Fields, Uint8Array[]] {
  let at = LENGTH_BYTES + new DataView(bytes.buffer, bytes.byteOffset, bytes.length).getUint32(0);
  const [fields, lengths]: [Fields, number[]] = JSON.parse(decoder.decode(bytes.subarray(LENGTH_BYTES, at)));
  const chunks = lengths.map((length) => {
    at += length;
    return bytes.subarray(at - length, at);
  });
  if (at !== bytes.length) throw new Error('the lengths do not match the data');
  return [fields, chunks];
}
