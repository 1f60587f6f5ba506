/** Logs the address and access mode of each client listener, and warns about one that undermines the others. */
import { isIPv6 } from 'node:net';
import { booleanOption, KEY_OPTIONS } from '../access/listener-options.js';
import { isLoopback } from '../config/cross-validation.js';
import type { ServerConfig } from '../config/schema.js';
import type { Log } from '../core/ports.js';
import type { Script } from '../scripting/script.js';

export interface OpenListener {
  readonly server: ServerConfig;
  readonly port: number;
  readonly script: Script;
}

/** `script` means that the listener's own script decides who may connect. */
type AccessMode = 'token' | 'token or anonymous' | 'connect proxy' | 'script' | 'anonymous';

/** Returns the addresses that the listeners are bound to. */
export function logListeners(listeners: readonly OpenListener[], log: Log): string[] {
  const described = listeners.map(({ server, port, script }) => ({
    isLocal: isLoopback(server.bind),
    address: `${isIPv6(server.bind) ? `[${server.bind}]` : server.bind}:${port}`,
    protocol: server.protocol,
    access: accessMode(server, script),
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
  return described.map(({ address }) => address);
}

function accessMode({ protocol }: ServerConfig, script: Script): AccessMode {
  const { listener, usage } = script.access;
  const isSet = (name: string): boolean => Boolean(listener.options.get(name)?.value);
  const hasKey = KEY_OPTIONS.some(isSet);
  if (protocol !== 'centrifuge') {
    if (hasKey) return 'token';
    return usage.usesAccessModule || usage.sources.has('access.lua') ? 'anonymous' : 'script';
  }
  const isOptional = booleanOption(listener.options, 'allow_anonymous_connect_without_token');
  if (hasKey) return isOptional ? 'token or anonymous' : 'token';
  if (isSet('connect_proxy')) return 'connect proxy';
  // The bundled script defines on_connect for any proxy, but only to collect headers.
  return script.defines('on_connect') && !usage.sources.has('proxies.lua') ? 'script' : 'anonymous';
}
