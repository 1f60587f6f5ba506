/** A host with a real systemd, which is confined to its own namespaces, file system and cgroup. */
import { execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import { temporaryDirectory } from '../../support/directories.js';
import { missing } from '../../support/missing.js';
import { until } from '../../support/until.js';

const NAMESPACES = ['--cgroup', '--ipc', '--mount', '--net', '--pid', '--uts'];
const LOG = '/run/services.log';
const BASE_FILES = {
  '/etc/systemd/system/default.target': '[Unit]\n',
  '/etc/systemd/system/sysinit.target': '[Unit]\nDefaultDependencies=no\n',
  '/etc/systemd/system/service.d/log.conf': `[Service]\nStandardOutput=append:${LOG}\n`,
};

/** Returns the directory of this process's cgroup in the unified hierarchy, or an empty text. */
function ownCgroup(): string {
  const [mount] = String(spawnSync('findmnt', ['-n', '-t', 'cgroup2', '-o', 'TARGET']).stdout).split('\n');
  return mount && join(mount, /^0::(.*)/m.exec(readFileSync('/proc/self/cgroup', 'utf8'))![1]);
}

export const withoutSystemd = (): string | false =>
  missing('/lib/systemd/systemd', '--version') ||
  missing('unshare', ...NAMESPACES, '--fork', 'true') ||
  missing('test', '-w', ownCgroup());

function removeCgroup(path: string): void {
  for (const entry of readdirSync(path, { withFileTypes: true }))
    if (entry.isDirectory()) removeCgroup(join(path, entry.name));
  rmdirSync(path);
}

/** Boots a host that has the repository in /opt/lumesh, and these files. Returns a function that runs a script on it as root. */
export async function bootHost(t: Test, files: Record<string, string>): Promise<(script: string) => Promise<string>> {
  const [scratch, folder] = [temporaryDirectory(t), join(temporaryDirectory(t), 'files')];
  for (const [path, text] of Object.entries({ ...BASE_FILES, ...files })) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  }
  const cgroup = mkdtempSync(join(ownCgroup(), 'lumesh-test-'));
  const boot = [
    'test/external/deploy/systemd-host.sh',
    scratch,
    folder,
    process.cwd(),
    join(process.execPath, '../..'),
  ];
  const unshare = ['setpriv', '--pdeathsig', 'KILL', 'unshare', ...NAMESPACES, '--fork', '--kill-child', ...boot];
  const child = spawn('sh', ['-ec', 'echo $$ > "$0/cgroup.procs"; exec "$@"', cgroup, ...unshare], {
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  const exit = once(child, 'exit');
  t.teardown(async () => {
    child.kill('SIGKILL');
    await exit;
    await until(() => readFileSync(join(cgroup, 'cgroup.events'), 'utf8').includes('populated 0'));
    removeCgroup(cgroup);
  });

  let pid = '';
  const onHost = (path: string): string => join('/proc', pid, 'root', path);
  await until(() => {
    if (child.exitCode !== null) throw new Error(`the host has exited with code ${child.exitCode}`);
    // systemd moves itself to init.scope only after the script has replaced the root directory.
    const members = join(cgroup, 'init.scope/cgroup.procs');
    const pids = existsSync(members) ? readFileSync(members, 'utf8').split('\n') : [];
    pid = pids.find((one) => one !== '' && one !== String(child.pid)) ?? '';
    return pid !== '' && existsSync(onHost('/run/systemd/private'));
  }, 'systemd has started');
  return async (script) => {
    const args = ['--target', pid, ...NAMESPACES, '--root', '--wd', 'sh', '-ec', script];
    const env = { PATH: '/usr/sbin:/usr/bin' };
    const { stdout } = await promisify(execFile)('nsenter', args, { env }).catch((error) => {
      const log = onHost(LOG);
      throw new Error(`${error.message}${existsSync(log) ? readFileSync(log, 'utf8') : ''}`);
    });
    return stdout.trim();
  };
}
