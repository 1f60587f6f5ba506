/** Runs the units of a node and of the nightly backup under a real systemd. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import t from 'tap';
import { missing } from '../../support/missing.js';
import { until } from '../../support/until.js';
import { bootHost, withoutSystemd } from './systemd-host.js';

const unit = (name: string): string => readFileSync(`deploy/systemd/${name}`, 'utf8');
const withoutAnalyzer = missing('systemd-analyze', '--version');

t.test(
  'systemd backup: the timer fires on every day of a year with summer time',
  { skip: withoutAnalyzer },
  async (t) => {
    const [, calendar] = /^OnCalendar=(.*)/m.exec(unit('lumesh-backup.timer'))!;
    const args = ['calendar', '--iterations=365', '--base-time=2027-01-01 00:00', calendar];
    for (const TZ of ['Europe/Berlin', 'Europe/London', 'Europe/Helsinki', 'America/New_York', 'America/Santiago']) {
      const output = execFileSync('systemd-analyze', args, { env: { PATH: process.env.PATH, TZ }, encoding: 'utf8' });
      const days = [...output.matchAll(/(?:elapse|#\d+): \w+ (2027-\S+)/g)].map(([, day]) => day);
      t.equal(new Set(days).size, 365, TZ);
    }
  },
);

const CONFIG = `
servers: []
cluster: { bind: 127.0.0.1 }
storage: { directory: /var/lib/lumesh, bootstrap: 1, minFreeBytes: 16777216 }
access:
  health: open
  users: [{ username: backup, passwordFile: /etc/lumesh/node-copy, roles: [backup] }]
`;
/** A node ignores the white space at the end of a secret file. */
const PASSWORD = 'se$cret "%h \r\n';
/** Sets the clock of the backup command back, so that its backup is from an earlier night. */
const CLOCK = `
const days = Number(process.env.DAYS_AGO);
globalThis.Date = class extends Date {
  constructor(time = Date.now() - days * 86400000) { super(time); }
};`;

t.test('systemd backup: records each night, and retries keep earlier nights', { skip: withoutSystemd() }, async (t) => {
  const run = await bootHost(t, {
    '/etc/lumesh/lumesh.yaml': CONFIG,
    '/etc/lumesh/node-copy': PASSWORD,
    '/etc/lumesh/secrets/backup': PASSWORD,
    '/etc/lumesh/clock.cjs': CLOCK,
    '/etc/systemd/system/lumesh.service': unit('lumesh.service'),
    '/etc/systemd/system/lumesh-backup.service': unit('lumesh-backup.service'),
    '/etc/systemd/system/lumesh-backup.service.d/test.conf': `
      [Unit]
      StartLimitBurst=3
      [Service]
      RestartSec=0
      Environment=KEEP=3 NODE_OPTIONS=--require=/etc/lumesh/clock.cjs
      ExecStart=/usr/bin/test \${UPLOAD} = works`,
  });
  // A misspelled directive is only a warning.
  t.equal(
    await run('systemd-analyze verify /opt/lumesh/deploy/systemd/lumesh-backup* 2>&1'),
    '',
    'the units are valid',
  );
  await run('chmod 700 /etc/lumesh/secrets; systemctl start lumesh');
  const readiness = `
    test "$(systemctl show --value -p NRestarts lumesh)" = 0
    curl -s -o /dev/null -w '%{http_code}' 127.0.0.1:6789/readyz || true`;
  await until(async () => (await run(readiness)) === '200', 'the node is ready');
  const night = (daysAgo: number, upload: string) =>
    run(`systemctl set-environment DAYS_AGO=${daysAgo} UPLOAD=${upload}; systemctl start lumesh-backup`);
  const backups = async () => (await run('ls /var/lib/lumesh-backup/')).split('\n');
  const recorded = async () => {
    const login = '--user backup --password-file /etc/lumesh/node-copy';
    const status = await run(`node /opt/lumesh/dist/main.js storage status ${login}`);
    return /recorded backup was taken at (\S+Z)/.exec(status)?.[1].replace(/[-:]/g, '');
  };

  for (const daysAgo of [2, 1]) await night(daysAgo, 'works');
  const earlier = await backups();
  t.match(earlier, [/Z$/, /Z$/]);
  t.equal(await recorded(), earlier[1]);
  t.equal(await run('find /run -name password'), '', 'the copy of the password is removed');

  await run('systemctl reset-failed');
  await t.rejects(night(0, 'fails'));
  await until(async () => (await run('systemctl show --value -p ActiveState lumesh-backup')) === 'failed');
  t.equal(await run('grep -c "complete and verified" /run/services.log'), '5', 'each attempt has taken a backup');
  t.match(await backups(), [...earlier, /Z$/]);
  t.equal(await recorded(), earlier[1], 'a backup is not recorded without its upload');
});
