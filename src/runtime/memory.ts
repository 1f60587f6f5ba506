/** Finds the memory that is available to this process, and a V8 heap limit that fits into it. */
import { totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';

const MIB = 1024 * 1024;
/** The share of a container's memory for the heap. V8 chooses the same share, but never less than 256 MiB. */
const HEAP_SHARE = 0.5;
/** V8's limit includes the young generation, so it may be somewhat above HEAP_SHARE. */
const MAX_HEAP_SHARE = 0.6;
/** A node needs about half of this to start. */
const MIN_HEAP_MIB = 64;

/** Returns one process's share of the container's memory, or of the machine's memory outside a container. */
export function memoryFor(processes: number): number {
  return Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY) / processes;
}

/**
 * Returns the heap limit in MiB for each of the processes in a container. Returns null if V8's limit fits already, if the
 * user has chosen the limit, or outside a container.
 */
export function reducedHeapMib(processes: number): number | null {
  const flags = [...process.execArgv, process.env.NODE_OPTIONS].join(' ');
  if (/--max[-_](old[-_]space|heap)[-_]size/.test(flags) || memoryFor(1) === totalmem()) return null;
  const memory = memoryFor(processes);
  if (getHeapStatistics().heap_size_limit <= memory * MAX_HEAP_SHARE) return null;
  return Math.max(MIN_HEAP_MIB, Math.floor((memory * HEAP_SHARE) / MIB));
}

/** Returns the size that the heap must stay below. It is less than V8's limit if that limit does not fit the container. */
export function heapLimit(): number {
  const reduced = reducedHeapMib(1);
  return reduced === null ? getHeapStatistics().heap_size_limit : reduced * MIB;
}

/** Returns the value of `--max-old-space-size` in bytes, or the limit of the whole heap without that option. */
export function oldGenerationLimit(): number {
  const flags = [process.env.NODE_OPTIONS, ...process.execArgv].join(' ');
  const mib = [...flags.matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1];
  return Number(mib) * MIB || heapLimit();
}

/** Returns the limit for a pool of buffers outside the heap: 64 MiB, or less in a small container. */
export const bufferPoolBytes = (): number => Math.min(64 * MIB, Math.floor(heapLimit() / 8));
