/** Converts the permissions of Centrifugo's namespaces, for `lumesh migrate`. One that cannot be expressed exactly is not granted. */
import { message } from './centrifugo-messages.js';
import { type Namespace, patternsOf, type Source } from './centrifugo-source.js';

type Action = 'subscribe' | 'publish';

/** The namespaces in which a proxy of the converted listener decides about each action. */
type Proxied = Readonly<Record<Action, readonly Namespace[]>>;

/** The user is alone, first, last or in the middle of the list after "#". */
const USER_LISTS = ['{user}', '{user},*', '*,{user}', '*,{user},*'];

/** `admitsAnonymous` is true if the converted listener lets clients with an empty user ID use the channel rules by default. */
export function convertPermissions(
  source: Source,
  proxied: Proxied,
  admitsAnonymous: boolean,
): Record<Action, string[]> {
  const [subscribable, publishable] = (['subscribe', 'publish'] as const).map((action) => {
    const granted = source.namespaces.filter((namespace) => isGranted(source, namespace, action, proxied));
    convertAnonymous(source, action, granted, admitsAnonymous);
    return granted;
  });
  const rules = { subscribe: subscribeRule(source, subscribable), publish: publishRule(source, publishable) };
  for (const resource of ['history', 'presence'] as const) convertReads(source, resource);
  return rules;
}

/** Follows Centrifugo's order: a proxy takes precedence over the permissions, even if it cannot be converted. */
function isGranted(source: Source, namespace: Namespace, action: Action, proxied: Proxied): boolean {
  const { path } = namespace;
  const permissions = [
    source.take(`${path}allow_${action}_for_client`),
    action === 'publish' && source.take(`${path}allow_publish_for_subscriber`),
    source.peek('client.insecure'),
  ];
  source.take(`${path}allow_${action}_for_anonymous`);
  if (!/^(stream|map)$/.test(String(source.peek(`${path}subscription_type`) ?? 'stream'))) return false;
  if (source.peek(`${path}${action}_proxy_enabled`)) return proxied[action].includes(namespace);
  return !source.peek(`${path}subscribe_stream_proxy_enabled`) && permissions.includes(true);
}

function subscribeRule(source: Source, open: readonly Namespace[]): string[] {
  const limitsUsers = (path: string): unknown => source.take(`${path}allow_user_limited_channels`);
  const limited = source.namespaces.filter((namespace) => limitsUsers(namespace.path) && !open.includes(namespace));
  // A private channel needs a subscription token, which no rule restricts.
  const publicPatterns = ({ name }: Namespace): string[] => [`${name ?? ''}*`];
  source.limitOption('user_limited_channels', (path) => open.some((one) => one.path === path), limitsUsers);
  // The script compares the user with the list after "#".
  const patterns = (namespace: Namespace): string[] =>
    publicPatterns(namespace).map((pattern) => (limited.includes(namespace) ? `${pattern}#*` : pattern));
  const all = [...open, ...limited];
  // A rule cannot exclude the namespaces from "*".
  if (all.some(({ name }) => name === null)) source.option('subscribe_channels', source.scope(all, patterns));
  if (open.some(({ name }) => name === null)) return ['*'];
  const withUser = (pattern: string): string[] => USER_LISTS.map((users) => `${pattern}#${users}`);
  return [...open.flatMap(publicPatterns), ...limited.flatMap(publicPatterns).flatMap(withUser)];
}

function publishRule(source: Source, granted: readonly Namespace[]): string[] {
  const needsSubscription = ({ path }: Namespace): boolean =>
    !['client.insecure', `${path}publish_proxy_enabled`, `${path}allow_publish_for_client`].some((setting) =>
      source.peek(setting),
    );
  source.option('client_publish', granted.length > 0);
  source.option('publish_requires_subscription', source.scope(granted.filter(needsSubscription)));
  if (granted.every(({ name }) => name !== null)) return granted.flatMap(patternsOf);
  source.option('publish_channels', source.scope(granted));
  return ['*'];
}

function convertAnonymous(source: Source, action: Action, granted: readonly Namespace[], byDefault: boolean): void {
  const option = `allow_${action}_for_anonymous`;
  const allows = (path: string): boolean => allowsAnonymous(source, path, action);
  const isAffected = (path: string): boolean =>
    granted.some((one) => one.path === path) ||
    (action === 'publish' && source.peek(`${path}subscription_type`) === 'map');
  const affected = source.namespaces.filter(({ path }) => isAffected(path));
  const servesAnonymous = affected.some(({ path }) => allows(path));
  const isOnByDefault = byDefault || source.options.has(`${action}_proxy`);
  // The default for publishing depends on keys and proxies, so the output always states that permission.
  if (affected.length > 0 && (action === 'publish' || servesAnonymous !== isOnByDefault))
    source.options.set(option, servesAnonymous);
  if (servesAnonymous) source.limitOption(`anonymous_${action}_channels`, isAffected, allows);
}

/** Returns true if Centrifugo lets an anonymous client perform the action in a namespace, or asks a proxy about it. */
export function allowsAnonymous(source: Source, path: string, action: Action): boolean {
  const allows = (at: string, verb: string): boolean => {
    const isSetFor = (who: string): boolean => Boolean(source.peek(`${at}allow_${verb}_for_${who}`));
    if (source.peek(`${at}${verb}_proxy_enabled`)) return true;
    return isSetFor('anonymous') && (isSetFor('client') || isSetFor('subscriber'));
  };
  if (source.peek('client.insecure') || allows(path, action)) return true;
  // The listener option for publishing also covers writes to maps.
  return action === 'publish' && (allows(`${path}map.`, 'publish') || allows(`${path}map.`, 'remove'));
}

/** Converts the permissions to read history or presence. */
function convertReads(source: Source, resource: 'history' | 'presence'): void {
  const allows = (who: string) => (path: string) =>
    source.take(`${path}allow_${resource}_for_${who}`) ?? source.peek('client.insecure');
  const [client, subscriber, anonymous] = ['client', 'subscriber', 'anonymous'].map(allows);
  const features = resource === 'history' ? ['history_size'] : ['presence', 'join_leave'];
  const isUsed = source.namespaces.some(({ path }) => features.some((name) => source.peek(path + name)));
  // Without this option, every subscriber could read, including the anonymous ones.
  if (isUsed) source.options.set(`allow_${resource}_for_subscriber`, false);
  source.patternOption(`allow_${resource}_for_subscriber`, subscriber);
  source.patternOption(`allow_${resource}_for_client`, client);
  source.patternOption(`allow_${resource}_for_anonymous`, anonymous);
  if (source.options.has(`allow_${resource}_for_client`)) source.warn(message('readRules'));
}
