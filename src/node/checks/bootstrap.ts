/** Detects a single node's `storage.bootstrap` in the configuration of a cluster. */
import type { Config } from '../../config/schema.js';

/** In a worker process, `storage.bootstrap` is the configured value multiplied by the number of `workers`. */
export function bootstrapWarnings({ storage, cluster }: Config, workers = 1): string[] {
  if (storage.directory === '' || storage.bootstrap > workers || cluster.seeds.length === 0) return [];
  return [
    'storage.bootstrap is 1, so a node with an empty data directory creates a second cluster if it starts while its seeds are down; remove the setting unless this is the only machine with a data directory',
  ];
}
