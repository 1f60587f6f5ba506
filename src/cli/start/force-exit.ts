/** Ends the process when a socket, a timer or a blocked thread would keep it alive. */
import { tryExecve } from '../../runtime/platform.js';

/** How long the process may take to exit normally after its node has closed. */
const GRACE_MS = 2000;

/**
 * Exits with `code` unless the process exits normally within the grace period. `isStalled` means that a thread may be
 * blocked forever.
 */
export function exitSoon(code: number, isStalled = false): void {
  setTimeout(() => exitNow(code, isStalled), GRACE_MS).unref();
}

/**
 * Even `process.exit` waits for a thread that is blocked in a DNS lookup or a write. Replacing the program ends all
 * threads, and it also works for PID 1 of a container, which cannot kill itself.
 */
function exitNow(code: number, isStalled: boolean): void {
  tryExecve('/bin/sh', ['sh', '-c', `exit ${code}`], {});
  if (isStalled) process.kill(process.pid, 'SIGKILL');
  process.exit(code);
}
