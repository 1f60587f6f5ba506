/** WebSocket frames that a server sends (RFC 6455, 5.2): whole messages, unmasked, put together before they are written. */
import { closeReason } from '../../wire/text-encoding.js';

const FIN = 0x80;
export const TEXT = 1;
export const BINARY = 2;
export const CLOSE = 8;
export const PING = 9;
export const PONG = 10;

/** Up to this size a message is copied beside the others; a larger one is written by itself. */
export const MAX_COPIED_BYTES = 32_768;
const SCRATCH_BYTES = 4 * MAX_COPIED_BYTES;
const LONGEST_HEADER = 10;

/** Frames of one connection at a time: whoever begins has to take them within the same piece of work. */
const scratch = Buffer.allocUnsafeSlow(SCRATCH_BYTES);
let end = 0;

/** Whether a message of so many bytes (or characters of text, which take up to three each) fits, too. */
export function hasRoom(size: number): boolean {
  return end + LONGEST_HEADER + size <= SCRATCH_BYTES;
}

export function addText(text: string): void {
  // What is short has a header of two bytes however many bytes its characters take.
  if (text.length <= 41) {
    const size = scratch.write(text, end + 2);
    scratch[end] = FIN | TEXT;
    scratch[end + 1] = size;
    end += 2 + size;
  } else {
    end += writeHeader(scratch, end, TEXT, Buffer.byteLength(text));
    end += scratch.write(text, end);
  }
}

export function addBytes(opcode: number, bytes: Uint8Array): void {
  end += writeHeader(scratch, end, opcode, bytes.length);
  scratch.set(bytes, end);
  end += bytes.length;
}

/** The frames since the last call. */
export function takeFrames(): Buffer {
  const frames = Buffer.allocUnsafe(end);
  scratch.copy(frames, 0, 0, end);
  end = 0;
  return frames;
}

/** The header of a frame that is written by itself. */
export function frameHeader(opcode: number, size: number): Buffer {
  const header = Buffer.allocUnsafe(LONGEST_HEADER);
  return header.subarray(0, writeHeader(header, 0, opcode, size));
}

function writeHeader(into: Buffer, at: number, opcode: number, size: number): number {
  into[at] = FIN | opcode;
  if (size < 126) {
    into[at + 1] = size;
    return 2;
  }
  if (size < 65_536) {
    into[at + 1] = 126;
    into.writeUInt16BE(size, at + 2);
    return 4;
  }
  into[at + 1] = 127;
  into.writeUInt32BE(Math.floor(size / 2 ** 32), at + 2);
  into.writeUInt32BE(size % 2 ** 32, at + 6);
  return 10;
}

/** The payload of a close frame. */
export function closePayload(code: number, reason: string): Buffer {
  const text = closeReason(reason);
  const payload = Buffer.allocUnsafe(2 + text.length);
  payload.writeUInt16BE(code);
  payload.set(text, 2);
  return payload;
}
