/** Tunes V8's optimizing compiler for a node that receives its full load after another node fails. */
import { setV8Flag } from './v8-flags.js';

/**
 * A failover runs many branches for the first time. V8 then recompiles every function into which they were inlined, which
 * takes the CPU time that the returning clients need. This limits inlining to small functions.
 * It makes the publishes to a few busy channels more expensive, so call it only in a cluster with many clients.
 */
export function limitRecompilation(): void {
  setV8Flag('--max-inlined-bytecode-size-cumulative=0');
}
