/** Ports that a node opens although nobody asked for them. If one is in use, the node starts without it. */
import type { Loaded } from '../config/load.js';
import type { Log } from '../core/ports.js';
import { isPortInUse } from '../net/listen.js';

/** Each optional port, by its setting, with the action that removes the warning. */
const OPTIONAL_PORTS: Readonly<Record<string, { readonly name: string; readonly off: string }>> = {
  'api.grpcPort': { name: 'gRPC', off: 'api.grpcEnabled: false' },
  'api.redisPort': { name: 'Redis', off: 'api.redisEnabled: false' },
  'servers.1.port': { name: 'Centrifugo', off: 'a servers list without it' },
};

/** Runs `listen`, which opens the port of `setting`. Throws its error unless the port is optional and in use. */
export type PortOpener = (setting: string, listen: () => Promise<unknown>) => Promise<void>;

export function createPortOpener({ sources }: Loaded, log: Log): PortOpener {
  // A listener is implicit only if the list is the default one and none of the listener's settings was given.
  const isConfigured = (setting: string): boolean =>
    setting.startsWith('servers.')
      ? [...sources.keys()].some((path) => path === 'servers' || path.startsWith('servers.1.'))
      : sources.has(setting);
  return async (setting, listen) => {
    try {
      await listen();
    } catch (error) {
      const optional = OPTIONAL_PORTS[setting];
      if (optional === undefined || isConfigured(setting) || !isPortInUse(error)) throw error;
      log.warn(
        `the default port of the ${optional.name} listener is in use, so the node starts without that listener; set ${setting}, or ${optional.off}`,
        { setting, reason: (error as Error).message },
      );
    }
  };
}
