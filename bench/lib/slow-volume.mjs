/** Creates an ext4 volume on a loop device, and limits the requests of a process to it. It needs root and cgroup v1. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, rmdirSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { temporaryFolder } from './process.mjs';

const CGROUPS = '/sys/fs/cgroup/blkio';
/** Cloud volumes count each 256 KB of a larger request separately. docs/sizing.md recommends the readahead. */
const QUEUE_SETTINGS = { max_sectors_kb: 256, read_ahead_kb: 128 };

const run = (command, ...args) => execFileSync(command, args, { encoding: 'utf8' }).trim();

/** Mounts a new volume on an empty directory. Call `remove` after the processes that use it have exited. */
export function mountSlowVolume(directory, bytes) {
  if (!existsSync(CGROUPS)) throw new Error(`cannot limit the IOPS of a volume, because ${CGROUPS} does not exist`);
  const image = join(temporaryFolder(), 'volume');
  writeFileSync(image, '');
  truncateSync(image, Math.ceil(bytes / 4096) * 4096);
  // Without direct I/O, the system would cache the image outside the memory limit of the node.
  const device = run('losetup', '--find', '--show', '--direct-io=on', image);
  const block = join('/sys/block', basename(device));
  const group = join(CGROUPS, `lumesh-volume-${process.pid}-${basename(device)}`);
  try {
    run('mkfs.ext4', '-q', '-E', 'lazy_itable_init=0,lazy_journal_init=0', device);
    for (const [name, value] of Object.entries(QUEUE_SETTINGS)) writeFileSync(join(block, 'queue', name), `${value}`);
    run('mount', device, directory);
  } finally {
    // A mounted device is detached when it is unmounted.
    run('losetup', '--detach', device);
  }
  mkdirSync(group);
  // A lazy unmount also succeeds while a killed node is still exiting. It must precede the removal of the directory.
  const unmount = () => run('umount', '--lazy', directory);
  process.prependOnceListener('exit', unmount);
  return {
    /** Allows the process `iops` reads and `iops` writes per second. */
    limit({ pid }, iops) {
      const rule = `${readFileSync(join(block, 'dev'), 'latin1').trim()} ${iops}`;
      for (const kind of ['read', 'write']) writeFileSync(join(group, `blkio.throttle.${kind}_iops_device`), rule);
      writeFileSync(join(group, 'cgroup.procs'), String(pid));
    },
    remove() {
      process.off('exit', unmount);
      unmount();
      rmdirSync(group);
      rmSync(image);
    },
  };
}
