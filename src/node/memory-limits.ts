/** Bounds that follow from how much memory there is, where the configuration leaves them to the node. */
import { totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';
import type { Config } from '../config/schema.js';

const MOST_HISTORY_BYTES = 268_435_456;

export interface MemoryLimits {
  readonly historyBytes: number;
  readonly waitingBytes: number;
}

/** `memory`: what the process may use. A quarter each for what the mesh keeps and for what its clients do not take. */
export function memoryBounds(config: Config, memory: number): MemoryLimits {
  const quarter = Math.floor(memory / 4);
  return {
    historyBytes: config.historyBytes || Math.min(quarter, MOST_HISTORY_BYTES),
    waitingBytes: config.waitingBytes || quarter,
  };
}

/** For channels and subscriptions, which are in V8's memory: the process ends when that is full. */
export const subscriptionBytes = (): number => Math.floor(getHeapStatistics().heap_size_limit / 4);

/** Memory of the container, else of the machine, for each of so many processes that share it. */
export function memoryFor(processes: number): number {
  return Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY) / processes;
}
