/** Tunes V8's garbage collector for low latency. */
import { setFlagsFromString } from 'node:v8';

/**
 * When a busy process becomes idle, V8 runs up to three full collections to release memory, and each one pauses the
 * process. One collection releases nearly as much.
 */
export function limitIdleGc(): void {
  // The flag was renamed in V8 12 (Node.js 22).
  const old = Number.parseInt(process.versions.v8, 10) < 12;
  setFlagsFromString(old ? '--memory-reducer-single-gc' : '--memory-reducer-gc-count=1');
}
