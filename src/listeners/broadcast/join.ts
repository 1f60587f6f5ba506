/** Concatenates the frames of one write. Consecutive clients of a pass usually have the same frames, and share the result. */
import type { Frame } from './queue.js';

export const NO_SEPARATOR = new Uint8Array(0);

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

function haveSameData(a: readonly Frame[], b: readonly Frame[]): boolean {
  return a.length === b.length && a.every(({ data }, i) => data === b[i].data);
}
