/** Keeps so many in a map and no more: what is put in comes last, and what came first goes when there are too many. */
export function setBounded<Key, Value>(into: Map<Key, Value>, key: Key, value: Value, most: number): void {
  into.delete(key);
  into.set(key, value);
  if (into.size <= most) return;
  for (const oldest of into.keys()) {
    into.delete(oldest);
    return;
  }
}
