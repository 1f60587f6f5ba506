/** Lists the scripts of every node with their version, statistics and recent errors. */
import type { ScriptReport } from '../../api/backplane.js';
import type { Config } from '../../config/schema.js';
import type { Mesh } from '../../core/mesh/mesh.js';
import { gatherRows } from '../../core/mesh/scatter-gather.js';
import type { Script } from '../../scripting/script.js';

/**
 * Registers this node's request handler and returns a function that queries all nodes. `scripts` must be in the order
 * of `servers`.
 */
export function listScripts(
  mesh: Mesh,
  { servers, lua }: Pick<Config, 'servers' | 'lua'>,
  scripts: readonly Script[],
): (done: (scripts: readonly ScriptReport[]) => void) => void {
  const own = (): ScriptReport[] =>
    scripts.map((script, i) => {
      const { protocol } = servers[i];
      const { callbacks, errors, waiting, connections, timers, reloads, memoryBytes } = script.stats();
      const { entry, version, seconds, refused, latest } = script.about();
      return {
        node: mesh.nodeId,
        server: i,
        protocol,
        entry,
        version,
        seconds,
        reloads,
        refused,
        callbacks,
        errors,
        waiting,
        connections,
        timers,
        memoryBytes,
        memoryLimitBytes: lua.memoryLimitMb * 1024 * 1024,
        latest: latest.map((error) => ({ ...error, at: new Date(error.at).toISOString() })),
      };
    });
  return gatherRows(mesh, 'scripts', own);
}
