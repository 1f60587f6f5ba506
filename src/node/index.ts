/**
 * Creates a node: builds its components from the configuration (build.ts), runs them (run.ts) and closes them in
 * reverse order. This folder is the only place that wires all components together.
 */
import cluster from 'node:cluster';
import { logVerbosity, setLogVerbosity } from '@grpc/grpc-js';
import type { Loaded } from '../config/load.js';
import { isError, MeshError } from '../errors.js';
import { build } from './build.js';
import { openHealthPort } from './health-port.js';
import { CleanupStack } from './lifecycle/cleanup-stack.js';
import { run } from './lifecycle/run.js';
import { type NodeOptions, type RunningNode, StartError } from './running-node.js';
import { prepareClusterWorker } from './workers/node-cluster.js';

// grpc-js writes to standard error. The node logs the same errors with more context.
setLogVerbosity(logVerbosity.NONE);

/** Builds a node and starts joining the cluster. If a component cannot start, cleans up and throws a StartError. */
export async function createNodeFrom(loaded: Loaded, options: NodeOptions = {}): Promise<RunningNode> {
  if (cluster.isWorker) await prepareClusterWorker(loaded.config, options);
  const cleanup = new CleanupStack();
  try {
    const components = await build(loaded, options, cleanup);
    const { config, api, log, metrics } = components;
    // With workers, the supervisor serves the health port.
    if (options.api !== false && options.siblings === undefined)
      cleanup.add(await openHealthPort(config.api, { isReady: api.isReady, log, meter: metrics }));
    return run(components, cleanup, options);
  } catch (error) {
    await cleanup.run();
    if (error instanceof MeshError || isSystemError(error))
      throw new StartError((error as Error).message, { cause: error });
    throw error;
  }
}

function isSystemError(error: unknown): boolean {
  return isError(error) && 'syscall' in error;
}
