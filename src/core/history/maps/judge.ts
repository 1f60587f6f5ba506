/** Decides whether a write changes a map. */
import type { StoredEntry } from '../../frames/history.js';
import type { DecodedWrite, MapHeaders } from '../../message/map-headers.js';
import type { Unstored } from '../leader/led-log.js';
import { containsPosition } from '../log/position.js';
import type { MapIndex, Value } from './map-index.js';
import type { LedMap } from './map-log.js';
import { sizeOf } from './snapshot.js';

const decoder = new TextDecoder();

/** Returns the headers of the entry to append, or why nothing is stored. `ifGrowing` is why the map must not grow. */
export function judge(
  { index, rule, channelLog }: LedMap,
  { mark, headers, only, ifUnchangedSince: since, ifContains }: DecodedWrite,
  { data, binary }: Pick<StoredEntry, 'data' | 'binary'>,
  ifGrowing: Unstored | null,
): MapHeaders | Unstored {
  // Refuse to clear an empty map whose name has `*`, because the name is probably meant as a pattern.
  if (mark[0] === 'clear' && index.size === 0 && channelLog.name.includes('*')) return 'key_not_found';
  if (mark[0] !== 'set' && mark[0] !== 'remove') return { mark: ['clear'], headers: '' };
  const old = index.get(mark[1]);
  if (ifContains !== undefined && old !== undefined && !decoder.decode(old.data).includes(ifContains))
    return 'key_changed';
  if (since) {
    if (old === undefined) return 'key_not_found';
    // After a reset or a restore, the same offset can belong to another value.
    if (old.offset > since.offset || !containsPosition(channelLog, since)) return 'key_changed';
  }
  if (mark[0] === 'remove') return old === undefined ? 'key_not_found' : removalOf(index, old);
  // A write without a version keeps the key's version, so that an outdated write cannot follow it.
  const [, key, version = old?.version ?? '', versionEpoch = old?.versionEpoch ?? ''] = mark;
  if (mark[2] !== undefined && old !== undefined && !isNewer(version, versionEpoch, old)) return 'version';
  if (only === 'new' && old !== undefined) return 'key_exists';
  if (only === 'exists' && old === undefined) return 'key_not_found';
  if (old === undefined && index.size >= rule.maxKeys) return 'too_many_keys';
  const growth = sizeOf({ key, data, binary, headers, version, versionEpoch }) - (old === undefined ? 0 : sizeOf(old));
  if (growth > 0 && index.bytes + growth > rule.maxBytes) return 'map_too_large';
  if (growth > 0 && ifGrowing !== null) return ifGrowing;
  return { mark: version === '' ? ['set', key] : ['set', key, version, versionEpoch], headers };
}

export function isNewer(version: string, epoch: string, old: Pick<Value, 'version' | 'versionEpoch'>): boolean {
  return (epoch !== '' && epoch !== old.versionEpoch) || BigInt(version) > BigInt(old.version);
}

/** A removal has the headers of the removed value, so that it passes the same filters. */
export function removalOf(index: MapIndex, { key, headers }: Value): MapHeaders {
  return { mark: ['remove', key, index.size - 1], headers };
}
