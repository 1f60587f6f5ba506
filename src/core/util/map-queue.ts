/** A map that finds its oldest entry in constant time. The value of an existing key must not be replaced. */

export class MapQueue<Key, Value> extends Map<Key, Value> {
  /** A new iterator would first skip all deleted entries, so emptying a large map would take quadratic time. */
  private readonly cursor = this.entries();
  private oldest: [Key, Value] | undefined;

  first(): readonly [Key, Value] | undefined {
    if (this.size > 0) this.oldest ??= this.cursor.next().value;
    return this.oldest;
  }

  override delete(key: Key): boolean {
    if (this.oldest?.[0] === key) this.oldest = undefined;
    return super.delete(key);
  }
}
