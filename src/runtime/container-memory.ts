/** Reads how much memory is in use and free in the Linux control groups (cgroups) that limit this process. */
import { totalmem } from 'node:os';
import { type Cgroup, findCgroups, hardLimitOf, limitOf, limitWithSwapOf, readLimit, sumOf } from './cgroups.js';
import { readOptional } from './optional-file.js';

export interface MemoryReading {
  /** The memory limit, plus the swap space that the container can still use. */
  readonly limitBytes: number;
  /** The memory that the kernel cannot reclaim. It excludes the file cache. */
  readonly usedBytes: number;
  /** The part of `usedBytes` that belongs to other programs and to files on a tmpfs. */
  readonly foreignBytes: number;
}

export interface ContainerMemory {
  /** Returns null if there is no limit or it cannot be read. `sockets` is the number of this process's connections. */
  read(sockets: number): MemoryReading | null;
  /** Returns the memory of the socket buffers that count toward the limit, which they do only in version 2. */
  socketBytes?(): number;
}

/**
 * The kernel reports a socket's structures together with its cache of file names, which can fill a container harmlessly.
 * That figure therefore counts only up to this many bytes per socket. In version 1, it covers all kernel memory.
 */
const SOCKET_BYTES = { 1: 5120, 2: 1536 };
/** The allowance for page tables, stacks and the sockets that are not clients. */
const KERNEL_BYTES = 4 * 1024 * 1024;

function usageOf({ version, directory }: Cgroup, sockets: number): { userBytes: number; kernelBytes: number } {
  const stat = readOptional(`${directory}/memory.stat`);
  const pinned = (bytes: number): number => Math.min(bytes, KERNEL_BYTES + sockets * SOCKET_BYTES[version]);
  if (version === 1)
    return {
      userBytes: sumOf(stat, 'total_active_anon', 'total_inactive_anon', 'total_unevictable'),
      kernelBytes: pinned(Number(readOptional(`${directory}/memory.kmem.usage_in_bytes`))),
    };
  return {
    userBytes: sumOf(stat, 'active_anon', 'inactive_anon', 'unevictable'),
    kernelBytes:
      sumOf(stat, 'sock', 'slab_unreclaimable', 'kernel_stack', 'pagetables') + pinned(sumOf(stat, 'slab_reclaimable')),
  };
}

/** Returns the number of bytes that a cgroup's own limit still allows it to swap out. */
function swapAllowanceOf(cgroup: Cgroup): number {
  const file = (name: string): string => `${cgroup.directory}/memory.${name}`;
  if (cgroup.version === 2) return readLimit(cgroup, 'memory.swap.max') - Number(readOptional(file('swap.current')));
  // Version 1 limits the sum of memory and swap.
  return limitWithSwapOf(cgroup) - limitOf(cgroup) - sumOf(readOptional(file('stat')), 'total_swap');
}

/** Returns the swap space that is left. Until it is used up, the kernel swaps at the limit and does not kill the node. */
function freeSwapBytes(proc: string, limiting: Cgroup, all: readonly Cgroup[]): number {
  const machineBytes = 1024 * sumOf(readOptional(`${proc}/../meminfo`), 'SwapFree:');
  const isLegacy = limiting.version === 1;
  const swappiness = isLegacy ? `${all[0].directory}/memory.swappiness` : `${proc}/../sys/vm/swappiness`;
  if (machineBytes === 0 || readOptional(swappiness).trim() === '0') return 0;
  return Math.max(0, Math.min(machineBytes, ...(isLegacy ? [limiting] : all).map(swapAllowanceOf)));
}

/**
 * Returns a reader for the cgroup with the least free memory, or null if no cgroup limits this process. That is not always
 * the one with the lowest limit, because other programs can fill an ancestor. The reader assumes that each of the node's
 * `processes` is as large as this one, so the largest worker is the first to react.
 */
export function openContainerMemory(processes: number, proc = '/proc/self'): ContainerMemory | null {
  const machineBytes = totalmem();
  const all = findCgroups(proc);
  const limited = all.filter((one) => limitOf(one) < machineBytes);
  if (limited.length === 0) return null;
  const readCgroup = (cgroup: Cgroup, sockets: number): MemoryReading | null => {
    const { userBytes, kernelBytes } = usageOf(cgroup, sockets * processes);
    const ownBytes = 1024 * sumOf(readOptional(`${proc}/status`), 'RssAnon:') * processes;
    const foreignBytes = Math.max(0, userBytes - ownBytes);
    // Other programs can stay above an ancestor's `memory.high` indefinitely, and refusing all clients would not end that.
    const isShared = cgroup !== all[0] && foreignBytes > ownBytes;
    // The limit of a running container can change.
    const limitBytes = isShared ? hardLimitOf(cgroup) : limitOf(cgroup);
    if (limitBytes >= machineBytes || userBytes === 0) return null;
    return {
      limitBytes: limitBytes + freeSwapBytes(proc, cgroup, all),
      usedBytes: userBytes + kernelBytes,
      foreignBytes,
    };
  };
  return {
    socketBytes: () => sumOf(readOptional(`${limited[0].directory}/memory.stat`), 'sock'),
    read(sockets) {
      const readings = limited.flatMap((cgroup) => readCgroup(cgroup, sockets) ?? []);
      return readings.sort((a, b) => freeBytesOf(a) - freeBytesOf(b)).at(0) ?? null;
    },
  };
}

const freeBytesOf = ({ limitBytes, usedBytes }: MemoryReading): number => limitBytes - usedBytes;
