/**
 * Implements `npm run test:long -- [--minutes 60] [--from SEED] [--only seeds|rules|handovers]`. `lumesh sim` uses one core,
 * so each core runs its own range of seeds.
 */
import { execFile } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import t from 'tap';
import { failuresOf, PROTOCOLS, samplePairs, singleFaults } from './stages/handovers.js';

/** A large heap makes garbage collection rare. It runs on the main thread, because other processes use the other cores. */
const V8_FLAGS = ['--min-semi-space-size=32', '--initial-old-space-size=512', '--single-threaded-gc'];
const PARTS = ['seeds', 'rules', 'handovers'];
const PAIRS = 500;
/** The distance between the first seeds of two cores. */
const SEEDS_PER_CORE = 1_000_000;

const { values } = parseArgs({
  options: { minutes: { type: 'string' }, from: { type: 'string' }, only: { type: 'string' } },
});
const minutes = Number(values.minutes ?? 60);
const firstSeed = Number(values.from ?? randomInt(1, 2e9));
const parts = PARTS.filter((part) => part === (values.only ?? part));
if (!(Number.isInteger(minutes) && minutes > 0) || !Number.isInteger(firstSeed) || parts.length === 0)
  throw new Error(`--minutes takes a positive integer, --from a seed, and --only one of ${PARTS.join(', ')}`);

function simulate(args: string[]): Promise<void> {
  return new Promise((resolve) => {
    execFile(
      process.execPath,
      [...V8_FLAGS, 'dist/main.js', 'sim', ...args],
      { maxBuffer: 2 ** 28 },
      (error, stdout) => {
        t.error(error, `lumesh sim ${args.join(' ')}`, {
          report: stdout.match(/^(VIOLATION|to reproduce).*/gm) ?? stdout,
        });
        resolve();
      },
    );
  });
}

t.comment(`to repeat this run: npm run test:long -- --from ${firstSeed}`);
for (const protocol of parts.includes('handovers') ? PROTOCOLS : []) {
  const faults = singleFaults(protocol);
  const plans = [...faults.map((fault) => [fault]), ...samplePairs(faults, firstSeed, PAIRS)];
  t.strictSame(failuresOf(protocol, plans), [], `${protocol} handover: ${faults.length} faults and ${PAIRS} pairs`);
}
if (parts.includes('rules')) await simulate(['--rules']);
if (parts.includes('seeds'))
  await Promise.all(
    Array.from({ length: availableParallelism() }, (_, core) =>
      simulate(['--mix', '--minutes', String(minutes), '--from', String(firstSeed + core * SEEDS_PER_CORE)]),
    ),
  );
t.end();
