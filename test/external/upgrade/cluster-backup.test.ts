/** Backups and restores in a cluster that still has nodes of release 0.15.0. */

import { spawnSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { DurableCluster } from '../../processes/durable-cluster.js';
import { lumesh, Operator } from '../../slow/cli/backup/operator.js';
import { MAIN, NODE } from '../../support/program.js';
import { baselineMissing, buildBaseline } from './baseline.js';

const nothing = async () => undefined;

t.test('Upgrade: one upgraded node backs up a cluster of 0.15.0', { skip: baselineMissing }, async (t) => {
  const older = buildBaseline('0.15.0');
  const cluster = new DurableCluster(t);
  const operator = new Operator(t, cluster);
  const nodes = await cluster.add(3);
  for (const node of nodes) node.program = older;
  await cluster.start();
  await cluster.underLoad(20, nothing);
  t.match(await operator.backUp(nodes[0]), { code: 1, stderr: /runs a release before 0.16.0; upgrade the nodes/ });

  const copyOf = ({ id }) => join(`${operator.directory}-older`, id);
  for (const node of nodes)
    t.equal(spawnSync(NODE, [older, 'storage', 'backup', copyOf(node), '--api', node.addresses.api]).status, 0);
  await cluster.kill();
  for (const node of nodes) {
    rmSync(cluster.directoryOf(node), { recursive: true });
    const restored = await lumesh('storage', 'restore', copyOf(node), cluster.directoryOf(node), '--node', node.id);
    t.match(restored, { code: 0 }, 'a backup that 0.15.0 wrote is restored');
  }
  nodes[1].program = MAIN;
  await cluster.start();
  await cluster.settled();
  await cluster.underLoad(20, nothing);
  t.match(await operator.backUp(nodes[1]), { code: 0, stdout: /Store +node-2 /, stderr: /0.16.0: node-1, node-3\n/ });
  await operator.restore();
  await cluster.check(nodes[0]);

  const [added] = await cluster.add(1);
  await cluster.start([added]);
  await cluster.settled();
  t.match(await operator.backUp(added), { code: 1, stderr: /needs every store, but node-1, node-3 run a release/ });
});
