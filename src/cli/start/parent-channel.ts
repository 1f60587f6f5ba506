/** Releases the IPC channel to the parent process when `lumesh start` ends. */
import cluster from 'node:cluster';
import { requestShutdown } from './signals.js';

/** Stops the channel from keeping the process alive, and from requesting a shutdown when it closes. */
export function releaseParentChannel(): void {
  process.off('disconnect', requestShutdown);
  // A worker of node:cluster exits with code 0 as soon as its channel closes, which would hide a failure.
  if (cluster.isWorker) process.channel?.unref();
  else if (process.connected) process.disconnect!();
}
