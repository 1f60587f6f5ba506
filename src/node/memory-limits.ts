/** Derives memory limits from the available memory when the configuration does not set them. */
import { totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';
import type { Config } from '../config/schema.js';

const MOST_HISTORY_BYTES = 268_435_456;

export interface MemoryLimits {
  readonly historyBytes: number;
  readonly waitingBytes: number;
}

/** Defaults the history and send buffer limits to a quarter each of `memory`, the bytes available to the process. */
export function memoryBounds(config: Config, memory: number): MemoryLimits {
  const quarter = Math.floor(memory / 4);
  return {
    historyBytes: config.historyBytes || Math.min(quarter, MOST_HISTORY_BYTES),
    waitingBytes: config.waitingBytes || quarter,
  };
}

/**
 * Returns the memory limit for channels and subscriptions. They live in the V8 heap, and the process crashes if that is
 * full.
 */
export const subscriptionBytes = (): number => Math.floor(getHeapStatistics().heap_size_limit / 4);

/** Returns one process's share of the container's memory, or of the machine's memory outside a container. */
export function memoryFor(processes: number): number {
  return Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY) / processes;
}
