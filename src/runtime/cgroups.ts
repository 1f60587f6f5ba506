/** Finds the Linux control groups (cgroups) that contain this process, and reads their memory limits. */
import { posix } from 'node:path';
import { readOptional } from './optional-file.js';

export interface Cgroup {
  readonly version: 1 | 2;
  readonly directory: string;
  /** True if this cgroup stands in for an ancestor that has a lower limit and is not mounted in the container. */
  readonly hasHiddenLimit?: boolean;
}

/** Returns the memory cgroup of this process, followed by its visible ancestors. */
function visibleCgroups(proc: string): Cgroup[] {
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

/** Returns the memory cgroup of this process, followed by its ancestors. Only version 1 reveals a hidden ancestor's limit. */
export function findCgroups(proc = '/proc/self'): Cgroup[] {
  const visible = visibleCgroups(proc);
  if (visible.at(0)?.version !== 1) return visible;
  const hasHiddenLimit = inheritedLimit(visible[0], 'memory') < Math.min(...visible.map(limitOf));
  return visible.with(-1, { ...visible[visible.length - 1], hasHiddenLimit });
}

/** Returns the sum of the named figures in a file with one figure per line. */
export const sumOf = (text: string, ...names: string[]): number =>
  names.reduce((sum, name) => sum + Number(new RegExp(`^${name}\\s+(\\d+)`, 'm').exec(text)?.[1] ?? 0), 0);

/** Returns infinity without a limit, for which version 2 reports `max`. Version 1 reports a huge number instead. */
export function readLimit(cgroup: Cgroup, file: string): number {
  const limit = Number.parseInt(readOptional(`${cgroup.directory}/${file}`), 10);
  return Number.isNaN(limit) ? Number.POSITIVE_INFINITY : limit;
}

/** Returns the lowest limit among a cgroup of version 1 and all its ancestors. */
const inheritedLimit = ({ directory }: Cgroup, resource: 'memory' | 'memsw'): number =>
  sumOf(readOptional(`${directory}/memory.stat`), `hierarchical_${resource}_limit`) || Number.POSITIVE_INFINITY;

/** Returns the size above which the kernel kills the cgroup's processes. */
export function hardLimitOf(cgroup: Cgroup): number {
  if (cgroup.hasHiddenLimit) return inheritedLimit(cgroup, 'memory');
  return readLimit(cgroup, cgroup.version === 2 ? 'memory.max' : 'memory.limit_in_bytes') || Number.POSITIVE_INFINITY;
}

/** Returns the hard limit, or `memory.high` if that is lower. Above it, the kernel slows the cgroup's processes down. */
export function limitOf(cgroup: Cgroup): number {
  const high = cgroup.version === 2 && readLimit(cgroup, 'memory.high');
  return Math.min(hardLimitOf(cgroup), high || Number.POSITIVE_INFINITY);
}

/** Returns the limit of version 1 for the sum of memory and swap. */
export const limitWithSwapOf = (cgroup: Cgroup): number =>
  cgroup.hasHiddenLimit ? inheritedLimit(cgroup, 'memsw') : readLimit(cgroup, 'memory.memsw.limit_in_bytes');
