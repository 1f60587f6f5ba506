/** Reads the memory limit and the memory use of the Linux control group (cgroup) that contains this process. */
import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { posix } from 'node:path';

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

interface Cgroup {
  readonly version: 1 | 2;
  readonly directory: string;
}

/**
 * The kernel reports a socket's structures together with its cache of file names, which can fill a container harmlessly.
 * That figure therefore counts only up to this many bytes per socket. In version 1, it covers all kernel memory.
 */
const SOCKET_BYTES = { 1: 5120, 2: 1536 };
/** The allowance for page tables, stacks and the sockets that are not clients. */
const KERNEL_BYTES = 4 * 1024 * 1024;

/** Returns an empty string if the file is missing or forbidden, or if the process has run out of descriptors. */
function readOptional(path: string): string {
  try {
    return readFileSync(path, 'latin1');
  } catch {
    return '';
  }
}

/** Returns the memory cgroup of this process, followed by its visible ancestors. */
function findCgroups(proc: string): Cgroup[] {
  const memberships = readOptional(`${proc}/cgroup`);
  const legacyPath = /^\d+:(?:[^:]*,)?memory(?:,[^:]*)?:(.*)$/m.exec(memberships)?.[1];
  const version = legacyPath === undefined ? 2 : 1;
  const path = legacyPath ?? /^0::(.*)$/m.exec(memberships)?.[1];
  if (path === undefined) return [];
  const type = version === 2 ? / - cgroup2 / : / - cgroup \S+ \S*\bmemory\b/;
  // A later mount hides an earlier one at the same place.
  for (const line of readOptional(`${proc}/mountinfo`).split('\n').reverse()) {
    if (!type.test(line)) continue;
    const [root, mountPoint] = line.split(' ').slice(3, 5).map(unescapeOctal);
    const names = posix.relative(root, path).split('/').filter(Boolean);
    if (names[0] === '..' || root.startsWith('/..')) continue;
    return Array.from({ length: names.length + 1 }, (_, up) => ({
      version,
      directory: posix.join(mountPoint, ...names.slice(0, names.length - up)),
    }));
  }
  return [];
}

const unescapeOctal = (text: string): string =>
  text.replace(/\\([0-7]{3})/g, (_, code: string) => String.fromCharCode(Number.parseInt(code, 8)));

/** Returns infinity if the file is missing or contains `max`. */
function readLimit(path: string): number {
  const limit = Number.parseInt(readOptional(path), 10);
  return Number.isNaN(limit) ? Number.POSITIVE_INFINITY : limit;
}

/** Without a limit, version 2 reports `max`, and version 1 reports a huge number. */
function limitOf({ version, directory }: Cgroup): number {
  const file = version === 2 ? 'memory.max' : 'memory.limit_in_bytes';
  return readLimit(`${directory}/${file}`) || Number.POSITIVE_INFINITY;
}

/** Returns the sum of the named figures in a file with one figure per line. */
const sumOf = (text: string, ...names: string[]): number =>
  names.reduce((sum, name) => sum + Number(new RegExp(`^${name}\\s+(\\d+)`, 'm').exec(text)?.[1] ?? 0), 0);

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
  if (cgroup.version === 2) return readLimit(file('swap.max')) - Number(readOptional(file('swap.current')));
  // Version 1 limits the sum of memory and swap.
  return readLimit(file('memsw.limit_in_bytes')) - limitOf(cgroup) - sumOf(readOptional(file('stat')), 'total_swap');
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
 * Returns a reader for the cgroup with the lowest limit, or null if no cgroup limits this process. The reader assumes
 * that each of the node's `processes` is as large as this one, so the largest worker is the first to react.
 */
export function openContainerMemory(processes: number, proc = '/proc/self'): ContainerMemory | null {
  const machineBytes = totalmem();
  const all = findCgroups(proc);
  const limited = all.filter((one) => limitOf(one) < machineBytes);
  const cgroup = limited.sort((a, b) => limitOf(a) - limitOf(b)).at(0);
  if (cgroup === undefined) return null;
  return {
    socketBytes: () => sumOf(readOptional(`${cgroup.directory}/memory.stat`), 'sock'),
    read(sockets) {
      // The limit of a running container can change.
      const limitBytes = limitOf(cgroup);
      const { userBytes, kernelBytes } = usageOf(cgroup, sockets * processes);
      if (limitBytes >= machineBytes || userBytes === 0) return null;
      const ownBytes = 1024 * sumOf(readOptional(`${proc}/status`), 'RssAnon:') * processes;
      return {
        limitBytes: limitBytes + freeSwapBytes(proc, cgroup, all),
        usedBytes: userBytes + kernelBytes,
        foreignBytes: Math.max(0, userBytes - ownBytes),
      };
    },
  };
}
