/** Selects the engine of this process: uWebSockets.js if its binary loads, and otherwise ws. */
import type { ServerConfig } from '../../config/schema.js';
import type { Log } from '../../core/ports.js';
import { MeshError } from '../../errors.js';
import { disableUws, HOW_TO_GET_UWS, loadUws } from '../uws.js';
import type { Engine } from './types.js';
import { UWS_ENGINE } from './uws/server.js';
import { WS_ENGINE } from './ws/server.js';

export const engine = (): Engine => (loadUws().library === null ? WS_ENGINE : UWS_ENGINE);

let isWsRequested = false;

/** Selects ws for every node of this thread. Throws a MeshError if an earlier node has selected uWebSockets.js. */
export function requestWsEngine(): void {
  if (!disableUws())
    throw new MeshError(
      'invalid_argument',
      "engine cannot be 'ws', because an earlier node of this thread has loaded uWebSockets.js; pass the option to the first node too",
    );
  isWsRequested = true;
}

/** Logs the use of the fallback engine, and throws a MeshError if a listener has a setting that it cannot honor. */
export function checkEngine(servers: readonly ServerConfig[], log: Log): void {
  if (servers.every(({ protocol }) => protocol === 'socket') || engine() !== WS_ENGINE) return;
  const [cause, remedy] = isWsRequested
    ? ["createNode was called with engine: 'ws'", 'omit that option']
    : [`uWebSockets.js does not load on Node.js ${process.versions.node} on this system`, HOW_TO_GET_UWS];
  if (!isWsRequested) log.debug(cause, { reason: loadUws().failure });
  // ws keeps a zlib stream for each connection and inflates in the background, outside the limits on input and memory.
  const compressed = servers.findIndex(({ compression }) => compression);
  if (compressed >= 0)
    throw new MeshError(
      'invalid_argument',
      `servers.${compressed}.compression is not available, because ${cause}; remove the setting, or ${remedy}`,
    );
  log.info(`client listeners use the slower ws engine, because ${cause}; for the faster engine, ${remedy}`);
}
