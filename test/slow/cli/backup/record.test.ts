/** `storage backup --cluster` records the time of its backup. */
import { mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { FILE, gaugeAt } from '../../../node/last-backup/nodes.js';
import { DurableCluster } from '../../../processes/durable-cluster.js';
import { lumesh, Operator } from './operator.js';

t.test('Cluster backup: records its time unless --no-record is given, and only warns if that fails', async (t) => {
  const cluster = new DurableCluster(t, ['storage.bootstrap=1']);
  const operator = new Operator(t, cluster);
  const [node] = await cluster.add(1);
  await cluster.start();
  await cluster.settled();
  const { api } = node.addresses;
  const backUp = async (...args: string[]) => JSON.parse((await operator.backUp(node, '--json', ...args)).stdout);

  const first = await backUp('--no-record');
  t.equal(await gaugeAt(api), null);
  t.match(await lumesh('storage', 'record-backup', operator.directory, '--api', api), { code: 0 });
  t.equal(await gaugeAt(api), first.time);
  const second = await backUp();
  t.equal(await gaugeAt(api), second.time);
  t.notOk(readdirSync(join(second.directory, 'member-1')).includes(FILE), 'a backup does not contain the record');
  t.match(await lumesh('storage', 'record-backup', '--clear', '--api', api), { code: 0 });
  t.equal(await gaugeAt(api), null);

  mkdirSync(join(cluster.directoryOf(node), `${FILE}.new`));
  t.match(await operator.backUp(node), {
    code: 0,
    stdout: /complete and verified/,
    stderr: /^warning: the time of the backup was not recorded .*no node has saved/,
  });
  t.match(await lumesh('storage', 'backup', join(operator.directory, 'one'), '--no-record', '--api', api), {
    code: 2,
    stderr: /--no-record requires --cluster/,
  });
});
