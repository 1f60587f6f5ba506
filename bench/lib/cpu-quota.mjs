/** Limits the CPU time of a server with a cgroup, as a container runtime does. */
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const PERIOD_US = 100_000;

function parentGroup() {
  if (process.env.BENCH_CGROUP) return process.env.BENCH_CGROUP;
  const groups = readFileSync('/proc/self/cgroup', 'utf8');
  const version1 = /^\d+:(?:\w+,)*cpu(?:,\w+)*:(.*)$/m.exec(groups);
  return version1 ? join('/sys/fs/cgroup/cpu', version1[1]) : join('/sys/fs/cgroup', /^0::(.*)$/m.exec(groups)[1]);
}

/** Gives the server a share of one core. The returned function kills the server and removes its cgroup. */
export function limitCpu(server, cores) {
  const group = join(parentGroup(), `lumesh-bench-${server.pid}`);
  const quota = Math.round(cores * PERIOD_US);
  try {
    mkdirSync(group);
    if (existsSync(join(group, 'cpu.max'))) writeFileSync(join(group, 'cpu.max'), `${quota} ${PERIOD_US}`);
    else writeFileSync(join(group, 'cpu.cfs_quota_us'), String(quota));
    writeFileSync(join(group, 'cgroup.procs'), String(server.pid));
  } catch (cause) {
    if (existsSync(group)) rmdirSync(group);
    const advice = 'set BENCH_CGROUP to a writable cgroup whose children have the cpu controller';
    throw new Error(`cannot set a CPU quota in ${group}; ${advice}`, { cause });
  }
  return () => server.stop('SIGKILL').then(() => rmdirSync(group));
}
