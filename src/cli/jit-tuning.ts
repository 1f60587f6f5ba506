/** Tunes V8's optimizing compiler for a node that receives its full load right after it starts. */
import { setV8Flag } from './v8-flags.js';

/**
 * Node.js 22 lacks V8's mid-tier compiler, so a function runs as slow baseline code until it has been called about 3,000
 * times. Most of the code of a request runs once per request, which makes the first seconds expensive. Call this after
 * startup, so that the code that only starts the node is not optimized.
 */
export function optimizeEarlier(): void {
  if (process.versions.node.startsWith('22.')) setV8Flag('--invocation-count-for-turbofan=500');
}
