/** The backup of one node during an upgrade, when the command and the node can have different releases. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { DurableCluster } from '../../processes/durable-cluster.js';
import { temporaryDirectory } from '../../support/directories.js';
import { MAIN, NODE } from '../../support/program.js';
import { baselineMissing, buildBaseline } from './baseline.js';

t.test('Upgrade: the command of each release backs up a node of the other', { skip: baselineMissing }, async (t) => {
  const older = buildBaseline();
  for (const [command, program] of [
    [older, MAIN],
    [MAIN, older],
  ]) {
    const [cluster, copy] = [new DurableCluster(t, ['storage.bootstrap=1']), temporaryDirectory(t)];
    const [node] = await cluster.add(1);
    const data = cluster.directoryOf(node);
    node.program = program;
    await cluster.start();
    await cluster.underLoad(6, async () => undefined);
    mkdirSync(join(data, 'set-aside'));
    writeFileSync(join(data, 'set-aside/1.jsonl'), 'saved\n');
    execFileSync(NODE, [command, 'storage', 'backup', copy, '--api', node.addresses.api]);
    await cluster.kill();
    rmSync(data, { recursive: true });
    execFileSync(NODE, [MAIN, 'storage', 'restore', copy, data, '--node', node.id]);
    t.equal(readFileSync(join(data, 'set-aside/1.jsonl'), 'utf8'), 'saved\n');
    node.program = MAIN;
    await cluster.start();
    await cluster.check(node);
  }
});
