/** A node in its own process, with a small heap and a listener of every client protocol. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import type { Test } from 'tap';
import type { Addresses } from '../../../processes/process.js';
import { heapFlags, LONG_TIMEOUTS, MAIN, NODE } from '../../../support/program.js';

export const MIB = 1024 * 1024;
/** Lets the test ask for the resident memory, on every system. */
const REPORT_MEMORY = 'data:text/javascript,process.on("message", () => process.send(process.memoryUsage.rss()))';

export interface SmallNode {
  readonly addresses: Addresses;
  /** Rejects, with the end of the node's log, if the process exits. */
  readonly crashed: Promise<never>;
  residentBytes(): Promise<number>;
  /** Returns the sum of the samples whose name and labels begin with the prefix. */
  metric(prefix: string): Promise<number>;
}

export async function startSmallNode(t: Test, directory: string, settings: object): Promise<SmallNode> {
  const all = { storage: { directory, bootstrap: 1 }, maxBufferedBytes: 32 * MIB, ...settings };
  const flags = [
    ...Object.entries(all).map(([name, value]) => `${name}=${JSON.stringify(value)}`),
    ...['cluster.port', 'api.port', 'api.grpcPort', 'api.redisPort'].map((name) => `${name}=0`),
  ];
  const child = fork(MAIN, ['start', ...flags.flatMap((flag) => ['--set', flag])], {
    silent: true,
    execPath: NODE,
    execArgv: [...heapFlags(64), '--import', REPORT_MEMORY],
    env: { PATH: process.env.PATH, ...LONG_TIMEOUTS },
  });
  let output = '';
  for (const pipe of [child.stdout, child.stderr])
    pipe?.on('data', (bytes) => {
      output = (output + bytes).slice(-3000);
    });
  const crashed = once(child, 'close').then(() => Promise.reject(new Error(`the node exited:\n${output}`)));
  const exited = crashed.catch(() => {});
  t.teardown(() => child.kill('SIGKILL') && exited);
  const nextMessage = async () => (await Promise.race([once(child, 'message'), crashed]))[0];
  const { addresses }: { addresses: Addresses } = await nextMessage();
  return {
    addresses,
    crashed,
    residentBytes() {
      child.send('memory');
      return nextMessage();
    },
    async metric(prefix) {
      const lines = (await (await fetch(`http://${addresses.api}/metrics`)).text()).split('\n');
      const samples = lines.filter((line) => line.startsWith(`lumesh_${prefix}`));
      return samples.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0);
    },
  };
}
