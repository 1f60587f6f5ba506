/** Checks the advice of the commands for a backup that is nested, linked or damaged, and follows that advice. */
import { cpSync, mkdirSync, readdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { DurableCluster } from '../../../processes/durable-cluster.js';
import { flipIn } from '../../../storage/repair/scenario.js';
import { temporaryDirectory } from '../../../support/directories.js';
import { lumesh } from './operator.js';

const FIXTURE = 'test/fixtures/cluster-backup-1/20270104T135746.932Z';
const NAME = '20270104T020000.000Z';

t.test('Storage commands: name the backup that a download has put into a subdirectory', async (t) => {
  for (const [source, path, named] of [
    [FIXTURE, `var/lib/private/lumesh-backup/${NAME}`, 'var/lib/private/lumesh-backup'],
    [FIXTURE, 'home/ann/backups/copy', 'home/ann/backups/copy'],
    [`${FIXTURE}/member-1`, 'srv/backup/node-1/worker-1', 'srv/backup/node-1'],
  ]) {
    const [directory, target] = [temporaryDirectory(t), temporaryDirectory(t)];
    cpSync(source, join(directory, path), { recursive: true });
    symlinkSync(directory, join(directory, 'loop'));
    for (const [command, ...args] of [
      ['verify'],
      ['restore', target, '--node', 'node-1'],
      ['export', '--channel', '*'],
      ['repair', target],
    ]) {
      const { code, stderr } = await lumesh('storage', command, directory, ...args);
      t.not(code, 0);
      t.match(stderr, `name a directory below it that has one: ${join(directory, named)}\n`, command);
    }
  }
  const { stderr } = await lumesh('storage', 'verify', t.testdir({ photos: {} }));
  t.match(stderr, /it contains "photos" but no lumesh store or backup\n/);
});

t.test('Verify: refuses the symbolic links that a restore refuses, except in the directory of a node', async (t) => {
  for (const name of ['revocations.json', 'set-aside']) {
    const [copy, original] = [temporaryDirectory(t), join(temporaryDirectory(t), name)];
    cpSync(FIXTURE, copy, { recursive: true });
    const store = join(copy, 'member-1');
    mkdirSync(join(store, 'set-aside'), { recursive: true });
    renameSync(join(store, name), original);
    symlinkSync(original, join(store, name));
    for (const source of [copy, store])
      for (const [command, ...args] of [['verify'], ['restore', temporaryDirectory(t), '--node', 'node-1']]) {
        const { code, stderr } = await lumesh('storage', command, source, ...args);
        t.not(code, 0);
        t.match(stderr, `${name} is a symbolic link; replace it with a copy of its target`, command);
      }
    mkdirSync(join(store, 'lumesh.lock'));
    t.match(await lumesh('storage', 'verify', store), { code: 0 });
  }
});

t.test('Cluster backup: a cluster resumes from the repair of its only backup', async (t) => {
  const cluster = new DurableCluster(t);
  const [backups, repaired] = [temporaryDirectory(t), temporaryDirectory(t)];
  const nodes = await cluster.add(3);
  const api = () => ['--api', nodes[0].addresses.api];
  await cluster.start();
  await cluster.underLoad(24, async () => undefined);
  await cluster.settled();
  t.match(await lumesh('storage', 'backup', backups, '--cluster', ...api()), { code: 0 });
  await cluster.kill();
  const store = join(backups, readdirSync(backups)[0], 'member-1');
  flipIn(store, 'message-');

  const restore = ['restore', backups, temporaryDirectory(t), '--node', 'node-2'];
  for (const args of [['verify', backups], ['repair', backups, repaired], restore])
    t.match(
      await lumesh('storage', ...args),
      { code: 1, stderr: `repair ${store} TARGET --replicas-lost, restore node-1 from TARGET` },
      args[0],
    );
  t.match(await lumesh('storage', 'repair', store, repaired, '--replicas-lost'), { code: 0 });
  for (const node of nodes) renameSync(cluster.directoryOf(node), `${cluster.directoryOf(node)}-lost`);
  t.match(await lumesh('storage', 'restore', repaired, cluster.directoryOf(nodes[0]), '--node', 'node-1'), { code: 0 });
  await cluster.start();
  for (const node of ['node-2', 'node-3'])
    t.match(await lumesh('storage', 'forget', node, '--yes', '--timeout', '1', ...api()), {
      code: 0,
      stdout: /forgotten/,
    });
  await cluster.settled();
  const { ledger } = cluster;
  const texts = new Set<string>();
  for (const channel of new Set(ledger.map((one) => one.channel))) {
    const { stdout } = await lumesh('history', channel, '--limit', '1000', '--api', nodes[2].addresses.api);
    for (const [text] of stdout.matchAll(/message-\d+/g)) texts.add(text);
  }
  const kept = ledger.filter(({ text }) => texts.has(text));
  t.ok(kept.length >= ledger.length / 2, `${kept.length} of ${ledger.length} messages are kept`);
  t.equal(await cluster.reconnect(nodes[1], kept[0]), false);
});

t.test('--password-file: needs a name without a password, and a file with text', async (t) => {
  const file = join(temporaryDirectory(t), 'password');
  const errorOf = async (...args: string[]) => {
    const { code, stderr } = await lumesh('members', '--api', '127.0.0.1:0', '--password-file', file, ...args);
    t.equal(code, 2);
    return stderr;
  };
  t.match(await errorOf('--user', 'ann'), /cannot read --password-file: ENOENT\n/);
  writeFileSync(file, ' \n');
  t.match(await errorOf('--user', 'ann'), /cannot read --password-file: it is empty\n/);
  for (const args of [[], ['--user', 'ann:secret']]) t.match(await errorOf(...args), /needs a name without a password/);
});
