/**
 * Implements `npm run test:long`. `lumesh sim` uses one core and stops at the first failing seed, so the seeds are split
 * into batches that run in parallel. A failure ends only its own batch.
 */
import { execFile } from 'node:child_process';
import { availableParallelism } from 'node:os';
import t from 'tap';
import { MODES } from './modes.js';

const SEEDS_PER_BATCH = 500;
/** A large heap makes garbage collection rare. It runs on the main thread, because other batches use the other cores. */
const V8_FLAGS = ['--min-semi-space-size=32', '--initial-old-space-size=512', '--single-threaded-gc'];

function testCommand(args: string[]) {
  t.test(`lumesh sim ${args.join(' ')}`, { buffered: true }, (t) => {
    execFile(process.execPath, [...V8_FLAGS, 'dist/main.js', 'sim', ...args], (error, stdout) => {
      t.error(error, 'the command succeeds', { report: stdout.match(/^(VIOLATION|to reproduce).*/gm) ?? stdout });
      t.end();
    });
  });
}

t.jobs = availableParallelism();
for (const { flags, seeds } of MODES)
  for (let done = 0; done < seeds; done += SEEDS_PER_BATCH)
    testCommand([...flags, '--from', String(done + 1), '--seeds', String(Math.min(SEEDS_PER_BATCH, seeds - done))]);
testCommand(['--rules']);
