/**
 * The JSON codecs of a reservation and its response. They produce the same bytes as `jsonCodec`, but do not allocate an
 * ArrayBuffer for each body, because a node sends one reservation for almost every publish with a key.
 */
import { type Codec, jsonCodec } from '../peers/request.js';
import type { ClaimResult } from './key-store.js';

/** A queued request keeps its whole block in memory, so the blocks are small. */
const BLOCK_BYTES = 2048;
/** The maximum size of one UTF-16 code unit in UTF-8. */
const MAX_UNIT_BYTES = 3;

const encoder = new TextEncoder();

/** Returns a JSON codec that writes consecutive short values into one block. A block is never overwritten. */
export function pooledJsonCodec<Value>(): Codec<Value> {
  let free = new Uint8Array();
  return {
    encode(value) {
      const text = JSON.stringify(value);
      const maxBytes = MAX_UNIT_BYTES * text.length;
      if (maxBytes > BLOCK_BYTES) return encoder.encode(text);
      if (maxBytes > free.length) free = new Uint8Array(BLOCK_BYTES);
      const bytes = free.subarray(0, encoder.encodeInto(text, free).written);
      free = free.subarray(bytes.length);
      return bytes;
    },
    decode: jsonCodec<Value>().decode,
  };
}

const ANY_RESULTS = jsonCodec<ClaimResult[]>();
/** The usual response, which is encoded only once. */
const ONE_GRANTED = ANY_RESULTS.encode(['granted']);

function isOneGranted(bytes: Uint8Array): boolean {
  if (bytes.length !== ONE_GRANTED.length) return false;
  for (let i = 0; i < bytes.length; i++) if (bytes[i] !== ONE_GRANTED[i]) return false;
  return true;
}

export const CLAIM_RESULTS: Codec<ClaimResult[]> = {
  encode: (results) => (results.length === 1 && results[0] === 'granted' ? ONE_GRANTED : ANY_RESULTS.encode(results)),
  decode: (bytes) => (isOneGranted(bytes) ? ['granted'] : ANY_RESULTS.decode(bytes)),
};
