/** The restrictions that a Centrifugo listener applies in addition to the channel rules. */
import type { Subject } from './claims.js';
import type { ChannelAction, ClientAccess } from './client-access.js';
import { booleanOption } from './listener-options.js';
import { authenticatesClients, hasUnscopedProxy } from './listener-state.js';

/** Returns whether clients without a user ID may perform the action. Throws a MeshError for an invalid option. */
export function allowsAnonymous({ options, policy, login }: ClientAccess, action: ChannelAction): boolean {
  const admitsGuests = !policy.tokens.enabled || booleanOption(options, 'allow_anonymous_connect_without_token');
  const isAllowed =
    action === 'subscribe'
      ? admitsGuests || Boolean(options.get('subscribe_proxy')?.value)
      : !authenticatesClients('centrifuge', options) || hasUnscopedProxy(options, 'publish');
  // If the script has its own login, a client without a user ID has not logged in.
  const byDefault = login !== 'script' && isAllowed;
  return booleanOption(options, `allow_${action}_for_anonymous`) ?? byDefault;
}

export const anonymousDenial = (action: ChannelAction): string =>
  `the client is anonymous, and allow_${action}_for_anonymous is off`;

/**
 * Returns why Centrifugo's naming conventions deny a channel to a user without a subscription token, or null. The bundled
 * `on_subscribe` makes the same check.
 */
export function conventionDenial(channel: string, user: string): string | null {
  if (channel.startsWith('$')) return 'a channel that starts with "$" requires a subscription token';
  const listAt = channel.lastIndexOf('#') + 1;
  if (listAt === 0 || (user !== '' && channel.slice(listAt).split(',').includes(user))) return null;
  return 'the user is not listed after the "#" in the channel name';
}

/** Returns why a script that calls `access.enforce` may not perform the action for a Centrifugo client, or null. */
export function centrifugoDenial(
  access: ClientAccess,
  action: ChannelAction,
  channel: string,
  client: Subject,
): string | null {
  if (client.user === '' && !allowsAnonymous(access, action)) return anonymousDenial(action);
  const allowed = access.allows(action, channel, client);
  if (allowed === false) return access.explain(action, channel, client);
  if (action === 'publish') {
    if (booleanOption(access.options, 'client_publish')) return null;
    return allowed ? 'the option client_publish is off' : 'clients.publish is not set';
  }
  // Without a rule, a listener that is not a local trial allows only channels that list their users after `#`.
  if (allowed === null && access.state !== 'local trial' && !channel.includes('#'))
    return 'clients.subscribe is not set';
  return conventionDenial(channel, client.user);
}
