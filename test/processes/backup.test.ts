/** Follows the steps under "Back up and restore" in docs/durability.md on a cluster of real processes. */
import { execFile } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { MAIN, NODE } from '../program.js';
import { DurableCluster } from './durable-cluster.js';

const run = promisify(execFile);

t.test('Backup: a restore brings back the backed-up messages and rejects later positions', async (t) => {
  const backups = t.testdir();
  const cluster = new DurableCluster(t);
  const stopAll = () => Promise.all(cluster.nodes.map((node) => node.end('SIGTERM')));
  const original = await cluster.add(3);
  await cluster.start();
  await cluster.underLoad(30, async () => undefined);
  const backedUp = cluster.ledger.length;

  t.strictSame(await stopAll(), [0, 0, 0]);
  for (const node of original) await run('cp', ['-a', cluster.directoryOf(node), join(backups, node.id)]);
  await cluster.start();
  for (const { id } of original)
    await t.resolves(run(NODE, [MAIN, 'storage', 'verify', join(backups, id)]), `the copy of ${id} is valid`);

  const [added] = await cluster.add(1);
  await cluster.start([added]);
  await cluster.settled();
  await cluster.underLoad(12, async () => undefined);
  const lost = cluster.ledger.splice(backedUp);

  t.strictSame(await stopAll(), [0, 0, 0, 0]);
  for (const node of cluster.nodes) rmSync(cluster.directoryOf(node), { recursive: true });
  for (const node of original) await run('cp', ['-a', join(backups, node.id), cluster.directoryOf(node)]);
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
