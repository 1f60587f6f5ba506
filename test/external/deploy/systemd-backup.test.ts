/** Checks the units of the nightly backup, and runs the commands of the service on a real node. */
import { execFile, spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { DurableCluster } from '../../processes/durable-cluster.js';
import { temporaryDirectory } from '../../support/directories.js';
import { missing } from '../../support/missing.js';
import { MAIN, NODE } from '../../support/program.js';
import { until } from '../../support/until.js';

t.test('systemd backup: the units are valid', { skip: missing('systemd-analyze', '--version') }, async (t) => {
  const units = ['.service', '-compose.service', '.timer'].map((suffix) => `deploy/systemd/lumesh-backup${suffix}`);
  const { status, stderr } = spawnSync('systemd-analyze', ['verify', ...units], { encoding: 'utf8' });
  t.equal(status, 0);
  // A misspelled directive is only a warning.
  t.notMatch(stderr, 'lumesh-backup');
});

t.test('systemd backup: the service succeeds on every night with the role backup', async (t) => {
  const folder = temporaryDirectory(t);
  const [password, backups] = [join(folder, 'password'), join(folder, 'backups')];
  writeFileSync(password, 'secret\n');
  const cluster = new DurableCluster(t, [
    'storage.bootstrap=1',
    'access.health=open',
    `access.users=[{username: backup, passwordFile: ${password}, roles: [backup]}]`,
  ]);
  const [node] = await cluster.add(1);
  await cluster.start();
  const api = `http://${node.addresses.api}`;
  await until(async () => (await fetch(`${api}/readyz`)).ok);

  const unit = readFileSync('deploy/systemd/lumesh-backup.service', 'utf8').replaceAll('\\\n', ' ');
  const commands = [...unit.matchAll(/^ExecStart(?:Post)?=(.*)/gm)].map(([, command]) =>
    command
      .replaceAll('$$', '$')
      .replace('/usr/bin/node /opt/lumesh/dist/main.js', `"${NODE}" "${MAIN}"`)
      .replace('/var/lib/lumesh-backup', backups),
  );
  const env = { PATH: process.env.PATH, CREDENTIALS_DIRECTORY: folder, LUMESH_API: api, KEEP: '1' };
  const night = async (): Promise<string[]> => {
    await promisify(execFile)('sh', ['-ec', commands.join('\n')], { env });
    return readdirSync(backups).filter((name) => !name.startsWith('.'));
  };
  const [first, second] = [await night(), await night()];
  t.equal(commands.length, 2);
  t.match([first, second], [[/Z$/], [/Z$/]]);
  t.not(first[0], second[0]);
});
