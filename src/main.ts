/** The command line's entry: listens for signals before anything else is loaded, runs the command, and turns its end into an exit code. */
import { constants } from 'node:os';
import { limitIdleGc } from './cli/gc-tuning.js';
import { listenForSignals } from './cli/signals.js';

// Debian 12 has 18, whose first words would be about a function that it lacks.
if (Number.parseInt(process.versions.node, 10) < 20) {
  process.stderr.write(`lumesh: needs Node.js 20, 22, 24 or 26; this is ${process.version}\n`);
  process.exit(2);
}

/** These run until they are asked to end, and it is no failure when that comes early; others are interrupted, as shells expect it. */
const runsUntilAsked = ['start', 'demo'].includes(process.argv[2]);
if (runsUntilAsked || process.pid === 1) {
  listenForSignals((signal) => (runsUntilAsked ? 0 : 128 + constants.signals[signal]));
}
// A change of the configuration that comes while it is read anyway; by default the process would end.
if (process.argv[2] === 'start') process.on('SIGHUP', () => undefined);

// Now, because V8 11 (Node.js 20) crashes when this changes between two of the collections that it is about.
if (runsUntilAsked) limitIdleGc();

const { run } = await import('./cli/program.js');
process.exitCode = await run(process.argv.slice(2));
