/**
 * The CLI's entry point. Installs signal handlers before loading anything else, runs the command and sets the exit
 * code.
 */
import { constants } from 'node:os';
import { closeUnwantedDebugger, ignoreDebugSignal } from './cli/start/debug-signal.js';
import { exitSoon } from './cli/start/force-exit.js';
import { limitIdleGc, stopYoungGenerationGrowth } from './cli/start/gc-tuning.js';
import { listenForSignals } from './cli/start/signals.js';
import { nodeVersionProblem } from './runtime/platform.js';
import { limitBufferPool } from './runtime/retained.js';

const versionProblem = nodeVersionProblem();
if (versionProblem !== null) {
  process.stderr.write(`lumesh: ${versionProblem}\n`);
  process.exit(2);
}

/**
 * These commands run until they are stopped, so an early signal exits with 0. Other commands exit with 128 plus the
 * signal number.
 */
const isLongRunning = ['start', 'demo', 'outbox'].includes(process.argv[2]);
if (isLongRunning || process.pid === 1) {
  listenForSignals((signal) => (isLongRunning ? 0 : 128 + constants.signals[signal]));
}
// Ignore SIGHUP during startup. Its default action would end the process, and the configuration is about to be read
// anyway.
if (process.argv[2] === 'start') process.on('SIGHUP', () => undefined);
ignoreDebugSignal();

if (isLongRunning) limitIdleGc();
if (process.argv[2] === 'start') {
  stopYoungGenerationGrowth();
  limitBufferPool();
}

const { run } = await import('./cli/program.js');
const { handleOutputErrors } = await import('./cli/output/stdout.js');
handleOutputErrors();
await closeUnwantedDebugger();
const code = await run(process.argv.slice(2));
process.exitCode = code;
if (process.argv[2] === 'start') exitSoon(code);
