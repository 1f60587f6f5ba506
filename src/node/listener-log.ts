/**
 * Logs the address and access mode of each client listener, and warns if an anonymous listener exposes channels that
 * another listener protects.
 */
import { isIPv6 } from 'node:net';
import { KEY_OPTIONS } from '../access/listener-options.js';
import type { AccessMode } from '../adapters/adapter.js';
import { clientProtocol } from '../adapters/index.js';
import { isLoopback } from '../config/cross-validation.js';
import type { ServerConfig } from '../config/schema.js';
import type { Log } from '../core/ports.js';
import type { Script } from '../scripting/script.js';

export interface OpenListener {
  readonly server: ServerConfig;
  readonly port: number;
  readonly script: Script;
}

/** Logs the listeners and returns the addresses that they are bound to. */
export function logListeners(listeners: readonly OpenListener[], log: Log): string[] {
  const described = listeners.map(({ server, port, script }) => ({
    isLocal: isLoopback(server.bind),
    address: `${isIPv6(server.bind) ? `[${server.bind}]` : server.bind}:${port}`,
    protocol: server.protocol,
    access: (clientProtocol(server).accessMode ?? scriptAccessMode)(script),
    subscribe: script.access.listener.options.get('subscribe')?.value,
    publish: script.access.listener.options.get('publish')?.value,
  }));
  for (const { isLocal, ...fields } of described) log.info('listening for clients', fields);
  const secured = described.find(
    ({ access, subscribe }) => !['script', 'anonymous'].includes(access) || subscribe !== undefined,
  );
  for (const { isLocal, address, access, subscribe } of described) {
    if (secured === undefined || isLocal || access !== 'anonymous' || subscribe !== undefined) continue;
    log.warn(
      `anyone can subscribe to any channel on ${address}, including channels that ${secured.address} protects; set clients.token or clients.subscribe to protect every listener`,
      { address },
    );
  }
  return [...new Set(described.map(({ address }) => address))];
}

function scriptAccessMode({ access: { listener, usage } }: Script): AccessMode {
  if (KEY_OPTIONS.some((name) => listener.options.get(name)?.value)) return 'token';
  return usage.usesAccessModule || usage.sources.has('access.lua') ? 'anonymous' : 'script';
}
