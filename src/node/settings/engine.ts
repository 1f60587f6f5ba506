/** Prepares the engine of an embedded node's client listeners. */
import { isMainThread } from 'node:worker_threads';
import type { ServerConfig } from '../../config/schema.js';
import { MeshError } from '../../errors.js';
import { requestWsEngine } from '../../listeners/engine/select.js';
import { HEADER_SLACK_BYTES } from '../../listeners/listeners.js';
import { raiseHeaderLimitFromThread } from '../../listeners/uws.js';

/** Applies the `engine` option and, in a worker thread, the header size limit. Call it before the node is built. */
export async function prepareEngine(engine: string | undefined, servers: readonly ServerConfig[]): Promise<void> {
  if (engine === 'ws') return requestWsEngine();
  if (engine !== undefined) throw new MeshError('invalid_argument', `engine must be 'ws' or absent, not '${engine}'`);
  if (isMainThread || servers.every(({ protocol }) => protocol === 'socket')) return;
  const maxHeaderBytes = Math.max(...servers.map((server) => server.maxHeaderBytes));
  await raiseHeaderLimitFromThread(maxHeaderBytes + HEADER_SLACK_BYTES);
}
