/** What a node does about file descriptors: says at the start when there may be too few, and lives on when they run out. */
import { DescriptorWatch, descriptorLimit } from '../runtime/file-descriptors.js';
import type { NodeParts } from './build.js';

/** Returns how to end it. */
export function guardDescriptors({ config, log, metrics, gateway }: NodeParts): () => void {
  const limit = descriptorLimit();
  const maxConnections = config.servers.reduce((sum, server) => sum + server.maxConnections, 0);
  if (limit !== null && maxConnections >= limit) {
    log.warn(
      'fewer files may be open than connections are allowed: raise the limit (ulimit -n), or lower maxConnections',
      {
        openFiles: limit,
        maxConnections,
      },
    );
  }
  const watch = new DescriptorWatch({
    ranOut() {
      metrics.count('drops_total', 1, 'no_descriptors');
      log.error('no file descriptors are left: the ports for clients are closed until there are some', {
        openFiles: limit,
        connections: gateway.count(),
      });
      gateway.pause();
    },
    recovered() {
      gateway.resume();
      log.info('there are file descriptors again, the ports for clients are open', { connections: gateway.count() });
    },
  });
  return () => watch.stop();
}
