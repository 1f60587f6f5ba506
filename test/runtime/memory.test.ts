import { execFileSync } from 'node:child_process';
import t from 'tap';

const MIB = 2 ** 20;
const V1 = {
  '/proc/self/cgroup': '4:memory:/a/b',
  '/proc/self/mountinfo': '1 1 0:1 / /c rw - cgroup cgroup rw,memory',
};
const V2 = { '/proc/self/cgroup': '0::/a/b', '/proc/self/mountinfo': '1 1 0:1 / /c rw - cgroup2 cgroup2 rw' };
const built = (path: string): string => JSON.stringify(new URL(`../../dist/src/${path}.js`, import.meta.url));

/**
 * Returns the memory and the heap option of a process on a machine with 8 GiB, in MiB. Creating a cgroup needs root, so `files`
 * replace the kernel's. `constrainedMib` is the limit that Node.js finds in them, and `heapMib` is V8's default.
 */
function sizes(
  files: Record<string, string | number>,
  { constrainedMib = 0, heapMib = 2048, workers = 1 } = {},
): unknown {
  const code = `
    import fs from 'node:fs';
    import os from 'node:os';
    import { syncBuiltinESMExports } from 'node:module';
    const files = ${JSON.stringify(files)};
    const { readFileSync } = fs;
    fs.readFileSync = (path, ...rest) => (path in files ? String(files[path]) : readFileSync(path, ...rest));
    os.totalmem = () => ${8192 * MIB};
    syncBuiltinESMExports();
    process.execArgv = [];
    process.constrainedMemory = () => ${constrainedMib * MIB};
    const { memoryFor } = await import(${built('runtime/memory')});
    const { nodeOptionsFor } = await import(${built('cli/start/heap-limit')});
    const heap = /old-space-size=(\\d+)/.exec(nodeOptionsFor(${workers}).join())?.[1];
    console.log(JSON.stringify({ memory: memoryFor(${workers}) / ${MIB}, heap: heap ? Number(heap) : 'default' }));`;
  const args = [`--max-old-space-size=${heapMib}`, '--max-semi-space-size=1', '--input-type=module', '-e', code];
  return JSON.parse(execFileSync(process.execPath, args, { env: {}, encoding: 'utf8' }));
}

t.test("Memory: the heap and the budgets fit an ancestor's limit", async (t) => {
  const small = { memory: 256, heap: 128 };
  t.strictSame(sizes({ ...V1, '/c/a/memory.limit_in_bytes': 256 * MIB }), small);
  t.strictSame(sizes({ ...V2, '/c/a/memory.high': 256 * MIB }), small);
  t.strictSame(sizes({ ...V2, '/c/a/memory.max': 512 * MIB }, { workers: 2 }), small);
  const hidden = {
    ...V1,
    '/proc/self/mountinfo': '1 1 0:1 /a/b /c rw - cgroup cgroup rw,memory',
    '/c/memory.stat': `hierarchical_memory_limit ${256 * MIB}`,
  };
  t.strictSame(sizes(hidden), small);
});

t.test('Memory: a reservation under cgroup v1 is not a limit', async (t) => {
  const reserved = { ...V1, '/c/a/b/memory.soft_limit_in_bytes': 128 * MIB };
  const v8 = { constrainedMib: 128, heapMib: 256 };
  t.strictSame(sizes(reserved, v8), { memory: 8192, heap: 2048 });
  t.strictSame(sizes({ ...reserved, '/c/a/b/memory.limit_in_bytes': 1024 * MIB }, v8), { memory: 1024, heap: 512 });
  t.strictSame(sizes({ ...reserved, '/c/a/b/memory.limit_in_bytes': 512 * MIB }, v8), { memory: 512, heap: 'default' });
});
