/** Validates the history rules of maps (docs/maps.md). */
import { covers, overlaps } from '../channel-patterns.js';
import type { Config } from '../schema.js';
import type { LatestOnlyRule } from '../sections/latest-only.js';

type Reporter = (path: string, text: string) => void;

/** A subscriber must be able to catch up with the changes that were made while it read the map. */
export const MIN_MAP_SIZE = 100;
/** Encoding can double the size of a map, and a reply between nodes has a few other fields. */
const frameBytesFor = (maxBytes: number): number => 2 * maxBytes + 4096;

/** `isSet` returns true if a setting was given, even with its default value. */
export function validateMaps(
  { history = [], cluster, clients }: Config,
  isSet: (path: string) => boolean,
  report: Reporter,
): void {
  refuseLatestOnlyMaps(clients.latestOnly ?? [], history, report);
  history.forEach(({ map, size, durable, whenFull }, i) => {
    if (map === undefined) return;
    const refuse = (name: string, text: string): void => report(`history.${i}.${name}`, text);
    if (size < MIN_MAP_SIZE) refuse('size', `must be at least ${MIN_MAP_SIZE} in a rule for maps`);
    if (isSet(`history.${i}.ttlSeconds`))
      refuse('ttlSeconds', 'does not apply to maps; use map.keyTtlSeconds to make keys expire');
    if (durable && whenFull === 'refuse')
      refuse('whenFull', 'cannot be "refuse" for maps, because they have no consumers');
    if (durable && map.keyTtlSeconds > 0)
      refuse('map.keyTtlSeconds', 'cannot be used with durable: true, because only keys in memory expire');
    if (map.removeOnLeave && map.keyTtlSeconds === 0)
      refuse('map.removeOnLeave', "requires map.keyTtlSeconds, which removes the keys of a crashed node's clients");
    if (map.removeOnLeave && map.clientKey === 'user')
      refuse('map.removeOnLeave', 'removes the key that equals a client ID, so it cannot be used with clientKey: user');
    if (map.clientKey !== 'any' && map.clients.length === 0)
      refuse('map.clientKey', 'has no effect unless map.clients lists set or remove');
    if (frameBytesFor(map.maxBytes) > cluster.maxFrameBytes)
      refuse(
        'map.maxBytes',
        `requires a cluster.maxFrameBytes of at least ${frameBytesFor(map.maxBytes)}; lower it or raise that limit`,
      );
  });
}

/** A client that skipped a change of a map would keep a wrong value for that key. */
function refuseLatestOnlyMaps(
  rules: readonly LatestOnlyRule[],
  history: NonNullable<Config['history']>,
  report: Reporter,
): void {
  const patterns = history.flatMap(({ channels, map }, index) => channels.map((text) => ({ text, map, index })));
  for (const [i, { channels }] of rules.entries()) {
    for (const text of channels) {
      // The first matching history rule applies, so later ones are irrelevant once a rule covers all the channels.
      const first = patterns.find((other) =>
        other.map === undefined ? covers(other.text, text) : overlaps(other.text, text),
      );
      if (first?.map === undefined) continue;
      report(
        `clients.latestOnly.${i}.channels`,
        `"${text}" can match the maps "${first.text}" of history.${first.index}, whose clients need every change; use a pattern that excludes them`,
      );
    }
  }
}
