import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t, { type Test } from 'tap';
import { openContainerMemory } from '../../src/runtime/container-memory.js';

const MIB = 2 ** 20;
const V1 = 'cgroup cgroup rw,memory';
const V2 = 'cgroup2 cgroup2 rw';
const stat = (figures: Record<string, number>): string =>
  Object.entries(figures)
    .map(([name, mib]) => `${name} ${mib * MIB}\n`)
    .join('');
const V2_STAT = stat({ file: 99, sock: 7, inactive_anon: 90, active_anon: 10, active_file: 99, slab_reclaimable: 40 });

/** Writes the files of a process with 40 MiB, and of a cgroup mount that shows the hierarchy from `root`. */
function system(t: Test, type: string, root: string, files: Record<string, string | number>): string {
  const folder = join(t.testdir(), 'self');
  const mountinfo = `30 25 0:26 ${root} ${folder.replaceAll(' ', '\\040')}/fs rw shared:4 - ${type}\n`;
  for (const [name, content] of Object.entries({ mountinfo, status: 'RssAnon:\t   40960 kB\n', ...files })) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), `${content}\n`);
  }
  return folder;
}

t.test('Container memory: counts socket buffers but no caches under cgroup v2', async (t) => {
  const proc = system(t, V2, '/', { cgroup: '0::/', 'fs/memory.max': 256 * MIB, 'fs/memory.stat': V2_STAT });
  const memory = openContainerMemory(1, proc)!;
  t.strictSame(memory.read(0), { limitBytes: 256 * MIB, usedBytes: 111 * MIB, foreignBytes: 60 * MIB });
  t.equal(memory.socketBytes!(), 7 * MIB);
  t.equal(memory.read(2048)?.usedBytes, 114 * MIB, 'sockets pin a part of the reclaimable memory');
  t.equal(openContainerMemory(2, proc)!.read(0)?.foreignBytes, 20 * MIB, 'another worker is not another program');
  writeFileSync(join(proc, 'fs/memory.max'), `${512 * MIB}\n`);
  t.equal(memory.read(0)?.limitBytes, 512 * MIB, 'a resized container has a new limit');
  rmSync(join(proc, 'fs/memory.stat'));
  t.equal(memory.read(0), null);
});

t.test('Container memory: finds a cgroup v1 that is mounted as the root', async (t) => {
  const proc = system(t, V1, '/docker/abc', {
    cgroup: '5:cpu,cpuacct:/other\n4:memory:/docker/abc\n0::/',
    'fs/memory.limit_in_bytes': 256 * MIB,
    'fs/memory.kmem.usage_in_bytes': 100 * MIB,
    'fs/memory.stat': stat({ inactive_anon: 1, total_cache: 100, total_inactive_anon: 40 }),
  });
  t.strictSame(openContainerMemory(1, proc)!.read(1024), {
    limitBytes: 256 * MIB,
    usedBytes: 49 * MIB,
    foreignBytes: 0,
  });
});

for (const [type, files] of Object.entries({
  [V1]: {
    cgroup: '4:memory:/',
    'fs/memory.limit_in_bytes': 256 * MIB,
    'fs/memory.stat': stat({ total_inactive_anon: 250, total_swap: 28 }),
  },
  [V2]: { cgroup: '0::/', 'fs/memory.max': 256 * MIB, 'fs/memory.stat': V2_STAT, 'fs/memory.swap.current': 28 * MIB },
})) {
  t.test(`Container memory: adds the swap space that the container can still use (${type})`, async (t) => {
    const limitWith = (more: Record<string, number>): number => {
      const proc = system(t, type, '/', { ...files, '../meminfo': 'SwapFree:  1024000 kB', ...more });
      return openContainerMemory(1, proc)!.read(0)!.limitBytes / MIB;
    };
    const swap = (mib: number): Record<string, number> =>
      type === V1 ? { 'fs/memory.memsw.limit_in_bytes': (256 + mib) * MIB } : { 'fs/memory.swap.max': mib * MIB };
    const neverSwaps = { [type === V1 ? 'fs/memory.swappiness' : '../sys/vm/swappiness']: 0 };
    t.strictSame([{}, swap(128), swap(0), neverSwaps].map(limitWith), [1256, 356, 256, 256]);
  });
}

t.test('Container memory: uses the limit of an ancestor, and is absent without any limit', async (t) => {
  const proc = system(t, V2, '/', {
    cgroup: '0::/slice/service',
    'fs/slice/service/memory.max': 'max',
    'fs/slice/memory.max': 256 * MIB,
    'fs/slice/memory.stat': V2_STAT,
  });
  t.equal(openContainerMemory(1, proc)!.read(0)?.limitBytes, 256 * MIB);
  writeFileSync(join(proc, 'fs/slice/memory.max'), 'max\n');
  t.equal(openContainerMemory(1, proc), null);
  t.equal(openContainerMemory(1, join(proc, 'missing')), null);
});

t.test('Container memory: uses the limit of an ancestor that cgroup v1 hides', async (t) => {
  const proc = system(t, V1, '/task/abc', {
    cgroup: '4:memory:/task/abc',
    '../meminfo': 'SwapFree:  1024000 kB',
    'fs/memory.limit_in_bytes': 512 * MIB,
    'fs/memory.memsw.limit_in_bytes': 1024 * MIB,
    'fs/memory.stat': stat({ hierarchical_memory_limit: 256, hierarchical_memsw_limit: 300, total_inactive_anon: 40 }),
  });
  t.equal(openContainerMemory(1, proc)!.read(0)?.limitBytes, 300 * MIB);
  rmSync(join(proc, '../meminfo'));
  t.equal(openContainerMemory(1, proc)!.read(0)?.limitBytes, 256 * MIB);
});

t.test('Container memory: uses memory.high if it is below the hard limit', async (t) => {
  const files = { cgroup: '0::/', 'fs/memory.max': 512 * MIB, 'fs/memory.high': 256 * MIB, 'fs/memory.stat': V2_STAT };
  t.equal(openContainerMemory(1, system(t, V2, '/', files))!.read(0)?.limitBytes, 256 * MIB);
});

t.test('Container memory: reports an ancestor with a higher limit once other programs fill it', async (t) => {
  const proc = system(t, V2, '/', {
    cgroup: '0::/slice/service',
    'fs/slice/service/memory.max': 256 * MIB,
    'fs/slice/service/memory.stat': stat({ active_anon: 40 }),
    'fs/slice/memory.max': 512 * MIB,
    'fs/slice/memory.stat': stat({ active_anon: 100 }),
  });
  const memory = openContainerMemory(1, proc)!;
  t.strictSame(memory.read(0), { limitBytes: 256 * MIB, usedBytes: 40 * MIB, foreignBytes: 0 });
  writeFileSync(join(proc, 'fs/slice/memory.stat'), stat({ active_anon: 500 }));
  t.strictSame(memory.read(0), { limitBytes: 512 * MIB, usedBytes: 500 * MIB, foreignBytes: 460 * MIB });
});

t.test('Container memory: ignores memory.high of an ancestor that other programs fill', async (t) => {
  const proc = system(t, V2, '/', {
    cgroup: '0::/slice/service',
    'fs/slice/memory.high': 256 * MIB,
    'fs/slice/memory.max': 512 * MIB,
    'fs/slice/memory.stat': stat({ active_anon: 50 }),
  });
  const memory = openContainerMemory(1, proc)!;
  t.equal(memory.read(0)?.limitBytes, 256 * MIB);
  writeFileSync(join(proc, 'fs/slice/memory.stat'), stat({ active_anon: 260 }));
  t.equal(memory.read(0)?.limitBytes, 512 * MIB);
});
