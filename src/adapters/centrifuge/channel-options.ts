/** Listener options that enable a feature, either for all channels (`true`) or for a list of channel patterns. */
import type { ServerConfig } from '../../config/schema.js';
import { CHANNEL_OPTIONS } from '../../config/sections/centrifugo.js';
import { parseBoolean } from '../../config/sources/scalars.js';
import { Pattern, validatePattern } from '../../core/channels/pattern.js';
import { MeshError } from '../../errors.js';

type Matcher = (channel: string) => boolean;
export type Query = 'history' | 'presence';

/** The options that limit a feature or permission which is otherwise available on all channels. */
const LIMITING_OPTIONS = [
  'subscribe_channels',
  'publish_channels',
  'anonymous_subscribe_channels',
  'anonymous_publish_channels',
  'force_recovery',
  'presence',
  'join_leave',
] as const;
const NEWER_ENABLING_OPTIONS = ['allow_recovery', 'publish_requires_subscription'] as const;
const ENABLING_OPTIONS = [...CHANNEL_OPTIONS, ...NEWER_ENABLING_OPTIONS] as const;

/** Up to 0.15.0, the node passed these names only to scripts, which may therefore use them with another meaning. */
export const NEWER_OPTIONS: readonly string[] = [
  ...LIMITING_OPTIONS,
  ...NEWER_ENABLING_OPTIONS,
  'allow_history_for_subscriber',
  'allow_presence_for_subscriber',
];

export type ChannelOptions = Readonly<
  Record<(typeof LIMITING_OPTIONS | typeof ENABLING_OPTIONS)[number], Matcher> & {
    /** Returns true if a subscriber of the channel may read its history or presence. */
    subscriberMayRead(query: Query, channel: string, user: string): boolean;
    /** Returns true if a proxy of this kind is set for the channel. lua/proxies.lua selects the proxy by the same options. */
    hasProxy(kind: 'publish' | 'sub_refresh', channel: string): boolean;
  }
>;

/** Throws a MeshError that names the option with an invalid value. */
export function readChannelOptions(options: ServerConfig['options']): ChannelOptions {
  const values = new Map(options.map(({ name, value }) => [name, String(value).trim()]));
  const read = (name: string, byDefault: boolean): Matcher => channelMatcher(name, values.get(name) ?? `${byDefault}`);
  const matchers = Object.fromEntries([
    ...LIMITING_OPTIONS.map((name) => [name, read(name, true)]),
    ...ENABLING_OPTIONS.map((name) => [name, read(name, false)]),
  ]);
  const readersOf = (query: Query): ((channel: string, user: string) => boolean) => {
    if (!values.has(`allow_${query}_for_subscriber`)) return () => true;
    const [subscriber, client, anonymous] = ['subscriber', 'client', 'anonymous'].map((who) =>
      read(`allow_${query}_for_${who}`, false),
    );
    return (channel, user) => (subscriber(channel) || client(channel)) && (user !== '' || anonymous(channel));
  };
  const scopesOf = (kind: string): Matcher[] =>
    [...values]
      .filter(([name, url]) => url !== '' && url !== 'false' && new RegExp(`^${kind}(_\\d+)?_proxy$`).test(name))
      .map(([name]) => read(`${name}_channels`, true));
  const readers = { history: readersOf('history'), presence: readersOf('presence') };
  const proxies = { publish: scopesOf('publish'), sub_refresh: scopesOf('sub_refresh') };
  return {
    ...matchers,
    subscriberMayRead: (query, channel, user) => readers[query](channel, user),
    hasProxy: (kind, channel) => proxies[kind].some((matches) => matches(channel)),
  } satisfies Partial<ChannelOptions>;
}

export const mayAskForRecovery = (options: ChannelOptions, channel: string, user: string): boolean =>
  options.allow_recovery(channel) || options.subscriberMayRead('history', channel, user);

/** In a list that starts with `*`, a leading `!` excludes a pattern, and the last match decides. lua/option_patterns.lua does the same. */
function channelMatcher(name: string, value: string): Matcher {
  const selectsAll = parseBoolean(value);
  if (selectsAll !== undefined) return () => selectsAll;
  const invalid = (cause: string): MeshError =>
    new MeshError(
      'invalid_argument',
      `option ${name} must be true, false or space-separated channel patterns: ${cause}`,
    );
  // Centrifugo's configuration lists delta types, and "fossil" would otherwise be taken for a channel name.
  if (name === 'delta' && value === 'fossil') return () => true;
  const words = value.split(/\s+/);
  const entries = words.map((word) => {
    const isExcluded = words[0] === '*' && word.startsWith('!');
    const text = isExcluded ? word.slice(1) : word;
    const problem = validatePattern(text);
    if (problem !== null) throw invalid(problem);
    return { pattern: new Pattern(text), isExcluded };
  });
  return (channel) => entries.findLast(({ pattern }) => pattern.matches(channel))?.isExcluded === false;
}
