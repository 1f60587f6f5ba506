/** Converts the permissions of Centrifugo's namespaces, for `lumesh migrate`. One that cannot be expressed exactly is not granted. */
import { message } from './centrifugo-messages.js';
import { usesDefaultProxy } from './centrifugo-proxies.js';
import type { Source } from './centrifugo-source.js';

type Action = 'subscribe' | 'publish';

/** `admitsAnonymous` is true if the converted listener lets clients with an empty user ID use the channel rules by default. */
export function convertPermissions(source: Source, admitsAnonymous: boolean): Record<Action, string[]> {
  // A private channel needs a subscription token, which no rule restricts.
  const isPublic = (pattern: string): boolean => !pattern.startsWith('$');
  const subscribe = rule(source, 'subscribe', admitsAnonymous).filter(isPublic);
  const publish = rule(source, 'publish', admitsAnonymous);
  const limited = source
    .patterns('allow_user_limited_channels', 'clients.subscribe, each ending in #{user}', (path) =>
      source.take(`${path}allow_user_limited_channels`),
    )
    .filter((pattern) => isPublic(pattern) && !subscribe.includes(pattern));
  if (limited.length > 0) source.warn(message('severalUsers'));
  source.option('client_publish', publish.length > 0);
  for (const resource of ['history', 'presence']) convertReads(source, resource);
  return { subscribe: [...subscribe, ...limited.map((pattern) => `${pattern}#{user}`)], publish };
}

function rule(source: Source, action: Action, admitsAnonymous: boolean): string[] {
  const [forClient, forAnonymous] = [`allow_${action}_for_client`, `allow_${action}_for_anonymous`];
  const withAnonymous = source.namespaces.filter(({ path }) => source.take(path + forAnonymous));
  const servesAnonymous = source.namespaces.some(({ path }) => allowsAnonymous(source, path, action));
  let excludesAnonymous = false;
  const patterns = source.patterns(forClient, `clients.${action}`, (path) => {
    const isAllowed = source.take(path + forClient);
    if (source.peek('client.insecure')) return true;
    if (source.peek(`${path}${action}_proxy_enabled`))
      return usesDefaultProxy(source, path, `${action}_`) && source.options.has(`${action}_proxy`);
    if (!isAllowed || source.peek(path + forAnonymous)) return isAllowed;
    if (servesAnonymous && source.peek('client.allow_anonymous_connect_without_token')) {
      source.drop(path + forClient, message('widerForAnonymous'));
      return false;
    }
    excludesAnonymous = true;
    return true;
  });
  // The listener option applies to all channels.
  if (admitsAnonymous || source.options.has(`${action}_proxy`)) {
    if (excludesAnonymous && servesAnonymous) source.warn(message('emptyUser', `clients.${action}`));
    // The node warns if it admits clients without a token and their permission to publish is implicit.
    const needsValue = action === 'publish' && source.options.has('allow_anonymous_connect_without_token');
    if (needsValue || (excludesAnonymous && !servesAnonymous)) source.options.set(forAnonymous, servesAnonymous);
  } else if (!excludesAnonymous) source.option(forAnonymous, withAnonymous.length > 0);
  else for (const { path } of withAnonymous) source.drop(path + forAnonymous, message('anonymousEverywhere'));
  return patterns;
}

/** Returns true if Centrifugo lets an anonymous client perform the action in a namespace, or asks a proxy about it. */
function allowsAnonymous(source: Source, path: string, action: Action): boolean {
  const allows = (at: string, verb: string): boolean => {
    const isSetFor = (who: string): boolean => Boolean(source.peek(`${at}allow_${verb}_for_${who}`));
    if (source.peek(`${at}${verb}_proxy_enabled`)) return true;
    return isSetFor('anonymous') && (isSetFor('client') || isSetFor('subscriber'));
  };
  if (source.peek('client.insecure') || allows(path, action)) return true;
  // The listener option for publishing also covers writes to maps.
  return action === 'publish' && (allows(`${path}map.`, 'publish') || allows(`${path}map.`, 'remove'));
}

/** Converts the permissions to read history or presence without a subscription. */
function convertReads(source: Source, resource: string): void {
  const [forClient, forAnonymous] = [`allow_${resource}_for_client`, `allow_${resource}_for_anonymous`];
  const has = (path: string): unknown => source.take(path) ?? source.peek('client.insecure');
  source.patternOption(forClient, forClient, (path) => has(path + forClient));
  source.patternOption(forAnonymous, forAnonymous, (path) => has(path + forAnonymous) && has(path + forClient));
  if (source.options.has(forClient)) source.warn(message('readRules'));
}
