/** Logs the address and access mode of each client listener, and warns about channels that one listener exposes for another. */
import type { ServerConfig } from '../config/schema.js';
import type { Log } from '../core/ports.js';
import type { Script } from '../scripting/script.js';
import { describeAccess, findExposures } from './exposure.js';

export interface OpenListener {
  readonly server: ServerConfig;
  readonly port: number;
  readonly script: Script;
}

/** Logs the listeners and returns the addresses that they are bound to. */
export function logListeners(listeners: readonly OpenListener[], log: Log): string[] {
  const described = listeners.map(({ server, port, script }) => describeAccess(server, script, port));
  for (const [i, { address, server, access }] of described.entries()) {
    const { options } = listeners[i].script.access.listener;
    const rules = { subscribe: options.get('subscribe')?.value, publish: options.get('publish')?.value };
    log.info('listening for clients', { address, protocol: server.protocol, access, ...rules });
  }
  for (const { address, message } of findExposures(described)) log.warn(message, { address });
  return [...new Set(described.map(({ address }) => address))];
}
