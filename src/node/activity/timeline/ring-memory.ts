/**
 * Allocates the rings of a record table on first use, and packs them without gaps into blocks.
 *
 * Packing keeps the memory proportional to the number of rings in use. V8 counts new buffers toward the limit at which it
 * starts a full garbage collection, so allocating a whole table for a few keys would also cause an early collection.
 */
import { invariant } from '../../../errors.js';
import { RecordBlock } from './record-block.js';

export const RING_SLOTS = 16;
const BLOCK_BYTES = 256 * 1024;
const UNALLOCATED = 0xffff;

export class RingMemory {
  private readonly blocks: RecordBlock[] = [];
  private readonly blockRings: number;
  /** For each ring, its index among the allocated rings, or UNALLOCATED. */
  private readonly indexes: Uint16Array;
  /** The allocated rings in the order of their memory. */
  private readonly owners: Uint16Array;
  private allocated = 0;

  constructor(
    private readonly rings: number,
    private readonly slotBytes: number,
  ) {
    invariant(rings <= UNALLOCATED, 'the index of a ring fits into 16 bits');
    this.blockRings = Math.floor(BLOCK_BYTES / slotBytes / RING_SLOTS);
    this.indexes = new Uint16Array(rings).fill(UNALLOCATED);
    this.owners = new Uint16Array(rings);
  }

  get allocatedBytes(): number {
    return this.blocks.reduce((sum, block) => sum + block.byteLength, 0);
  }

  has(ring: number): boolean {
    return this.indexes[ring] !== UNALLOCATED;
  }

  /** Returns a block that is positioned at a slot of a ring. Allocates the ring if necessary. `slot` wraps around. */
  seek(ring: number, slot: number): RecordBlock {
    if (!this.has(ring)) this.allocate(ring);
    const index = this.indexes[ring];
    return this.blockAt(index).seek(this.firstSlotAt(index) + (slot % RING_SLOTS));
  }

  /** Frees a ring whose slots the caller has cleared. The last ring takes its place, so that the last block can be freed. */
  free(ring: number): void {
    invariant(this.has(ring), 'only an allocated ring is freed');
    const index = this.indexes[ring];
    this.allocated--;
    const last = this.allocated;
    this.blockAt(last).move(this.firstSlotAt(last), RING_SLOTS, this.blockAt(index), this.firstSlotAt(index));
    this.assign(this.owners[last], index);
    this.indexes[ring] = UNALLOCATED;
    if (this.firstSlotAt(last) === 0) this.blocks.pop();
  }

  private allocate(ring: number): void {
    const index = this.allocated;
    if (this.firstSlotAt(index) === 0)
      this.blocks.push(new RecordBlock(Math.min(this.blockRings, this.rings - index) * RING_SLOTS, this.slotBytes));
    this.assign(ring, index);
    this.allocated++;
  }

  private assign(ring: number, index: number): void {
    this.indexes[ring] = index;
    this.owners[index] = ring;
  }

  private blockAt(index: number): RecordBlock {
    return this.blocks[(index / this.blockRings) | 0];
  }

  private firstSlotAt(index: number): number {
    return (index % this.blockRings) * RING_SLOTS;
  }
}
