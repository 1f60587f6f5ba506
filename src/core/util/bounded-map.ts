/**
 * Inserts an entry as the newest, and evicts the oldest if the map then exceeds its limit. The cost grows with the size of
 * the map, so use a LinkedMap for thousands of entries that change often.
 */
export function setBounded<Key, Value>(map: Map<Key, Value>, key: Key, value: Value, limit: number): void {
  map.delete(key);
  map.set(key, value);
  if (map.size <= limit) return;
  for (const oldest of map.keys()) {
    map.delete(oldest);
    return;
  }
}
