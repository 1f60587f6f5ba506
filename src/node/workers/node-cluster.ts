/** Prepares a node that runs in a worker of node:cluster, on which PM2's cluster mode is built. */
import cluster from 'node:cluster';
import type { Config } from '../../config/schema.js';
import { isPortInUse } from '../../net/listen.js';
import { createLog } from '../../observability/log.js';
import { createClock } from '../../runtime/clock.js';
import type { NodeOptions } from '../running-node.js';

/** The time that a process manager may need to stop the previous process, in addition to that process's drain. */
const HANDOVER_SECONDS = 15;
const POLL_MS = 100;

/** The first worker may be the only one, or the seed of the others. PM2 keeps the number of an instance across reloads. */
function isFirstWorker(): boolean {
  const instance = process.env[process.env.instance_var ?? 'NODE_APP_INSTANCE'];
  // In PM2's fork mode, the application's own workers all inherit the same instance number.
  return process.env.exec_mode === 'cluster_mode' ? instance === '0' : cluster.worker?.id === 1;
}

/**
 * Waits for a limited time until `cluster.port` is free, because a reload starts the new process before it stops the
 * previous one. Also warns if the workers have no way to find each other.
 */
export async function prepareClusterWorker(
  { cluster: { bind, port, seeds }, logging, acceptWhileDrainingSeconds, drainSeconds, drainExtensionSeconds }: Config,
  { log = createLog(logging, {}), clock = createClock(), signal }: NodeOptions,
): Promise<void> {
  if (seeds.length === 0 && !isFirstWorker())
    log.warn(
      "this node runs in PM2's cluster mode or in node:cluster without cluster.seeds, so the nodes of other workers would form separate clusters; set cluster.seeds, or run lumesh start --workers in fork mode",
    );
  if (port === 0 || !(await isPortInUse(bind, port))) return;
  const seconds = HANDOVER_SECONDS + acceptWhileDrainingSeconds + drainSeconds + drainExtensionSeconds;
  const deadline = clock.now() + seconds * 1000;
  log.warn(
    'cluster.port is in use; waiting for the previous process to release it; to run several nodes, use --workers or set cluster.port to 0',
    { port, seconds },
  );
  do {
    await new Promise<void>((resolve) => clock.after(POLL_MS, resolve));
    signal?.throwIfAborted();
  } while (clock.now() < deadline && (await isPortInUse(bind, port)));
}
