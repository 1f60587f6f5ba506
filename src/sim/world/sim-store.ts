/**
 * The simulated implementation of the Store port. A `SimDisk` belongs to a site and outlives its processes, and each
 * process reaches it through its own `SimStore`, which asserts the contract of the port.
 */
import type {
  EntryRecord,
  IdentifiedRecord,
  NodeRecord,
  Store,
  StoreBatch,
  StoreContents,
  StoreRecord,
} from '../../core/history/durable/store.js';
import { InvariantError } from '../../errors.js';
import type { Event, Host, VirtualTime } from './time.js';

/** The wall-clock time at which every run starts, in milliseconds since the Unix epoch. */
const WALL_CLOCK_START = 1_800_000_000_000;

/** The contents of a disk at one moment, as in a backup. */
export interface DiskSnapshot {
  readonly records: ReadonlyMap<number, StoreRecord>;
  readonly wasDamaged: boolean;
}

/** A batch that has been written but not synced. */
interface PendingWrite {
  readonly batch: StoreBatch;
  readonly store: SimStore;
  readonly synced: () => void;
  event: Event;
}

export class SimDisk {
  /** The synced records, in ascending order of ID. */
  records = new Map<number, StoreRecord>();
  /** The synced node record, or null if there is none. */
  nodeRecord: NodeRecord | null = null;
  /** The messages that were saved for the operator. */
  readonly setAside: EntryRecord[] = [];
  isNearlyFull = false;
  /** If true, the next sync fails. The flag is then cleared. */
  failsNextSync = false;
  /** The error of the host's wall clock, in milliseconds. */
  wallClockOffset = 0;
  /** Observe each batch when it is written, and when it reaches the disk. */
  onWrite: (batch: StoreBatch) => void = () => {};
  onSynced: (batch: StoreBatch) => void = () => {};
  private wasDamaged = false;
  private highestId = 0;
  private stalledUntil = 0;
  private pending: PendingWrite | null = null;
  private store: SimStore | null = null;

  constructor(
    private readonly time: VirtualTime,
    /** Draws the duration of one sync, in milliseconds. */
    public syncMs: () => number = () => 1,
  ) {}

  /** Opens the disk for a process. `onFailure` runs in a turn of the process if a sync fails, and must end it. */
  open(host: Host, onFailure: () => void = () => {}): SimStore {
    this.assertClosed('opened');
    this.store = new SimStore(this, host, onFailure);
    return this.store;
  }

  /** The batch that is being synced, or null. */
  get unsynced(): StoreBatch | null {
    return this.pending?.batch ?? null;
  }

  /**
   * Closes the disk because its process exited or its host lost power. An unsynced batch is either kept or lost as a
   * whole, because the real store discards a torn batch.
   */
  close(keepsUnsynced: boolean): void {
    const { pending } = this;
    this.pending = null;
    this.store = null;
    if (pending === null) return;
    pending.event.fn = null;
    if (keepsUnsynced) this.apply(pending.batch);
  }

  /** Delays all syncs until `ms` from now, including the one in progress. */
  stall(ms: number): void {
    this.resumeAt(Math.max(this.stalledUntil, this.time.now + ms));
  }

  /** Ends a stall now. */
  resume(): void {
    if (this.stalledUntil > this.time.now) this.resumeAt(this.time.now);
  }

  /** Corrupts the disk. The next process finds that the store was moved aside. */
  damage(): void {
    this.restore({ records: new Map(), wasDamaged: true });
  }

  /** Replaces the disk with an empty one. */
  wipe(): void {
    this.restore({ records: new Map(), wasDamaged: false });
  }

  snapshot(): DiskSnapshot {
    return { records: new Map(this.records), wasDamaged: this.wasDamaged };
  }

  /** Rolls the disk back to a snapshot. The store cannot detect this. */
  restore({ records, wasDamaged }: DiskSnapshot): void {
    this.assertClosed('replaced');
    this.records = new Map(records);
    this.wasDamaged = wasDamaged;
    this.highestId = this.findHighestId();
    this.nodeRecord = [...records.values()].find((record) => record.kind === 'node') ?? null;
  }

  wallTime(): number {
    return Math.floor(WALL_CLOCK_START + this.time.now + this.wallClockOffset);
  }

  /** Returns a copy of the synced records, for `SimStore.load`. */
  read(): StoreContents {
    const records = [...this.records].map(([id, record]) => ({ id, record: copyOf(record) }));
    return { wasDamaged: this.wasDamaged, records: records.values() };
  }

  /** Starts to sync a batch, for `SimStore.write`. */
  append(store: SimStore, { added, removed, setAside }: StoreBatch, synced: () => void): void {
    if (store !== this.store) throw new InvariantError('a batch was written to a closed store');
    this.validate(added, removed);
    const batch: StoreBatch = {
      added: added.map(({ id, record }) => ({ id, record: copyOf(record) })),
      removed: [...removed],
      setAside: setAside.map(copyOf),
    };
    this.pending = { batch, store, synced, event: this.scheduleSync() };
    this.onWrite(batch);
  }

  private scheduleSync(): Event {
    return this.time.at(Math.max(this.time.now, this.stalledUntil) + this.syncMs(), null, () => this.finishSync());
  }

  /** The disk finishes a sync even while the process is paused. The process learns the result when it resumes. */
  private finishSync(): void {
    const { batch, store, synced } = this.pending!;
    let notify = synced;
    if (this.failsNextSync) {
      this.failsNextSync = false;
      notify = store.onFailure;
    } else {
      this.pending = null;
      this.apply(batch);
    }
    this.time.at(this.time.now, store.host, () => {
      if (store === this.store) notify();
    });
  }

  private resumeAt(time: number): void {
    this.stalledUntil = time;
    if (!this.pending?.event.fn) return;
    this.pending.event.fn = null;
    this.pending.event = this.scheduleSync();
  }

  private validate(added: readonly IdentifiedRecord[], removed: readonly number[]): void {
    let previous = this.highestId;
    for (const { id } of added) {
      if (!Number.isSafeInteger(id) || id <= previous)
        throw new InvariantError(`record ID ${id} was added after ID ${previous}; IDs must increase`);
      previous = id;
    }
    const gone = new Set(removed);
    if (gone.size < removed.length) throw new InvariantError('a batch removes a record twice');
    for (const id of removed) {
      if (!this.records.has(id) && !added.some((one) => one.id === id))
        throw new InvariantError(`record ID ${id} was removed, but it is not in the store`);
    }
    const addedNodes = added.filter(({ id, record }) => record.kind === 'node' && !gone.has(id)).length;
    const keepsNode = this.nodeRecord !== null && !removed.some((id) => this.records.get(id) === this.nodeRecord);
    if (addedNodes + Number(keepsNode) > 1) throw new InvariantError('a batch leaves two node records in the store');
  }

  private apply(batch: StoreBatch): void {
    let addedNode: IdentifiedRecord | null = null;
    for (const one of batch.added) {
      this.records.set(one.id, one.record);
      this.highestId = one.id;
      this.wasDamaged = false;
      if (one.record.kind === 'node' && !batch.removed.includes(one.id)) addedNode = one;
    }
    for (const id of batch.removed) {
      if (this.records.get(id) === this.nodeRecord) this.nodeRecord = null;
      this.records.delete(id);
    }
    if (addedNode !== null) this.nodeRecord = addedNode.record as NodeRecord;
    if (!this.records.has(this.highestId)) this.highestId = this.findHighestId();
    this.setAside.push(...batch.setAside);
    this.onSynced(batch);
  }

  private findHighestId(): number {
    let highest = 0;
    for (const id of this.records.keys()) highest = id;
    return highest;
  }

  private assertClosed(action: string): void {
    if (this.store !== null) throw new InvariantError(`a disk cannot be ${action} while a process uses it`);
  }
}

/** One process's handle on a disk. */
export class SimStore implements Store {
  private isLoaded = false;
  private isWriting = false;

  constructor(
    private readonly disk: SimDisk,
    readonly host: Host,
    readonly onFailure: () => void,
  ) {}

  load(): StoreContents {
    if (this.isLoaded) throw new InvariantError('the store was loaded twice');
    this.isLoaded = true;
    return this.disk.read();
  }

  write(batch: StoreBatch, synced: () => void): void {
    if (this.isWriting) throw new InvariantError('a batch was written while another one was in flight');
    this.disk.append(this, batch, () => {
      this.isWriting = false;
      synced();
    });
    this.isWriting = true;
  }

  get isNearlyFull(): boolean {
    return this.disk.isNearlyFull;
  }

  wallTime(): number {
    return this.disk.wallTime();
  }
}

/** Copies a record, as serialization does, so that the disk shares no mutable state with a process. */
function copyOf<T extends StoreRecord>(record: T): T {
  if (record.kind === 'entry') return { ...record, data: new Uint8Array(record.data) };
  if (record.kind === 'stream') return { ...record, epochHistory: record.epochHistory.map((epoch) => ({ ...epoch })) };
  return JSON.parse(JSON.stringify(record)) as T;
}
