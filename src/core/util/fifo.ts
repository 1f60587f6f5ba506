/**
 * A FIFO queue on a ring buffer that grows and shrinks. A node has thousands of these queues, most with one or two
 * items.
 */

const MIN_CAPACITY = 4;

export class Fifo<T> {
  length = 0;
  /** The length is a power of two, so indexes wrap with `& (slots.length - 1)`. */
  private slots: (T | undefined)[] = new Array(MIN_CAPACITY);
  private head = 0;

  push(item: T): void {
    if (this.length === this.slots.length) this.resize(this.length * 2);
    this.slots[(this.head + this.length++) & (this.slots.length - 1)] = item;
  }

  first(): T | undefined {
    return this.slots[this.head];
  }

  last(): T | undefined {
    return this.at(this.length - 1);
  }

  /** Returns the item at this index from the front. */
  at(index: number): T | undefined {
    return index >= 0 && index < this.length ? this.slots[(this.head + index) & (this.slots.length - 1)] : undefined;
  }

  shift(): T | undefined {
    if (this.length === 0) return undefined;
    const item = this.slots[this.head];
    this.slots[this.head] = undefined;
    this.head = (this.head + 1) & (this.slots.length - 1);
    this.length--;
    if (this.slots.length > MIN_CAPACITY && this.length * 8 <= this.slots.length) this.resize(this.slots.length / 2);
    return item;
  }

  /** Inserts an item at the front. */
  unshift(item: T): void {
    if (this.length === this.slots.length) this.resize(this.length * 2);
    this.head = (this.head - 1) & (this.slots.length - 1);
    this.slots[this.head] = item;
    this.length++;
  }

  private resize(capacity: number): void {
    const slots = new Array<T | undefined>(capacity);
    for (let i = 0; i < this.length; i++) slots[i] = this.at(i);
    this.slots = slots;
    this.head = 0;
  }
}
