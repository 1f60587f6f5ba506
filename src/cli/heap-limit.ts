/**
 * Fits V8's heap limit to a small container. With a limit that is too high, V8 postpones garbage collection until the
 * kernel kills the process. The limit can be set only when Node.js starts.
 */
import { execve } from '../runtime/execve.js';
import { reducedHeapMib } from '../runtime/memory.js';

/** Returns the Node.js options for each of the processes that share the container. */
export function nodeOptionsFor(processes: number): string[] {
  const mib = reducedHeapMib(processes);
  return mib === null ? process.execArgv : [...process.execArgv, `--max-old-space-size=${mib}`];
}

/** Restarts Node.js in this process, with the same PID, if its heap limit is too high. */
export function restartWithFittingHeap(): void {
  // The restart would close an IPC channel, and the pipe behind `--config <(…)`.
  const usesDescriptors = process.connected || process.argv.some((argument) => /\/fd\/\d+$/.test(argument));
  if (usesDescriptors || reducedHeapMib(1) === null) return;
  execve?.(process.execPath, [process.argv0, ...nodeOptionsFor(1), ...process.argv.slice(1)], process.env);
}
