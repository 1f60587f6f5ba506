/**
 * One node: built from a configuration (node/build.ts), run until it is closed (node/run.ts), and taken down in the reverse order of
 * building. Nothing else in src/ knows all parts; each of them knows only the roles that it asks for.
 */
import { logVerbosity, setLogVerbosity } from '@grpc/grpc-js';
import type { Loaded } from '../config/load.js';
import { MeshError } from '../errors.js';
import { build } from './build.js';
import { CleanupStack } from './cleanup-stack.js';
import { run } from './run.js';
import { type NodeOptions, type RunningNode, StartError } from './running-node.js';

// grpc-js writes lines of its own to standard error; what they tell is in our log, with names.
setLogVerbosity(logVerbosity.NONE);

/** Builds a node and begins to join. Throws StartError, with everything taken down again, when a part cannot start. */
export async function createNodeFrom(loaded: Loaded, options: NodeOptions = {}): Promise<RunningNode> {
  const takedown = new CleanupStack();
  try {
    return run(await build(loaded, options, takedown), takedown);
  } catch (error) {
    await takedown.run();
    if (error instanceof MeshError || isSystemError(error)) throw new StartError((error as Error).message);
    throw error;
  }
}

function isSystemError(error: unknown): boolean {
  return error instanceof Error && 'syscall' in error;
}
