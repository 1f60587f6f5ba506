/** Finds the memory that is available to this process, and a V8 heap limit that fits into it. */
import { totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';
import { findCgroups, limitOf, readLimit } from './cgroups.js';
import { lazy } from './lazy.js';

const MIB = 1024 * 1024;
/** The share of a container's memory for the heap. V8 chooses the same share, but never less than 256 MiB. */
const HEAP_SHARE = 0.5;
/** V8's limit includes the young generation, so it may be somewhat above HEAP_SHARE. */
const MAX_HEAP_SHARE = 0.6;
/** A node needs about half of this to start. */
const MIN_HEAP_MIB = 64;
/** V8's default for the old generation on a machine with 4 to 15 GB. */
const MAX_RAISED_HEAP_MIB = 2048;
/** The young generation takes the space of three semi-spaces. A semi-space of this size or larger can overflow a small heap. */
const LARGE_SEMI_SPACE_MIB = 32;
/** An old generation of this size has room for the contents of V8's largest semi-space. */
const LARGE_HEAP_MIB = 512;

/** Returns the options of Node.js. If one is repeated, the last value applies. */
const nodeFlags = (): string => [process.env.NODE_OPTIONS, ...process.execArgv].join(' ');

/** Returns the size that an option gives the old generation. Node.js prefers the percentage. */
function maxOldSpaceMib(): number | null {
  const lastValue = (option: RegExp): number => Number([...nodeFlags().matchAll(option)].at(-1)?.[1]);
  const percent = lastValue(/--max[-_]old[-_]space[-_]size[-_]percentage[= ]([\d.]+)/g);
  return (
    Math.floor((memoryKnownToV8() * percent) / 100 / MIB) || lastValue(/--max[-_]old[-_]space[-_]size=(\d+)/g) || null
  );
}

/**
 * Returns the memory from which Node.js derives the heap limit. Node.js overlooks the limits of ancestor cgroups, and treats
 * the reservation of cgroup v1 (`docker run --memory-reservation`) as a limit, although a process may exceed it.
 */
const memoryKnownToV8 = (): number => Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);

const cgroups = lazy(findCgroups);

function isV8SizedForReservation(): boolean {
  const own = cgroups().at(0);
  return own?.version === 1 && readLimit(own, 'memory.soft_limit_in_bytes') === memoryKnownToV8();
}

const isHeapChosenByUser = (): boolean => /--max[-_](old[-_]space|heap)[-_]size/.test(nodeFlags());

/** Returns one process's share of the container's memory, or of the machine's memory outside a container. */
export function memoryFor(processes: number): number {
  // Node.js also knows limits other than those of cgroups, such as `ulimit -d`.
  const otherLimit = isV8SizedForReservation() ? totalmem() : memoryKnownToV8();
  return Math.min(otherLimit, ...cgroups().map(limitOf)) / processes;
}

/**
 * Returns the heap limit in MiB for each of the processes in a container. Returns null if V8's limit fits already, if the
 * user has chosen the limit, or outside a container.
 */
export function reducedHeapMib(processes: number): number | null {
  if (isHeapChosenByUser() || memoryFor(1) === totalmem()) return null;
  const memory = memoryFor(processes);
  if (getHeapStatistics().heap_size_limit <= memory * MAX_HEAP_SHARE) return null;
  return Math.max(MIN_HEAP_MIB, Math.floor((memory * HEAP_SHARE) / MIB));
}

/** Returns a higher heap limit in MiB for each of the processes if a reservation has lowered V8's limit, and otherwise null. */
export function raisedHeapMib(processes: number): number | null {
  if (isHeapChosenByUser() || !isV8SizedForReservation()) return null;
  const mib = Math.min(MAX_RAISED_HEAP_MIB, Math.floor((memoryFor(processes) * HEAP_SHARE) / MIB));
  return mib * MIB > getHeapStatistics().heap_size_limit ? mib : null;
}

/** Returns the size that the heap must stay below. It is less than V8's limit if that limit does not fit the container. */
export function heapLimit(): number {
  const reduced = reducedHeapMib(1);
  return reduced === null ? getHeapStatistics().heap_size_limit : reduced * MIB;
}

/** Returns the value of `--max-old-space-size` in bytes, or the limit of the whole heap without that option. */
export function oldGenerationLimit(): number {
  return (maxOldSpaceMib() ?? 0) * MIB || heapLimit();
}

/**
 * Returns true if V8's default young generation could overflow the old generation: this process's, or one of `oldMib`. V8 derives
 * that default from the machine's memory, and a full collection can promote a whole semi-space, including garbage.
 */
export function isYoungGenerationTooLarge(oldMib: number | null = null): boolean {
  if (/--max[-_](semi[-_]space|heap)[-_]size/.test(nodeFlags())) return false;
  const limitMib = getHeapStatistics().heap_size_limit / MIB;
  const ownOldMib = maxOldSpaceMib();
  // V8 reports only the sum of both generations. By default, a semi-space is at most 1/32 of it.
  const semiSpaceMib = ownOldMib === null ? limitMib / 32 : Math.round((limitMib - ownOldMib) / 3);
  return semiSpaceMib >= LARGE_SEMI_SPACE_MIB && (oldMib ?? ownOldMib ?? limitMib) < LARGE_HEAP_MIB;
}

/** Returns the limit for a pool of buffers outside the heap: 64 MiB, or less in a small container. */
export const bufferPoolBytes = (): number => Math.min(64 * MIB, Math.floor(heapLimit() / 8));
