/** Decides who a listener serves. A missing setting must never make a channel readable from another machine. */
import type { Config, ServerConfig } from '../config/schema.js';
import { parseBoolean } from '../config/sources/scalars.js';
import { patternsOf } from './channel-rules.js';
import { hasTokenKey, type ListenerOptions, mergeOptions } from './listener-options.js';
import { isReleased } from './released-scripts.js';
import type { ScriptUsage } from './script-usage.js';

/**
 * - `rules`: the settings decide which channels a client can read.
 * - `script`: the user's script decides.
 * - `local trial`: nothing decides, so all channels are readable, but only from this machine (local-trial.ts).
 */
export type ListenerState = 'rules' | 'script' | 'local trial';

/** The settings of a listener that do not change while it runs. */
export interface ListenerFacts {
  readonly protocol: ServerConfig['protocol'];
  /** True if `bind` is a loopback address. */
  readonly isLoopback: boolean;
  /** True if the port also serves another protocol with a default script, which skips the checks of this script. */
  readonly hasDefaultSibling: boolean;
}

export function listenerState(facts: ListenerFacts, options: ListenerOptions, usage: ScriptUsage): ListenerState {
  if (hasSubscribeRule(facts.protocol, options) || authenticatesClients(facts.protocol, options)) return 'rules';
  return decidesItself(facts, usage) ? 'script' : 'local trial';
}

/**
 * Returns true if the settings decide which channels clients can read. Pusher's apps and the `read` lists of streams count
 * as rules.
 */
export function hasSubscribeRule(protocol: ServerConfig['protocol'], options: ListenerOptions): boolean {
  if (protocol === 'pusher' || protocol === 'durable-streams' || options.has('subscribe')) return true;
  return protocol === 'centrifuge' && hasUnscopedProxy(options, 'subscribe');
}

export const authenticatesClients = (protocol: ServerConfig['protocol'], options: ListenerOptions): boolean =>
  hasTokenKey(options) || (protocol === 'centrifuge' && Boolean(options.get('connect_proxy')?.value));

/** Returns true if `clients.insecure` is in effect. A key on any listener shows that the node has private channels. */
export const isInsecure = ({ clients, servers }: Pick<Config, 'clients' | 'servers'>): boolean =>
  clients.insecure &&
  !hasTokenKey(mergeOptions({ protocol: 'websocket', options: [] }, clients)) &&
  !servers.some((server) => hasTokenKey(mergeOptions(server, clients)));

export const allowsAllChannels = (options: ListenerOptions): boolean =>
  patternsOf(String(options.get('subscribe')?.value ?? '')).includes('*');

/** Returns true if one of the proxies of this kind is asked about every channel. */
export function hasUnscopedProxy(options: ListenerOptions, kind: 'subscribe' | 'publish'): boolean {
  const isProxy = new RegExp(`^${kind}(_\\d+)?_proxy$`);
  return [...options].some(([name, { value }]) => {
    if (!isProxy.test(name) || !value) return false;
    const scope = String(options.get(`${name}_channels`)?.value ?? '*').trim();
    return scope === '*' || parseBoolean(scope) === true;
  });
}

/**
 * Returns true if the script itself decides which channels a client can read. The bundled scripts and their edited
 * copies do not, because they allow every channel that no rule denies.
 */
function decidesItself({ protocol, isLoopback }: ListenerFacts, usage: ScriptUsage): boolean {
  const { sources, optionsRead, callbacks } = usage;
  // Early versions of access.lua do not set `usesAccessModule`. They read the `subscribe` option, which distinguishes
  // them from an unrelated module with the same name.
  if (usage.usesAccessModule || (sources.has('access.lua') && optionsRead.has('subscribe'))) return false;
  if (protocol !== 'centrifuge') return true;
  const [entry = ''] = sources.values();
  if (sources.has('proxies.lua') || optionsRead.has('client_publish') || isReleased(entry)) return false;
  // A script without these callbacks grants no channel itself. On loopback, its listener is therefore a local trial.
  return !isLoopback || callbacks.includes('on_connect') || callbacks.includes('on_subscribe');
}
