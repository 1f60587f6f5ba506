/** Follows the steps for copies of stopped nodes in docs/storage-recovery.md on a cluster of real processes. */
import { execFile } from 'node:child_process';
import { readFileSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { DurableCluster } from '../../processes/durable-cluster.js';
import { MAIN, NODE } from '../../support/program.js';

const run = promisify(execFile);

/** Runs the guide's code block that begins with `start`, with the given paths in place of the examples. */
function follow(start: string, directory: string, backup: string): Promise<unknown> {
  const block = readFileSync(new URL('../../../docs/storage-recovery.md', import.meta.url), 'utf8')
    .split(/```(?:sh\n)?/)
    .find((text) => text.startsWith(start))!;
  const script = block.replaceAll('/var/lib/lumesh', '"$1"').replaceAll('/backup/node-1', '"$2"');
  return run('sh', ['-ec', script.replace(/^lumesh .*/m, ''), 'sh', directory, backup]);
}

t.test('Backup: a restore brings back the backed-up messages and rejects later positions', async (t) => {
  const backups = t.testdir();
  const cluster = new DurableCluster(t);
  const stopAll = () => Promise.all(cluster.nodes.map((node) => node.end('SIGTERM')));
  const original = await cluster.add(3);
  await cluster.start();
  await cluster.underLoad(30, async () => undefined);
  const backedUp = cluster.ledger.length;

  t.strictSame(await stopAll(), [0, 0, 0]);
  // systemd makes the state directory of a dynamic user a symbolic link.
  const linked = cluster.directoryOf(original[0]);
  renameSync(linked, `${linked}-private`);
  symlinkSync(`${linked}-private`, linked);
  for (const node of original) await follow('cp -a', cluster.directoryOf(node), join(backups, node.id));
  await cluster.start();
  for (const { id } of original)
    await t.resolves(run(NODE, [MAIN, 'storage', 'verify', join(backups, id)]), `the copy of ${id} is valid`);

  const [added] = await cluster.add(1);
  await cluster.start([added]);
  await cluster.settled();
  await cluster.underLoad(12, async () => undefined);
  const lost = cluster.ledger.splice(backedUp);

  t.strictSame(await stopAll(), [0, 0, 0, 0]);
  rmSync(cluster.directoryOf(added), { recursive: true });
  for (const node of original)
    await follow('find /var/lib/lumesh/ -mindepth 1 -delete\ncp', cluster.directoryOf(node), join(backups, node.id));
  await cluster.start();
  await cluster.settled();

  const stored = await cluster.check(added);
  t.equal(stored.size, backedUp, 'the messages that were published after the backup are gone');
  t.equal(await cluster.reconnect(added, cluster.ledger[0]), true, 'a position from before the backup is recovered');
  t.equal(await cluster.reconnect(added, lost[0]), false, 'a later position is not recovered');
  await cluster.underLoad(lost.length + 30, async () => undefined);
  for (const last of [lost[0], lost.at(-1)!])
    t.equal(await cluster.reconnect(added, last), false, 'nor is it after new messages have reused its offset');
});
