/**
 * A first-in-first-out list: a ring of slots. A node has thousands of them with an item or two each, and so they are as small as what is
 * in them, and used again and again.
 */

const LEAST = 4;

export class Fifo<T> {
  length = 0;
  /** As many as a power of two, so that places go round by `& (slots.length - 1)`. */
  private slots: (T | undefined)[] = new Array(LEAST);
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

  /** The one after so many others. */
  at(place: number): T | undefined {
    return place >= 0 && place < this.length ? this.slots[(this.head + place) & (this.slots.length - 1)] : undefined;
  }

  shift(): T | undefined {
    if (this.length === 0) return undefined;
    const item = this.slots[this.head];
    this.slots[this.head] = undefined;
    this.head = (this.head + 1) & (this.slots.length - 1);
    this.length--;
    if (this.slots.length > LEAST && this.length * 8 <= this.slots.length) this.resize(this.slots.length / 2);
    return item;
  }

  /** Puts an item before all others. */
  unshift(item: T): void {
    if (this.length === this.slots.length) this.resize(this.length * 2);
    this.head = (this.head - 1) & (this.slots.length - 1);
    this.slots[this.head] = item;
    this.length++;
  }

  private resize(room: number): void {
    const slots = new Array<T | undefined>(room);
    for (let i = 0; i < this.length; i++) slots[i] = this.at(i);
    this.slots = slots;
    this.head = 0;
  }
}
