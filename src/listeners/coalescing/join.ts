/** Concatenates the frames of one write. Consecutive clients of a pass usually have the same frames, and share the result. */
import type { Frame } from './queue.js';

export const NO_SEPARATOR = new Uint8Array(0);
/** Some WebSocket libraries, such as SwiftNIO, refuse larger frames by default. */
const MAX_FRAME_BYTES = 16_384;

let last: { readonly frames: readonly Frame[]; readonly separator: Uint8Array; readonly joined: Buffer } | null = null;

export function joinFrames(frames: readonly Frame[], separator: Uint8Array): Buffer {
  if (last?.separator === separator && haveSameData(last.frames, frames)) return last.joined;
  const parts: Uint8Array[] = [];
  for (const { data } of frames) {
    if (parts.length > 0 && separator.length > 0) parts.push(separator);
    parts.push(data);
  }
  last = { frames, separator, joined: Buffer.concat(parts) };
  return last.joined;
}

/** Joins messages into WebSocket frames. Only a frame with a single message can exceed MAX_FRAME_BYTES. */
export function packFrames(frames: readonly Frame[], separator: Uint8Array): Frame[] {
  const joined = joinFrames(frames, separator);
  const { binary } = frames[0];
  if (joined.length <= MAX_FRAME_BYTES) return [{ data: joined, binary }];
  const packed: Frame[] = [];
  let start = 0;
  let offset = 0;
  for (const { data } of frames) {
    if (offset > start && offset + data.length - start > MAX_FRAME_BYTES) {
      packed.push({ data: joined.subarray(start, offset - separator.length), binary });
      start = offset;
    }
    offset += data.length + separator.length;
  }
  packed.push({ data: joined.subarray(start), binary });
  return packed;
}

function haveSameData(a: readonly Frame[], b: readonly Frame[]): boolean {
  return a.length === b.length && a.every(({ data }, i) => data === b[i].data);
}
