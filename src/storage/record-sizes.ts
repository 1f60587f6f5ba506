/** Tracks the size of each stored record, because a batch names the records that it removes only by ID. */

const MIN_CAPACITY = 1024;

export class RecordSizes {
  /** The total size of the records. */
  bytes = 0;
  /** The IDs in ascending order, and the size of each record. A removed record has size 0 until the next resize. */
  private ids = new Float64Array(0);
  private sizes = new Uint32Array(0);
  private length = 0;
  private count = 0;

  /** Adds a record whose ID is higher than those of all stored records. */
  add(id: number, size: number): void {
    if (this.length === this.ids.length) this.resize();
    this.ids[this.length] = id;
    this.sizes[this.length++] = size;
    this.count++;
    this.bytes += size;
  }

  /** Removes a stored record and returns its size. */
  remove(id: number): number {
    let low = 0;
    for (let high = this.length - 1; low < high; ) {
      const middle = (low + high) >>> 1;
      if (this.ids[middle] < id) low = middle + 1;
      else high = middle;
    }
    const size = this.sizes[low];
    this.sizes[low] = 0;
    this.count--;
    this.bytes -= size;
    // The highest IDs can be used again.
    while (this.length > 0 && this.sizes[this.length - 1] === 0) this.length--;
    return size;
  }

  /** Drops the removed records, and leaves room for half as many records as remain. */
  private resize(): void {
    const { ids, sizes, length } = this;
    const capacity = Math.max(MIN_CAPACITY, Math.ceil(this.count * 1.5));
    this.ids = new Float64Array(capacity);
    this.sizes = new Uint32Array(capacity);
    this.length = 0;
    for (let i = 0; i < length; i++) {
      if (sizes[i] === 0) continue;
      this.ids[this.length] = ids[i];
      this.sizes[this.length++] = sizes[i];
    }
  }
}
