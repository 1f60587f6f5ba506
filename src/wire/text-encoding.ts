/** Text conversions at protocol boundaries, where a plain conversion could lose or corrupt data. */
import { isUtf8 } from 'node:buffer';
import protobuf from 'protobufjs/minimal.js';
import { MalformedBatch } from './protobuf.js';

/**
 * A protobuf reader that throws MalformedBatch for invalid UTF-8. The default reader silently substitutes U+FFFD, which
 * could make two different channels, keys or users equal.
 */
class StrictReader extends protobuf.BufferReader {
  override string(): string {
    const begin = this.pos;
    const text = super.string();
    if (text.includes('\ufffd')) {
      this.pos = begin;
      if (!isUtf8(this.bytes())) throw new MalformedBatch('a string field contains invalid UTF-8');
    }
    return text;
  }
}

/**
 * Runs a protobuf decoder with UTF-8 validation. The library accepts a reader in place of a buffer, although its types
 * do not say so.
 */
export function readStrictly<T>(read: (bytes: Buffer) => T, bytes: Buffer): T {
  return read(new StrictReader(bytes) as unknown as Buffer);
}

/** A WebSocket close frame has at most 125 bytes, including the two-byte code (RFC 6455, section 5.5). */
const MAX_REASON_BYTES = 123;

/** Truncates a close reason to the limit at a character boundary. An unpaired surrogate becomes U+FFFD. */
export function closeReason(text: string): Buffer {
  const bytes = Buffer.from(text);
  let end = Math.min(bytes.length, MAX_REASON_BYTES);
  while ((bytes[end] & 0xc0) === 0x80) end--;
  return bytes.subarray(0, end);
}

const BASE64 = /^[A-Za-z0-9+/]*={0,2}$/;

/** Returns true for valid base64. A single character after the last group of four encodes no byte and is invalid. */
export const isBase64 = (text: string): boolean => BASE64.test(text) && text.replace(/=+$/, '').length % 4 !== 1;

/** Decodes a Latin-1 string from the HTTP parser as UTF-8. Returns it unchanged if its bytes are not valid UTF-8. */
export function textOfHead(head: string): string {
  if (!/[\x80-\xff]/.test(head)) return head;
  const bytes = Buffer.from(head, 'latin1');
  return isUtf8(bytes) ? bytes.toString() : head;
}

/** Returns null if the text is not valid percent-encoded UTF-8. */
export function percentDecoded(text: string): string | null {
  try {
    return decodeURIComponent(text);
  } catch (error) {
    if (!(error instanceof URIError)) throw error;
    return null;
  }
}
