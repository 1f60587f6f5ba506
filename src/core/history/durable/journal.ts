/**
 * Groups changes into batches for the store. One batch is in flight at a time, and changes that arrive meanwhile form the
 * next one. All changes of one tick are in the same batch, so they survive a power loss together or not at all.
 */

import type { Clock } from '../../ports.js';
import type { EntryRecord, IdentifiedRecord, Store, StoreRecord } from './store.js';

class Batch {
  readonly added: IdentifiedRecord[] = [];
  readonly removed: number[] = [];
  readonly setAside: EntryRecord[] = [];
  readonly callbacks: (() => void)[] = [];
}

export class Journal {
  /** The highest record ID in use. The loader sets it. */
  lastId = 0;
  private open: Batch | null = null;
  private inFlight: Batch | null = null;
  private isStopped = false;

  constructor(
    private readonly store: Store,
    private readonly clock: Clock,
  ) {}

  /** Adds a record and returns its ID. */
  add(record: StoreRecord): number {
    const id = ++this.lastId;
    this.openBatch().added.push({ id, record });
    return id;
  }

  /** Removes a record. An ID of 0 stands for no record. */
  remove(id: number): void {
    if (id !== 0) this.openBatch().removed.push(id);
  }

  setAside(record: EntryRecord): void {
    this.openBatch().setAside.push(record);
  }

  /** Rule D1: calls `done` once all earlier changes are on disk. Callbacks run in order, and never synchronously. */
  afterSync(done: () => void): void {
    (this.open ?? this.inFlight ?? this.openBatch()).callbacks.push(done);
  }

  /** Discards the changes that have not been passed to the store. Nothing that depends on them was acknowledged. */
  stop(): void {
    this.isStopped = true;
  }

  private openBatch(): Batch {
    if (this.open === null) {
      this.open = new Batch();
      if (this.inFlight === null) this.clock.defer(this.write);
    }
    return this.open;
  }

  private readonly write = (): void => {
    const { open } = this;
    if (open === null || this.inFlight !== null || this.isStopped) return;
    this.open = null;
    this.inFlight = open;
    const { added, removed, setAside } = open;
    if (added.length + removed.length + setAside.length === 0) this.synced();
    else this.store.write({ added, removed, setAside }, this.synced);
  };

  private readonly synced = (): void => {
    if (this.isStopped) return;
    const { callbacks } = this.inFlight!;
    this.inFlight = null;
    // The next batch is written at the end of the tick, so that it includes the changes that the callbacks cause.
    if (this.open !== null) this.clock.defer(this.write);
    for (const done of callbacks) done();
  };
}
