/**
 * A map in the order of its last writes, whose operations take constant time. A Map keeps its deleted entries until it is
 * rehashed, so both finding its oldest entry and moving a busy key to its end take time in proportion to its size.
 */

interface Link<Key, Value> {
  readonly key: Key;
  value: Value;
  older: Link<Key, Value> | null;
  newer: Link<Key, Value> | null;
}

export class LinkedMap<Key, Value> {
  private readonly links = new Map<Key, Link<Key, Value>>();
  private first: Link<Key, Value> | null = null;
  private last: Link<Key, Value> | null = null;

  constructor(private readonly maxSize = Number.POSITIVE_INFINITY) {}

  get size(): number {
    return this.links.size;
  }

  get oldest(): { readonly key: Key; readonly value: Value } | null {
    return this.first;
  }

  has(key: Key): boolean {
    return this.links.has(key);
  }

  get(key: Key): Value | undefined {
    return this.links.get(key)?.value;
  }

  /** Makes the entry the newest, and evicts the oldest if the map then exceeds its maximum size. */
  set(key: Key, value: Value): void {
    let link = this.links.get(key);
    if (link === undefined) {
      link = { key, value, older: null, newer: null };
      this.links.set(key, link);
    } else this.unlink(link);
    link.value = value;
    link.older = this.last;
    if (this.last === null) this.first = link;
    else this.last.newer = link;
    this.last = link;
    if (this.size > this.maxSize) this.delete(this.first!.key);
  }

  delete(key: Key): void {
    const link = this.links.get(key);
    if (link === undefined) return;
    this.links.delete(key);
    this.unlink(link);
  }

  clear(): void {
    this.links.clear();
    this.first = null;
    this.last = null;
  }

  /** Returns a copy of the values, oldest first. */
  values(): Value[] {
    const values: Value[] = [];
    for (let link = this.first; link !== null; link = link.newer) values.push(link.value);
    return values;
  }

  /** Yields the oldest entry first. The caller may delete the current entry, but must make no other change. */
  *[Symbol.iterator](): Generator<[Key, Value]> {
    let link = this.first;
    while (link !== null) {
      const { key, value, newer } = link;
      yield [key, value];
      link = newer;
    }
  }

  private unlink(link: Link<Key, Value>): void {
    const { older, newer } = link;
    if (older === null) this.first = newer;
    else older.newer = newer;
    if (newer === null) this.last = older;
    else newer.older = older;
    link.older = null;
    link.newer = null;
  }
}
