/** Starts an embedded node. */

import { loadConfig } from '../config/load.js';
import { watchConfig } from '../config/reload/watch.js';
import type { Settings } from '../config/sources/settings.js';
import { largestPayload } from '../config/validation/cross-validation.js';
import { MeshError } from '../errors.js';
import { createNodeFrom } from '../node/index.js';
import { logRefusedReload } from '../node/lifecycle/reload.js';
import type { NodeEvent, NodeOptions, RunningNode } from '../node/running-node.js';
import { prepareEngine } from '../node/settings/engine.js';
import { nodeVersionProblem } from '../runtime/platform.js';
import { createHandle } from './node-handle.js';
import type { CreateOptions, Logger, LumeshNode } from './types.js';
import { invokeUserCallback } from './values.js';

const READY_WITHIN_MS = 60_000;

/**
 * Starts a node and waits until it is ready. If startup fails, the node's ports and other resources are released.
 *
 * @param settings - The settings of docs/reference/configuration.md, all optional.
 * @throws `ConfigError` with every invalid setting.
 * @throws `StartError` if a port or the data directory cannot be opened, or a script cannot be loaded.
 * @throws `MeshError` of kind `not_ready` if the node is not ready within `readyWithinMs`.
 * @throws The reason of `signal` if it is aborted.
 */
export async function createNode(
  settings: Settings = {},
  { readyWithinMs = READY_WITHIN_MS, signal, log, onEvent, onOccupancy, api, engine }: CreateOptions = {},
): Promise<LumeshNode> {
  const versionProblem = nodeVersionProblem();
  if (versionProblem !== null) throw new MeshError('invalid_argument', versionProblem);
  signal?.throwIfAborted();
  const origins = { settings };
  const loaded = loadConfig(origins);
  await prepareEngine(engine, loaded.config.servers);
  const listener = onEvent && ((event: NodeEvent) => invokeUserCallback(() => onEvent(event)));
  const running = await createNodeFrom(loaded, { onEvent: listener, onOccupancy, api, signal, log: toNodeLog(log) });
  try {
    await readyWithin(running, readyWithinMs, signal);
  } catch (error) {
    await running.close();
    throw error;
  }
  const watcher = watchConfig(
    origins,
    loaded,
    (changed) => running.reload(changed),
    ({ problems }) => logRefusedReload(running.log, problems),
    running.log,
  );
  void running.closed.then(() => watcher.stop());
  return createHandle(running, largestPayload(loaded.config));
}

const noop = (): void => undefined;
const SILENT: Logger = { debug: noop, info: noop, warn: noop, error: noop };

function toNodeLog(log: Logger | false | undefined): NodeOptions['log'] {
  if (log === undefined) return undefined;
  const logger = log === false ? SILENT : log;
  return {
    debug: (...line) => invokeUserCallback(() => logger.debug(...line)),
    info: (...line) => invokeUserCallback(() => logger.info(...line)),
    warn: (...line) => invokeUserCallback(() => logger.warn(...line)),
    error: (...line) => invokeUserCallback(() => logger.error(...line)),
    // The application controls its logger's level and format.
    change: noop,
  };
}

/** Resolves when the node is ready. Rejects if startup fails, times out or is aborted. */
function readyWithin({ ready, mesh }: RunningNode, ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    const aborted = () => finish(() => reject(signal?.reason));
    const timedOut = () => {
      const reasons = mesh.notReadyReasons().join('; ');
      finish(() => reject(new MeshError('not_ready', `the node is not ready after ${ms} ms: ${reasons}`)));
    };
    // A longer delay would overflow and fire immediately, so it means no timeout.
    const timer = ms > 0 && ms < 2 ** 31 ? setTimeout(timedOut, ms) : undefined;
    const finish = (settle: () => void) => {
      clearTimeout(timer);
      signal?.removeEventListener('abort', aborted);
      settle();
    };
    signal?.addEventListener('abort', aborted);
    if (signal?.aborted) aborted();
    ready.then(
      () => finish(resolve),
      (error) => finish(() => reject(error)),
    );
  });
}
