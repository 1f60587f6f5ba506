/** Follows the configuration in the supervisor, and reports the changes that replacing a worker does not apply. */
import type { Loaded, Origins } from '../../config/load.js';
import { differences } from '../../config/reload/hot-reload.js';
import { type ConfigWatcher, watchConfig } from '../../config/reload/watch.js';
import type { Config } from '../../config/schema.js';
import type { NodeLog } from '../../observability/log.js';

/** The supervisor opens these ports itself, or passes the values that it started with to each worker (flags.ts). */
const FIXED_SETTINGS = [
  'api.bind',
  'api.port',
  'api.grpcPort',
  'api.redisPort',
  'node.id',
  'cluster.port',
  'cluster.workerPort',
  'cluster.seeds',
];

export class SupervisorConfig {
  /** The last valid configuration. */
  latest: Config;
  readonly initial: Config;
  readonly watcher: ConfigWatcher;

  constructor(origins: Origins, loaded: Loaded, log: NodeLog) {
    this.initial = this.latest = loaded.config;
    const onReload = ({ config }: Loaded): void => {
      this.latest = config;
      log.change(config.logging);
      const settings = fixedChanges(this.initial, config);
      if (settings.length > 0)
        log.warn('changed settings need a restart of the supervisor; replacing its workers does not apply them', {
          settings,
        });
    };
    // The workers read the same files, and report their problems.
    const ignore = (): void => undefined;
    this.watcher = watchConfig(origins, loaded, onReload, ignore, { error: ignore });
  }
}

function fixedChanges(initial: Config, latest: Config): string[] {
  const changed = differences(initial, latest);
  // The workers share a client port that was chosen automatically only if the supervisor started with port 0.
  const ports = initial.servers.flatMap(({ port }, i) =>
    i < latest.servers.length && (port === 0) !== (latest.servers[i].port === 0) ? [`servers.${i}.port`] : [],
  );
  return [...FIXED_SETTINGS.filter((path) => changed.includes(path)), ...ports];
}
