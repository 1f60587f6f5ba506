/** Handles the ports that a node opens by default. If such a port is in use, the node starts without it. */
import { isSecondListenerExplicit } from '../../config/implicit-port.js';
import type { Loaded } from '../../config/load.js';
import type { Log } from '../../core/ports.js';
import { PortInUseError } from '../../net/listen.js';

/** The optional ports, keyed by setting. `off` is the configuration change that disables the port and its warning. */
const OPTIONAL_PORTS: Readonly<Record<string, { readonly name: string; readonly off: string }>> = {
  'api.grpcPort': { name: 'gRPC', off: 'api.grpcEnabled: false' },
  'api.redisPort': { name: 'Redis', off: 'api.redisEnabled: false' },
  'servers.1.port': { name: 'Centrifugo', off: 'a servers list without it' },
};

/** Runs `listen`, which opens the port of `setting`. Throws its error unless the port is optional and in use. */
export type PortOpener = (setting: string, listen: () => Promise<unknown>) => Promise<void>;

export function createPortOpener({ sources }: Loaded, log: Log): PortOpener {
  const isConfigured = (setting: string): boolean =>
    setting.startsWith('servers.') ? isSecondListenerExplicit(sources) : sources.has(setting);
  return async (setting, listen) => {
    try {
      await listen();
    } catch (error) {
      const optional = OPTIONAL_PORTS[setting];
      if (optional === undefined || isConfigured(setting) || !(error instanceof PortInUseError)) throw error;
      log.warn(
        `the default port of the ${optional.name} listener is in use, so the node starts without that listener; set ${setting}, or ${optional.off}`,
        { setting, reason: error.message },
      );
    }
  };
}
