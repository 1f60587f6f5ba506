/**
 * Fits V8's heap limit to the container. With a limit that is too high, V8 postpones garbage collection until the
 * kernel kills the process. The limit can be set only when Node.js starts.
 */

import { isYoungGenerationTooLarge, raisedHeapMib, reducedHeapMib } from '../../runtime/memory.js';
import { tryExecve } from '../../runtime/platform.js';

/** The Docker image and the systemd unit use the same value. */
export const SMALL_YOUNG_GENERATION = '--max-semi-space-size=8';

/** Returns the Node.js options for each of the processes that share the container. */
export function nodeOptionsFor(processes: number): string[] {
  const mib = reducedHeapMib(processes) ?? raisedHeapMib(processes);
  const options = [...process.execArgv];
  if (mib !== null) options.push(`--max-old-space-size=${mib}`);
  if (isYoungGenerationTooLarge(mib)) options.push(SMALL_YOUNG_GENERATION);
  return options;
}

/** Restarts Node.js in this process, with the same PID, if the limit of either generation does not fit. */
export function restartWithFittingHeap(): void {
  // The restart would close an IPC channel, and the pipe behind `--config <(…)`.
  const usesDescriptors = process.connected || process.argv.some((argument) => /\/fd\/\d+$/.test(argument));
  const options = nodeOptionsFor(1);
  if (usesDescriptors || options.length === process.execArgv.length) return;
  tryExecve(process.execPath, [process.argv0, ...options, ...process.argv.slice(1)], process.env);
}
