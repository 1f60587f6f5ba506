/**
 * Connects a worker to the supervisor's output. The start and the exit of a Node.js process switch the standard streams that it
 * inherits to blocking mode, for every process that shares them. If the log's reader had stalled, replacing one worker would
 * therefore block the others. Workers receive a pipe or socket under another descriptor instead, whose mode is left alone.
 */
import { type ChildProcess, type ForkOptions, fork } from 'node:child_process';
import { fstatSync } from 'node:fs';
import { IS_PM2_WORKER, LOG_DESCRIPTOR } from '../../observability/log-destination.js';
import { forEachLine } from '../../runtime/lines.js';

export function forkWithSharedLog(main: string, args: readonly string[], options: ForkOptions): ChildProcess {
  if (IS_PM2_WORKER) return forkWithRelayedLog(main, args, options);
  const output = fstatSync(1);
  if (!output.isFIFO() && !output.isSocket()) return fork(main, args, options);
  const errors = fstatSync(2);
  const isSameStream = errors.dev === output.dev && errors.ino === output.ino;
  const child = fork(main, args, {
    ...options,
    stdio: ['inherit', 'pipe', isSameStream ? 'pipe' : 'inherit', 'ipc', process.stdout.fd],
    env: { ...options.env, [LOG_DESCRIPTOR]: '4' },
  });
  child.stdout?.on('data', (bytes) => relay(bytes, process.stdout));
  child.stderr?.on('data', (bytes) => relay(bytes, process.stderr));
  return child;
}

/** In PM2's cluster mode, the inherited descriptors lead to the log of PM2's daemon, so the supervisor writes each line. */
function forkWithRelayedLog(main: string, args: readonly string[], options: ForkOptions): ChildProcess {
  const child = fork(main, args, { ...options, stdio: ['inherit', 'pipe', 'pipe', 'ipc'] });
  for (const name of ['stdout', 'stderr'] as const) {
    const input = child[name];
    if (input) forEachLine(input, (line) => process[name].write(`${line}\n`));
  }
  return child;
}

/** Passes on output other than the log, such as the report of a crash. It is dropped while the stream's buffer is full. */
function relay(bytes: Buffer, stream: NodeJS.WriteStream): void {
  if (!stream.writableNeedDrain) stream.write(bytes);
}
