/** Creates cgroups with a memory limit, as a container runtime does. This needs root or a delegated cgroup. */
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

let created = 0;

export function limitMemory(mebibytes) {
  const own = readFileSync('/proc/self/cgroup', 'latin1');
  const legacy = /:memory:(.*)/.exec(own)?.[1];
  // In version 2, only the root or a cgroup without processes can limit its children.
  const parent = legacy ? `/sys/fs/cgroup/memory${legacy}` : (process.env.BENCH_CGROUP ?? '/sys/fs/cgroup');
  const directory = join(parent, `lumesh-memory-${process.pid}-${created++}`);
  const read = (name) => readFileSync(join(directory, name), 'latin1');
  const figure = (file, name) => Number(new RegExp(`^${name} (\\d+)`, 'm').exec(read(file))[1]);
  const bytes = mebibytes * 2 ** 20;
  mkdirSync(directory);
  writeFileSync(join(directory, legacy ? 'memory.limit_in_bytes' : 'memory.max'), String(bytes));
  const swap = join(directory, legacy ? 'memory.swappiness' : 'memory.swap.max');
  if (existsSync(swap)) writeFileSync(swap, '0');
  return {
    /** A command that runs its further arguments in the cgroup. */
    wrapper: ['sh', '-c', 'echo $$ >"$0" && exec "$@"', join(directory, 'cgroup.procs')],
    /** Returns the memory use without the file cache, as a percentage of the limit. */
    percent() {
      const cache = figure('memory.stat', 'active_file') + figure('memory.stat', 'inactive_file');
      return (100 * (Number(read(legacy ? 'memory.usage_in_bytes' : 'memory.current')) - cache)) / bytes;
    },
    isEmpty: () => read('cgroup.procs') === '',
    kills: () => figure(legacy ? 'memory.oom_control' : 'memory.events', 'oom_kill'),
    remove: () => rmdirSync(directory),
  };
}
