/**
 * Memory for many small logs (storage/log.ts): large pages, cut into blocks that are chained. A log takes and gives back whole blocks, so
 * what one frees any other can use, and each loses no more than a part of one. A page of which nothing is used is given back.
 */

/** Of a block: smaller ones lose less at the end of a log, and more for the links between them. */
export const BLOCK_BYTES = 128;
const LINK_BYTES = 4;
/** Of a page; also what says that none is free. */
const PAGE_BLOCKS = 2048;

interface Page {
  readonly bytes: Uint8Array;
  /** Of a used block, the one after it, counted over all pages; of a free one, the next free one of this page. */
  readonly links: Uint32Array;
  free: number;
  used: number;
}

export class BlockAllocator {
  private used = 0;
  private readonly pages: (Page | null)[] = [];
  /** Pages with free blocks, from the last to the first: that one is filled, and so the others become empty. */
  private readonly roomy: number[] = [];

  /** Bytes of those that are used. */
  get size(): number {
    return this.used * (BLOCK_BYTES + LINK_BYTES);
  }

  private page(block: number): Page {
    return this.pages[Math.floor(block / PAGE_BLOCKS)]!;
  }
  /** Where the block is: in these bytes, from `startOf` on. */
  bytesOf(block: number): Uint8Array {
    return this.page(block).bytes;
  }
  startOf(block: number): number {
    return (block % PAGE_BLOCKS) * BLOCK_BYTES;
  }
  after(block: number): number {
    return this.page(block).links[block % PAGE_BLOCKS];
  }

  take(): number {
    if (this.roomy.length === 0) this.addPage();
    const number = this.roomy[this.roomy.length - 1];
    const page = this.pages[number]!;
    const place = page.free;
    page.free = page.links[place];
    page.used++;
    this.used++;
    if (page.free === PAGE_BLOCKS) this.roomy.pop();
    return number * PAGE_BLOCKS + place;
  }

  /** One more at the end of a chain. */
  extend(last: number): number {
    const block = this.take();
    this.page(last).links[last % PAGE_BLOCKS] = block;
    return block;
  }

  /** Bytes of a chain. */
  sizeOf(first: number, last: number): number {
    return this.count(first, last) * (BLOCK_BYTES + LINK_BYTES);
  }
  count(first: number, last: number): number {
    let count = 1;
    for (let block = first; block !== last; block = this.after(block)) count++;
    return count;
  }

  /** Gives back a chain from `first` on, up to the one before `end`. */
  free(first: number, end: number): void {
    for (let block = first; block !== end; ) {
      const next = this.after(block);
      this.give(block);
      block = next;
    }
  }

  give(block: number): void {
    const number = Math.floor(block / PAGE_BLOCKS);
    const page = this.pages[number]!;
    if (page.free === PAGE_BLOCKS) this.hasRoom(number);
    page.links[block % PAGE_BLOCKS] = page.free;
    page.free = block % PAGE_BLOCKS;
    page.used--;
    this.used--;
    if (page.used > 0 || this.roomy.length === 1) return;
    this.pages[number] = null;
    this.roomy.splice(this.roomy.indexOf(number), 1);
  }

  private addPage(): void {
    const links = new Uint32Array(PAGE_BLOCKS);
    for (let i = 0; i < PAGE_BLOCKS; i++) links[i] = i + 1;
    const page = { bytes: new Uint8Array(PAGE_BLOCKS * BLOCK_BYTES), links, free: 0, used: 0 };
    const hole = this.pages.indexOf(null);
    const number = hole < 0 ? this.pages.length : hole;
    this.pages[number] = page;
    this.hasRoom(number);
  }

  private hasRoom(page: number): void {
    let place = this.roomy.length;
    while (place > 0 && this.roomy[place - 1] < page) place--;
    this.roomy.splice(place, 0, page);
  }
}
