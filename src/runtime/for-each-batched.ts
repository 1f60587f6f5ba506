/**
 * Iterates over a large collection in batches, one per event-loop iteration, so that other work is not blocked. A
 * client can have thousands of channels, and a node a million.
 */

/** The default batch size, which suits cheap callbacks. Pass a smaller one for expensive callbacks. */
const DEFAULT_BATCH_SIZE = 10_000;

/**
 * Calls `each` for every item and then `done`. The first batch runs synchronously. Items added or removed in the
 * meantime may or may not be visited.
 */
export function forEachBatched<Item>(
  items: Iterable<Item>,
  each: (item: Item) => void,
  done: () => void = () => {},
  batchSize = DEFAULT_BATCH_SIZE,
): void {
  const all = items[Symbol.iterator]();
  const step = (): void => {
    for (let left = batchSize; left > 0; left--) {
      const next = all.next();
      if (next.done) return done();
      each(next.value);
    }
    setImmediate(step);
  };
  step();
}
