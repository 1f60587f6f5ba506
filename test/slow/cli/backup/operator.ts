/** Runs the backup commands against a cluster of real processes, as the manual describes. */
import { spawn } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import type { DurableCluster } from '../../../processes/durable-cluster.js';
import { temporaryDirectory } from '../../../support/directories.js';
import { MAIN, NODE } from '../../../support/program.js';
import { withoutProgress } from '../../../support/progress.js';

export function lumesh(...args: string[]): Promise<{ code: number | null; stdout: string; stderr: string }> {
  const child = spawn(NODE, [MAIN, ...args], { stdio: ['ignore', 'pipe', 'pipe'] });
  const output = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const) child[name].on('data', (text) => (output[name] += text));
  return new Promise((resolve) =>
    child.on('close', (code) => resolve({ code, stdout: output.stdout, stderr: withoutProgress(output.stderr) })),
  );
}

export class Operator {
  readonly directory: string;

  constructor(
    private readonly t: Test,
    private readonly cluster: DurableCluster,
  ) {
    this.directory = join(temporaryDirectory(t), 'backups');
  }

  backUp(node: { addresses: { api: string } }, ...args: string[]) {
    return lumesh('storage', 'backup', this.directory, '--cluster', '--api', node.addresses.api, ...args);
  }

  /** Kills all nodes, deletes their disks, restores `nodes` and starts them. Returns the outcome for each. */
  async restore(nodes = this.cluster.nodes): Promise<string[]> {
    const { cluster } = this;
    await cluster.kill();
    const outcomes = await Promise.all(
      nodes.map(async (node) => {
        const data = cluster.directoryOf(node);
        rmSync(data, { recursive: true, force: true });
        const result = await lumesh('storage', 'restore', this.directory, data, '--node', node.id, '--json');
        this.t.match(result, { code: 0 }, `${node.id} is restored`);
        return JSON.parse(result.stdout).outcome;
      }),
    );
    await cluster.start(nodes);
    await cluster.settled();
    return outcomes;
  }
}
