/** Backups and restores in a cluster that still has nodes of the previous release. */

import { spawnSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { DurableCluster } from '../../processes/durable-cluster.js';
import { lumesh, Operator } from '../../slow/cli/backup/operator.js';
import { MAIN, NODE } from '../../support/program.js';
import { baselineMissing, buildBaseline } from './baseline.js';

const nothing = async () => undefined;

t.test('Upgrade: the backups of both releases are restored', { skip: baselineMissing }, async (t) => {
  const older = buildBaseline();
  const cluster = new DurableCluster(t);
  const operator = new Operator(t, cluster);
  const nodes = await cluster.add(3);
  for (const node of nodes) node.program = older;
  await cluster.start();
  await cluster.underLoad(20, nothing);

  const copyOf = ({ id }) => join(`${operator.directory}-older`, id);
  for (const node of nodes)
    t.equal(spawnSync(NODE, [older, 'storage', 'backup', copyOf(node), '--api', node.addresses.api]).status, 0);
  await cluster.kill();
  for (const node of nodes) {
    rmSync(cluster.directoryOf(node), { recursive: true });
    const restored = await lumesh('storage', 'restore', copyOf(node), cluster.directoryOf(node), '--node', node.id);
    t.match(restored, { code: 0 }, 'a backup that the baseline wrote is restored');
  }
  nodes[1].program = MAIN;
  await cluster.start();
  await cluster.settled();
  await cluster.underLoad(20, nothing);
  const olderBackup = [older, 'storage', 'backup', operator.directory, '--cluster', '--api', nodes[1].addresses.api];
  t.equal(spawnSync(NODE, olderBackup).status, 0, 'the command of the baseline backs up a mixed cluster');
  await operator.restore();
  await cluster.check(nodes[0]);

  await cluster.underLoad(20, nothing);
  t.match(await operator.backUp(nodes[0]), { code: 0 }, 'the current command does so through a node of the baseline');
  await operator.restore();
  await cluster.check(nodes[0]);
});
