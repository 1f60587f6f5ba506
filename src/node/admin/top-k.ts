/** A page of a long list, without sorting it: the lowest items after a place, from items in any order. */

/** Keeps the lowest `most` of what it is offered. */
export class TopK<Item> {
  private kept: Item[] = [];
  /** The highest of a full page: what is above it need not be kept. */
  private bound: Item | null = null;
  /** More was offered than is kept. */
  cut = false;

  constructor(
    private readonly most: number,
    private readonly compare: (a: Item, b: Item) => number,
  ) {}

  offer(item: Item): void {
    if (this.bound !== null && this.compare(item, this.bound) > 0) this.cut = true;
    else if (this.kept.push(item) >= 2 * this.most) this.trim();
  }

  /** In order. */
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
