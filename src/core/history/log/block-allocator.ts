/**
 * Allocates memory for many small logs (log.ts). Large pages are divided into blocks, and each log is a chain of
 * blocks. Any log can reuse a freed block, and a log wastes at most the unused parts of its first and last blocks.
 * Empty pages are released.
 */

/** Smaller blocks waste less at the end of a log but need more links. */
export const BLOCK_BYTES = 128;
const LINK_BYTES = 4;
/** The number of blocks per page. This value also marks the end of a page's free list. */
const PAGE_BLOCKS = 2048;

interface Page {
  readonly bytes: Uint8Array<ArrayBuffer>;
  /**
   * For a used block, the global number of the next block in its chain. For a free block, the index of the page's next
   * free block.
   */
  readonly links: Uint32Array;
  free: number;
  used: number;
}

export class BlockAllocator {
  private used = 0;
  private pageCount = 0;
  private readonly pages: (Page | null)[] = [];
  /**
   * The pages with free blocks, in descending order. The lowest page is filled first, so that the others can become
   * empty.
   */
  private readonly availablePages: number[] = [];

  /** The bytes in use. */
  get size(): number {
    return this.used * (BLOCK_BYTES + LINK_BYTES);
  }

  /** The bytes of the free blocks in pages that cannot be released, because they also have used blocks. */
  get freeBytes(): number {
    return (this.pageCount * PAGE_BLOCKS - this.used) * (BLOCK_BYTES + LINK_BYTES);
  }

  /** Returns the first block of the pages that would be empty if the used blocks filled the lowest pages. */
  compactEnd(): number {
    let number = 0;
    for (let left = this.used; left > 0; number++) if (this.pages[number] !== null) left -= PAGE_BLOCKS;
    return number * PAGE_BLOCKS;
  }

  /** Moves the blocks of a chain that lie at or after `end` to the lowest pages. Returns the ends of the new chain. */
  compact(first: number, last: number, end: number): [first: number, last: number] {
    const newFirst = this.moveBelow(first, end);
    let moved = newFirst;
    for (let block = first; block !== last;) {
      block = this.after(moved);
      const next = this.moveBelow(block, end);
      this.page(moved).links[moved % PAGE_BLOCKS] = next;
      moved = next;
    }
    return [newFirst, moved];
  }

  private moveBelow(block: number, end: number): number {
    if (block < end) return block;
    const target = this.allocate();
    const start = this.startOf(block);
    this.bytesOf(target).set(this.bytesOf(block).subarray(start, start + BLOCK_BYTES), this.startOf(target));
    this.page(target).links[target % PAGE_BLOCKS] = this.after(block);
    this.release(block);
    return target;
  }

  private page(block: number): Page {
    return this.pages[Math.floor(block / PAGE_BLOCKS)]!;
  }
  /** Returns the page that contains the block. The block starts at `startOf(block)`. */
  bytesOf(block: number): Uint8Array {
    return this.page(block).bytes;
  }
  startOf(block: number): number {
    return (block % PAGE_BLOCKS) * BLOCK_BYTES;
  }
  after(block: number): number {
    return this.page(block).links[block % PAGE_BLOCKS];
  }

  allocate(): number {
    if (this.availablePages.length === 0) this.addPage();
    const number = this.availablePages[this.availablePages.length - 1];
    const page = this.pages[number]!;
    const index = page.free;
    page.free = page.links[index];
    page.used++;
    this.used++;
    if (page.free === PAGE_BLOCKS) this.availablePages.pop();
    return number * PAGE_BLOCKS + index;
  }

  /** Appends a block to the chain that ends at `last` and returns it. */
  extend(last: number): number {
    const block = this.allocate();
    this.page(last).links[last % PAGE_BLOCKS] = block;
    return block;
  }

  /** Returns the size of a chain in bytes. */
  sizeOf(first: number, last: number): number {
    return this.count(first, last) * (BLOCK_BYTES + LINK_BYTES);
  }
  count(first: number, last: number): number {
    let count = 1;
    for (let block = first; block !== last; block = this.after(block)) count++;
    return count;
  }

  /** Frees the blocks of a chain from `first` up to but not including `end`. */
  free(first: number, end: number): void {
    for (let block = first; block !== end;) {
      const next = this.after(block);
      this.release(block);
      block = next;
    }
  }

  release(block: number): void {
    const number = Math.floor(block / PAGE_BLOCKS);
    const page = this.pages[number]!;
    if (page.free === PAGE_BLOCKS) this.markAvailable(number);
    page.links[block % PAGE_BLOCKS] = page.free;
    page.free = block % PAGE_BLOCKS;
    page.used--;
    this.used--;
    if (page.used > 0 || this.availablePages.length === 1) return;
    this.pages[number] = null;
    this.pageCount--;
    // Detaching the buffer frees it without a garbage collection.
    page.bytes.buffer.transfer(0);
    this.availablePages.splice(this.availablePages.indexOf(number), 1);
  }

  private addPage(): void {
    const links = new Uint32Array(PAGE_BLOCKS);
    for (let i = 0; i < PAGE_BLOCKS; i++) links[i] = i + 1;
    const page = { bytes: new Uint8Array(PAGE_BLOCKS * BLOCK_BYTES), links, free: 0, used: 0 };
    const hole = this.pages.indexOf(null);
    const number = hole < 0 ? this.pages.length : hole;
    this.pages[number] = page;
    this.pageCount++;
    this.markAvailable(number);
  }

  private markAvailable(page: number): void {
    let index = this.availablePages.length;
    while (index > 0 && this.availablePages[index - 1] < page) index--;
    this.availablePages.splice(index, 0, page);
  }
}
