/**
 * Warns at startup if the open-file limit is too low, and pauses the client listeners while file descriptors are
 * exhausted.
 */
import { DescriptorWatch, descriptorLimit } from '../runtime/file-descriptors.js';
import type { NodeParts } from './build.js';

/** Starts monitoring and returns a function that stops it. */
export function guardDescriptors({ config, log, metrics, gateway }: NodeParts): () => void {
  const limit = descriptorLimit();
  const maxConnections = config.servers.reduce((sum, server) => sum + server.maxConnections, 0);
  if (limit !== null && maxConnections >= limit) {
    log.warn('the open-file limit is too low for maxConnections; raise it with ulimit -n or lower maxConnections', {
      openFiles: limit,
      maxConnections,
    });
  }
  const watch = new DescriptorWatch({
    ranOut() {
      metrics.count('drops_total', 1, 'no_descriptors');
      log.error('out of file descriptors; client listeners are paused until descriptors are available', {
        openFiles: limit,
        connections: gateway.count(),
      });
      gateway.pause();
    },
    recovered() {
      gateway.resume();
      log.info('file descriptors are available again; client listeners resumed', { connections: gateway.count() });
    },
  });
  return () => watch.stop();
}
