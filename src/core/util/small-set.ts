/** A set that allocates a hash table only when it gets a second element. Most channels have only one subscriber. */
export class SmallSet<T extends object> implements Iterable<T> {
  /** The single element. Null if the set is empty or `more` is in use. */
  private only: T | null = null;
  private more: Set<T> | null = null;

  get size(): number {
    if (this.more !== null) return this.more.size;
    return this.only === null ? 0 : 1;
  }

  has(one: T): boolean {
    return this.more === null ? this.only === one : this.more.has(one);
  }

  add(one: T): void {
    if (this.more !== null) this.more.add(one);
    else if (this.only === null || this.only === one) this.only = one;
    else {
      this.more = new Set([this.only, one]);
      this.only = null;
    }
  }

  /** Returns false if the element was not in the set. */
  delete(one: T): boolean {
    if (!this.has(one)) return false;
    this.only = null;
    this.more?.delete(one);
    if (this.more?.size === 0) this.more = null;
    return true;
  }

  [Symbol.iterator](): Iterator<T> {
    if (this.more !== null) return this.more.values();
    return (this.only === null ? [] : [this.only]).values();
  }
}
