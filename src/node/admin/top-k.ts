/** Selects one page of a long, unordered list without sorting the whole list. */

/** Retains the k smallest items that it is offered. */
export class TopK<Item> {
  private kept: Item[] = [];
  /** The largest item of a full page. Larger items are discarded immediately. */
  private bound: Item | null = null;
  /** True if at least one item was discarded. */
  cut = false;

  constructor(
    private readonly most: number,
    private readonly compare: (a: Item, b: Item) => number,
  ) {}

  offer(item: Item): void {
    if (this.bound !== null && this.compare(item, this.bound) > 0) this.cut = true;
    else if (this.kept.push(item) >= 2 * this.most) this.trim();
  }

  /** Returns the retained items in ascending order. */
  items(): readonly Item[] {
    this.trim();
    return this.kept;
  }

  private trim(): void {
    this.kept.sort(this.compare);
    if (this.kept.length > this.most) this.cut = true;
    this.kept.length = Math.min(this.kept.length, this.most);
    if (this.kept.length === this.most) this.bound = this.kept[this.most - 1];
  }
}
