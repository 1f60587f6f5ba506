/** Runs the reload command of the systemd unit against a process that is still starting. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import t from 'tap';
import { missing } from '../../support/missing.js';

const unit = readFileSync(new URL('../../../deploy/systemd/lumesh.service', import.meta.url), 'utf8');
const skip = missing('grep', '-q', 'SigCgt', '/proc/self/status');

t.test('systemd unit: a reload during startup waits for the SIGHUP handler', { skip }, async (t) => {
  const command = /^ExecReload=\/bin\/sh -c '(.*)'$/m.exec(unit)![1].replaceAll('$$', '$');
  const program = `process.stdin.on('data', () => process.on('SIGHUP', () => process.exit(42)))`;
  const service = spawn(process.execPath, ['--eval', program], { stdio: ['pipe', 'ignore', 'ignore'] });
  t.teardown(() => service.kill());
  const reload = spawn('/bin/sh', ['-xc', command], { env: { ...process.env, MAINPID: String(service.pid) } });
  // The shell's trace shows when the command has started to wait.
  reload.stderr.on('data', (trace) => String(trace).includes('sleep') && service.stdin.write('\n'));
  service.stdin.on('error', () => {});
  const [exit] = await Promise.all([once(service, 'exit'), once(reload, 'exit')]);
  t.strictSame(exit, [42, null]);
  t.match(unit, /^RestartForceExitStatus=SIGHUP$/m);
});

t.test('systemd unit: the production configuration can start after a reboot', async (t) => {
  const page = readFileSync(new URL('../../../docs/production.md', import.meta.url), 'utf8');
  const files = [...page.matchAll(/File: ([\w/]+)/g)].map(([, path]) => path);
  const generated = /for name in ([\w ]+);/.exec(page)![1].split(' ');
  t.strictSame(
    files,
    generated.map((name) => `/etc/lumesh/secrets/${name}`),
    'the documented commands create every secret on disk',
  );
  t.match(page, `install -d -m 750 -g ${/^User=(\w+)$/m.exec(unit)![1]} /etc/lumesh/secrets`);
  t.match(unit, /^RestartPreventExitStatus=4$/m, 'a file that appears late does not leave the node stopped');
});
