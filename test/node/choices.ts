/** Lets the tests of other features omit the access settings that a node requires. test/access/safe-defaults.test.ts tests those. */
import { mergeOptions } from '../../src/access/listener-options.js';
import { authenticatesClients, hasSubscribeRule } from '../../src/access/listener-state.js';
import type { Loaded } from '../../src/config/load.js';

/** Allows all channels on listeners that have a login but no rule, and keeps public metrics and empty Pusher prefixes. */
export function withOpenChoices(loaded: Loaded): Loaded {
  const { servers, clients } = loaded.config;
  const sources = new Map([['access.metrics', 'createNode'], ...loaded.sources]);
  for (const [i, server] of servers.entries()) {
    const options = mergeOptions(server, clients);
    if (authenticatesClients(server.protocol, options) && !hasSubscribeRule(server.protocol, options))
      server.options = [...server.options, { name: 'subscribe', value: '*' }];
    for (const k of server.apps.keys()) sources.set(`servers.${i}.apps.${k}.channelPrefix`, 'createNode');
  }
  return { ...loaded, sources };
}
