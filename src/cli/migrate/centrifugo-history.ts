/** Converts the history, presence and maps of Centrifugo's namespaces to history rules, for `lumesh migrate`. */
import { MAX_META_TTL_SECONDS } from '../../config/sections/history.js';
import { convertMap } from './centrifugo-maps.js';
import { message } from './centrifugo-messages.js';
import { type Namespace, patternsOf, type Source } from './centrifugo-source.js';

type Rule = { readonly channels: readonly string[] } & Readonly<Record<string, unknown>>;

/** Centrifugo's default of `channel.history_meta_ttl`, which is much longer than that of lumesh. */
const DEFAULT_META_TTL_SECONDS = 2_592_000;

/** Returns the settings `history`, `historyMetaTtlSeconds` and `storage`. */
export function convertHistory(source: Source): Record<string, unknown> {
  const isCache = (path: string): boolean =>
    source.oneOf(`${path}force_recovery_mode`, ['stream', 'cache']) === 'cache';
  const hasDelta = (path: string): boolean => source.list(`${path}allowed_delta_types`).includes('fossil');
  const isAutomatic = (path: string): unknown => source.take(`${path}auto_cache_recover`) && isCache(path);
  source.patternOption('delta', hasDelta);
  source.patternOption('cache_recovery', isCache);
  source.patternOption('auto_cache_recover', isAutomatic);
  source.patternOption('force_push_join_leave');
  limitFeatures(source);
  const rules = source.namespaces.flatMap((namespace) => ruleOf(source, namespace) ?? []);
  // The first matching rule applies, so this one keeps the rule for "*" from applying to any namespace.
  if (rules.at(-1)?.channels[0] === '*')
    rules.splice(-1, 0, { channels: [`*${source.namespaceBoundary()}*`], size: 0, presence: false });
  return { history: rules, ...metaTtl(source), ...(rules.some(({ durable }) => durable) ? storage(source) : {}) };
}

/** A history rule enables recovery with history, and both the member list and its events with presence. */
function limitFeatures(source: Source): void {
  const has = (setting: string) => (path: string) => source.take(path + setting);
  source.limitOption('force_recovery', has('history_size'), has('force_recovery'));
  source.patternOption('allow_recovery');
  source.limitOption('presence', has('join_leave'), has('presence'));
  source.limitOption('join_leave', has('presence'), has('join_leave'));
}

function ruleOf(source: Source, namespace: Namespace): Rule | null {
  const { path } = namespace;
  const presence = [source.take(`${path}presence`), source.take(`${path}join_leave`)].includes(true);
  const channels = patternsOf(namespace);
  if (isMap(source, path)) return { channels, ...convertMap(source, path), presence };
  const size = source.take(`${path}history_size`) ?? 0;
  const ttlSeconds = source.seconds(`${path}history_ttl`);
  // Centrifugo keeps history only if both limits are set.
  const durable = size && ttlSeconds && storesHistory(source) ? { durable: true } : {};
  return size || presence ? { channels, size, ...(ttlSeconds ? { ttlSeconds } : {}), ...durable, presence } : null;
}

function isMap(source: Source, path: string): boolean {
  const setting = `${path}subscription_type`;
  if (source.peek(setting) === 'stream') source.take(setting);
  return source.peek(setting) === 'map';
}

/** Returns true if Centrifugo kept history in a database, so that it survived a restart of all nodes. */
function storesHistory(source: Source): boolean {
  const type = source.peek(source.peek('broker.enabled') ? 'broker.type' : 'engine.type');
  return /^(redis|postgres)/.test(String(type));
}

function storage(source: Source): Record<string, unknown> {
  source.warn(message('durable'));
  source.warn(message('bootstrap'));
  return { storage: { directory: 'data', bootstrap: 1 } };
}

/** Converts the longest `history_meta_ttl`, because lumesh has one value for all channels. */
function metaTtl(source: Source): Record<string, unknown> {
  const shared = source.seconds('channel.history_meta_ttl');
  const given = new Set(
    source.namespaces.flatMap(
      ({ path }) =>
        source.seconds(`${path}history_meta_ttl`) ??
        shared ??
        (source.peek(`${path}history_size`) ? DEFAULT_META_TTL_SECONDS : []),
    ),
  );
  if (given.size === 0) return {};
  const historyMetaTtlSeconds = Math.min(Math.ceil(Math.max(...given)), MAX_META_TTL_SECONDS);
  if (given.size > 1 || !given.has(historyMetaTtlSeconds)) source.warn(message('metaTtl', historyMetaTtlSeconds));
  return { historyMetaTtlSeconds };
}
