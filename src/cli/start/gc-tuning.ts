/** Tunes V8's garbage collector for low latency and a small idle process. */
import { setV8Flag } from './v8-flags.js';

/**
 * When a busy process becomes idle, V8 runs up to two full collections to release memory, and each one pauses the
 * process. One collection releases nearly as much.
 */
export function limitIdleGc(): void {
  setV8Flag('--memory-reducer-gc-count=1');
}

/**
 * Most objects that a node creates while it starts are permanent, so V8 would grow its young generation to the maximum
 * size, which an idle node does not need. Call `allowYoungGenerationGrowth` before the node serves traffic.
 */
export function stopYoungGenerationGrowth(): void {
  setV8Flag('--semi-space-growth-factor=1');
}

/** Restores V8's default, so that the young generation grows with the load. */
export function allowYoungGenerationGrowth(): void {
  setV8Flag('--semi-space-growth-factor=2');
}

/**
 * On a machine with much memory, V8 lets the heap grow to four times its live size between full collections. A node with
 * a data directory fills the heap with channels that have left its cache, so it collects earlier.
 */
export function limitHeapGrowth(): void {
  setV8Flag('--heap-growing-percent=60');
}

/**
 * If most objects from one place in the code survive, V8 allocates that place's later objects in the old generation
 * ("pretenuring"). This happens to the publishes of a broadcast while they wait for another node, and to the metadata of
 * durable channels while their cache fills. Most of the later objects are short-lived, but only full collections could free them.
 */
export function disablePretenuring(): void {
  setV8Flag('--no-allocation-site-pretenuring');
}
