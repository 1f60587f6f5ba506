/** Selects one page of a long, unordered list without sorting the whole list. */

/** Retains the k smallest items that it is offered. */
export class TopK<Item> {
  private candidates: Item[] = [];
  /** The largest item of a full page. Larger items are discarded immediately. */
  private threshold: Item | null = null;
  /** True if at least one item was discarded. */
  truncated = false;

  constructor(
    private readonly capacity: number,
    private readonly compare: (a: Item, b: Item) => number,
  ) {}

  offer(item: Item): void {
    if (this.threshold !== null && this.compare(item, this.threshold) > 0) this.truncated = true;
    else if (this.candidates.push(item) >= 2 * this.capacity) this.trim();
  }

  /** Returns the retained items in ascending order. */
  items(): readonly Item[] {
    this.trim();
    return this.candidates;
  }

  private trim(): void {
    this.candidates.sort(this.compare);
    if (this.candidates.length > this.capacity) this.truncated = true;
    this.candidates.length = Math.min(this.candidates.length, this.capacity);
    if (this.candidates.length === this.capacity) this.threshold = this.candidates[this.capacity - 1];
  }
}
