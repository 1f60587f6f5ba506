/**
 * Raises the limits that Centrifugo does not have, for `lumesh migrate`. An application that outgrew one of their defaults would
 * otherwise stop working after the migration.
 */
import { message } from './centrifugo-messages.js';
import { hasProxy } from './centrifugo-proxies.js';
import type { Source } from './centrifugo-source.js';

const MAX_COUNT = 1_000_000;
/** Half of the default `cluster.maxFrameBytes`, which must exceed it. */
const BODY_BYTES = 8_388_608;
const MAX_INFO_BYTES = 65_536;
/** The default of `lua.http.maxPending`, so that no proxy request waits for a connection. */
const PROXY_CONNECTIONS = 1000;

interface RaisedLimits {
  readonly api: Readonly<Record<string, number>>;
  readonly presence?: Readonly<Record<string, number>>;
  readonly lua?: { readonly http: { readonly connections: number } };
}

/** Must run after the proxies are converted. */
export function raiseLimits(source: Source): RaisedLimits {
  const isUsed = (setting: string): boolean => source.namespaces.some(({ path }) => source.peek(path + setting));
  const api = { centrifugoBroadcastChannels: MAX_COUNT, maxBodyBytes: BODY_BYTES };
  const presence = {
    ...(isUsed('join_leave') && { maxMembersForEvents: MAX_COUNT }),
    ...(isUsed('presence') && { maxListSize: MAX_COUNT }),
    ...((isUsed('presence') || isUsed('join_leave')) && { maxInfoBytes: MAX_INFO_BYTES }),
  };
  const names = [
    ...Object.keys(api).map((name) => `api.${name}`),
    ...Object.keys(presence).map((name) => `presence.${name}`),
    ...(hasProxy(source) ? ['lua.http.connections'] : []),
  ];
  source.warn(message('limits', new Intl.ListFormat('en', { type: 'disjunction' }).format(names)));
  return {
    api,
    ...(Object.keys(presence).length > 0 && { presence }),
    ...(hasProxy(source) && { lua: { http: { connections: PROXY_CONNECTIONS } } }),
  };
}
