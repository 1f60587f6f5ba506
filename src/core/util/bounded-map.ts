/** Inserts an entry as the newest, and evicts the oldest if the map then exceeds its limit. */
export function setBounded<Key, Value>(into: Map<Key, Value>, key: Key, value: Value, most: number): void {
  into.delete(key);
  into.set(key, value);
  if (into.size <= most) return;
  for (const oldest of into.keys()) {
    into.delete(oldest);
    return;
  }
}
