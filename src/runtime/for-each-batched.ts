/**
 * Goes through a long list without holding up the node: so many items in one turn of the event loop, the next ones in the next. A
 * client may name thousands of channels, and a node have a million; nobody waits until somebody is through with them.
 */

/** Items that are only looked at. Whoever does more with each says fewer. */
const LOOKED_AT = 10_000;

/** Calls `each` for every item, the first ones at once; then `done`. What comes or goes meanwhile may be seen or not. */
export function forEachBatched<Item>(
  items: Iterable<Item>,
  each: (item: Item) => void,
  done: () => void = () => {},
  atOnce = LOOKED_AT,
): void {
  const all = items[Symbol.iterator]();
  const step = (): void => {
    for (let left = atOnce; left > 0; left--) {
      const next = all.next();
      if (next.done) return done();
      each(next.value);
    }
    setImmediate(step);
  };
  step();
}
