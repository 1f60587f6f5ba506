/** An index with several items for each key. It allocates a set only for a key with a second item, because most keys have one. */
export class MultiMap<Item extends object> {
  private readonly items = new Map<string, Item | Set<Item>>();

  /** Returns a copy, so the caller may change the index while it iterates. */
  get(key: string): Item[] {
    const known = this.items.get(key);
    return known === undefined ? [] : known instanceof Set ? [...known] : [known];
  }

  count(key: string): number {
    const known = this.items.get(key);
    return known === undefined ? 0 : known instanceof Set ? known.size : 1;
  }

  add(key: string, item: Item): void {
    const known = this.items.get(key);
    if (known instanceof Set) known.add(item);
    else if (known !== item) this.items.set(key, known === undefined ? item : new Set([known, item]));
  }

  delete(key: string, item: Item): void {
    const known = this.items.get(key);
    if (known === item || (known instanceof Set && known.delete(item) && known.size === 0)) this.items.delete(key);
  }
}
