/** A set that is also a FIFO queue. */

export class SetQueue<T> extends Set<T> {
  /** A new iterator would first skip all deleted items, so emptying a large set would take quadratic time. */
  private cursor: Iterator<T, undefined> | null = null;

  /** Removes and returns the oldest item. */
  shift(): T | undefined {
    if (this.size === 0) return undefined;
    this.cursor ??= this.values();
    const item = this.cursor.next().value!;
    this.delete(item);
    // An iterator retains the set's former hash tables.
    if (this.size === 0) this.cursor = null;
    return item;
  }
}
