/**
 * Reports readiness and liveness through files, for the image's health check and the Kubernetes liveness probe. Unlike a request
 * to the API port, this does not wait behind the backends' connections, and does not depend on its address, TLS or authentication.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { messageOf } from '../../errors.js';
import type { RunningNode } from '../../node/running-node.js';
import { setSharedInterval } from '../../runtime/timers.js';

const INTERVAL_MS = 1000;

/**
 * Rewrites the file every second while the node is ready, and removes it otherwise. An old modification time means that
 * the process is blocked or was killed. Returns a function that stops the updates and removes the file.
 */
export function maintainReadyFile(
  path: string,
  isReady: () => boolean,
  log: Pick<RunningNode['log'], 'warn'>,
  isInitiallyReady = false,
): () => void {
  let isFailing = false;
  const update = (ready: boolean): void => {
    try {
      if (ready) writeFileSync(path, '');
      else rmSync(path, { force: true });
      isFailing = false;
    } catch (error) {
      if (!isFailing)
        log.warn('cannot update the file for health checks; set LUMESH_READY_FILE to a writable path, or unset it', {
          file: path,
          error: messageOf(error as Error),
        });
      isFailing = true;
    }
  };
  update(isInitiallyReady);
  const stop = setSharedInterval(INTERVAL_MS, () => update(isReady()));
  return () => {
    stop();
    update(false);
  };
}

/** Rewrites `READY_PATH.alive` every second, whether or not the node is ready. Returns a function that stops that. */
export function maintainAliveFile(readyPath: string): () => void {
  // The ready file is in the same directory, and its failure is logged.
  return maintainReadyFile(`${readyPath}.alive`, () => true, { warn: () => {} }, true);
}
