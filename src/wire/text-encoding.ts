/** Texts as the bytes that they are on a wire, where something may be lost on the way. */
import { isUtf8 } from 'node:buffer';
import protobuf from 'protobufjs/minimal.js';
import { MalformedBatch } from './protobuf.js';

/**
 * For protobuf's library in the place of a message's bytes. Texts are UTF-8, and the library reads other bytes as U+FFFD and says
 * nothing, so that two channels, keys or users would become one. This throws MalformedBatch instead.
 */
class StrictReader extends protobuf.BufferReader {
  override string(): string {
    const begin = this.pos;
    const text = super.string();
    if (text.includes('\ufffd')) {
      this.pos = begin;
      if (!isUtf8(this.bytes())) throw new MalformedBatch('a text is not UTF-8');
    }
    return text;
  }
}

/** What a codec of the library reads; it takes a reader as well, which its types leave out. */
export function readStrictly<T>(read: (bytes: Buffer) => T, bytes: Buffer): T {
  return read(new StrictReader(bytes) as unknown as Buffer);
}

/** Of the reason in a WebSocket's close frame, which has 125 bytes with the code (RFC 6455, 5.5). */
const MAX_REASON_BYTES = 123;

/** As much of a close frame's reason as fits, without cutting a character in two. Half of a surrogate pair is U+FFFD. */
export function closeReason(text: string): Buffer {
  const bytes = Buffer.from(text);
  let end = Math.min(bytes.length, MAX_REASON_BYTES);
  while ((bytes[end] & 0xc0) === 0x80) end--;
  return bytes.subarray(0, end);
}

const BASE64 = /^[A-Za-z0-9+/]*={0,2}$/;

/** A single character behind whole groups of four encodes no byte. */
export const isBase64 = (text: string): boolean => BASE64.test(text) && text.replace(/=+$/, '').length % 4 !== 1;

/** What an HTTP parser gives with a character for each byte: people write UTF-8 there. Other bytes stay as they are. */
export function textOfHead(head: string): string {
  if (!/[\x80-\xff]/.test(head)) return head;
  const bytes = Buffer.from(head, 'latin1');
  return isUtf8(bytes) ? bytes.toString() : head;
}
