/** A set that takes no table of its own as long as one is in it, as in nearly all: a hundred thousand channels have one subscriber each. */
export class SmallSet<T extends object> implements Iterable<T> {
  /** Null while there is none, and from the second on until all are gone. */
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

  /** False when it was not in it. */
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
