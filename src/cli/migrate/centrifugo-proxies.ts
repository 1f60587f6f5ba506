/** Converts Centrifugo's HTTP proxies to the listener options of lua/proxies.lua, for `lumesh migrate`. */
import { message } from './centrifugo-messages.js';
import type { Source } from './centrifugo-source.js';

/** Centrifugo sets these headers itself, whatever the configuration says. */
const IGNORED_HEADER = /^(content-type|content-length|transfer-encoding|host)$/i;

/** Each function returns the value of one option for the proxy at `path`. */
const SETTINGS: Readonly<Record<string, (source: Source, path: string) => unknown>> = {
  http_headers: (source, path) => source.list(`${path}.http_headers`).join(' '),
  emulated_headers: (source, path) => source.list(`${path}.emulated_headers`).join(' '),
  static_headers: (source, path) => staticHeaders(source, `${path}.http.static_headers.`),
  timeout: (source, path) => source.seconds(`${path}.timeout`) ?? 1,
  include_connection_meta: (source, path) => source.take(`${path}.include_connection_meta`),
};

export function convertProxies(source: Source): void {
  const inUse = (kind: string): boolean =>
    source.namespaces.filter(({ path }) => usesDefaultProxy(source, path, kind)).length > 0;
  const proxies: readonly (readonly [string, string, unknown])[] = [
    ['connect', 'client.proxy.connect', source.take('client.proxy.connect.enabled')],
    ['refresh', 'client.proxy.refresh', source.take('client.proxy.refresh.enabled')],
    ['subscribe', 'channel.proxy.subscribe', inUse('subscribe_')],
    ['publish', 'channel.proxy.publish', inUse('publish_')],
    ['sub_refresh', 'channel.proxy.sub_refresh', inUse('sub_refresh_')],
    ['rpc', 'rpc.proxy', usesDefaultProxy(source, 'rpc.without_namespace.', '')],
  ];
  const converted: { readonly kind: string; readonly path: string }[] = [];
  for (const [kind, path, enabled] of proxies) {
    const endpoint = source.take(`${path}.endpoint`);
    if (endpoint === undefined) continue;
    if (!enabled) source.drop(`${path}.endpoint`, message('proxyDisabled'));
    else if (!/^https?:/.test(String(endpoint))) source.drop(`${path}.endpoint`, message('grpcProxy'));
    else {
      source.option(`${kind}_proxy`, endpoint);
      converted.push({ kind, path });
    }
  }
  if (converted.length === 0) return;
  for (const [name, read] of Object.entries(SETTINGS)) {
    const values = converted.map(({ path }) => read(source, path));
    if (new Set(values).size === 1) source.option(`proxy_${name}`, values[0]);
    else converted.forEach(({ kind }, i) => source.option(`${kind}_proxy_${name}`, values[i]));
  }
  source.warn(message('proxyScope'));
}

/** Returns true if any proxy was converted. */
export const hasProxy = ({ options }: Source): boolean => [...options.keys()].some((name) => name.endsWith('_proxy'));

/** `path` is that of a namespace, and `kind` is a prefix such as "subscribe_". */
export function usesDefaultProxy(source: Source, path: string, kind: string): boolean {
  const [enabled, name] = [`${path}${kind}proxy_enabled`, `${path}${kind}proxy_name`];
  if (!source.peek(enabled) || (source.peek(name) ?? 'default') !== 'default') return false;
  source.used.add(name).add(enabled);
  return true;
}

/** Returns one "Name: value" line for each header. Centrifugo accepts a mapping, or a list of keys and values. */
function staticHeaders(source: Source, prefix: string): string {
  const lines: string[] = [];
  for (const path of source.values.keys()) {
    if (!path.startsWith(prefix)) continue;
    const [, item, field] = /^(\d+)\.(key|value)$/.exec(path.slice(prefix.length)) ?? [];
    source.take(path);
    if (field === 'value' && source.values.has(`${prefix}${item}.key`)) continue;
    const name = field === 'key' ? String(source.values.get(path)) : path.slice(prefix.length);
    const value = source.values.get(field === 'key' ? `${prefix}${item}.value` : path);
    if (field === 'value' || !/^[\w!#$%&'*+.^`|~-]+$/.test(name) || typeof value !== 'string' || /\p{Cc}/u.test(value))
      source.reject(path, message('invalid', 'a header name and one line of text'));
    else if (!IGNORED_HEADER.test(name)) lines.push(`${name}: ${value}`);
  }
  return lines.join('\n');
}
