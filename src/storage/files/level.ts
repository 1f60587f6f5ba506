/**
 * Extends classic-level so that no compaction sees a snapshot. A snapshot makes a compaction keep several versions of a record,
 * and LevelDB 1.20 can then bring an old version back. See docs/internals/storage-format.md "Snapshots".
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type ChainedBatch, ClassicLevel, type Iterator, type IteratorOptions } from 'classic-level';
import { orIfFailed } from './errors.js';
import { namesIn } from './files.js';
import { FlushGuard } from './flush-guard.js';

export type Snapshot = ReturnType<Database['snapshot']>;
export type RecordIterator = Iterator<Database, Buffer, Buffer>;

/**
 * The version of the patch in bin/leveldb-changes.js. In a build with this patch, holding a snapshot cannot damage the
 * store.
 */
const PATCH_VERSION = 3;
/** An iterator calls its snapshot's `ref` before each read, which throws once the snapshot is released. These stubs prevent that. */
const UNCOUNTED: PropertyDescriptorMap = { ref: { value: () => undefined }, unref: { value: () => undefined } };
const POLL_MS = 2;
/** No record has this key. */
const UNUSED_KEY = Buffer.of(0);

/** Returns the name of the write-ahead log that LevelDB writes to. */
export const newestLogOf = (names: readonly string[]): string | undefined =>
  names
    .filter((name) => /^\d+\.log$/.test(name))
    .sort((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10))
    .at(-1);

export class Database extends ClassicLevel<Buffer, Buffer> {
  /** Null if the build of LevelDB does not need it. */
  guard: FlushGuard | null = null;

  /** Whether LevelDB was built by bin/patch-leveldb.js, and by which release of it. */
  get patch(): 'current' | 'outdated' | 'none' {
    if (Number(this.getProperty('leveldb.lumesh-patch')) >= PATCH_VERSION) return 'current';
    return this.getProperty('leveldb.lookup-compaction') === 'off' ? 'outdated' : 'none';
  }

  /** Call this once the database is open, with the size at which LevelDB flushes its write buffer. */
  guardFlushes(writeBufferBytes: number): void {
    if (this.patch === 'current') return;
    // The property also counts the block cache and a buffer that is being flushed, so it never misses a full buffer.
    this.guard = new FlushGuard(() => Number(this.getProperty('leveldb.approximate-memory-usage')) > writeBufferBytes);
  }

  /** Lets a synchronous function read records and open iterators on one state of the database. */
  withSnapshot<Result>(read: (snapshot: Snapshot) => Result): Result {
    const snapshot = this.snapshot();
    try {
      return read(snapshot);
    } finally {
      // The snapshot is released before this call returns.
      void snapshot.close();
    }
  }

  /**
   * Opens an iterator that holds no snapshot. LevelDB reads only the snapshot's sequence number, at this moment, and the
   * iterator keeps the files that it needs. classic-level would hold a snapshot until the iterator is closed.
   */
  openIterator(options: Omit<IteratorOptions<Buffer, Buffer>, 'snapshot'>, snapshot?: Snapshot): RecordIterator {
    if (snapshot === undefined) return this.withSnapshot((own) => this.openIterator(options, own));
    snapshot.ref();
    try {
      return this.iterator<Buffer, Buffer>({ ...options, snapshot: Object.create(snapshot, UNCOUNTED) });
    } finally {
      snapshot.unref();
    }
  }

  /** Reads records of one state in the thread pool. */
  lookUp(keys: Buffer[]): Promise<(Buffer | undefined)[]> {
    const values = this.getMany<Buffer, Buffer>(keys, { fillCache: false });
    this.guard?.noteLookup(values);
    return values;
  }

  writeBatch(batch: ChainedBatch<Database, Buffer, Buffer>, sync: boolean): Promise<void> {
    const write = (): Promise<void> => batch.write({ sync });
    return this.guard === null ? write() : this.guard.write(write);
  }

  /**
   * Flushes the write buffer, and then merges the tables with keys in this range down to their deepest level. It resolves
   * even if that fails, so `checkCompactions` must follow.
   */
  async compact(from: Buffer, to: Buffer): Promise<void> {
    if (this.guard === null) return this.compactRange(from, to);
    let compacting: Promise<void> | undefined;
    await this.guard.flush(async () => {
      const newestLog = (): Promise<string | undefined> => namesIn(this.location).then(newestLogOf);
      const log = await newestLog();
      compacting = this.compactRange(from, to);
      const ended = Promise.allSettled([compacting]).then(() => true);
      // A write could overtake the flush in the thread pool. LevelDB begins a new log as soon as it has taken the buffer.
      while (!(await Promise.race([ended, sleep(POLL_MS, false)])))
        if ((await orIfFailed(newestLog(), log)) !== log) return;
    });
    return compacting;
  }

  /** Rejects if a flush or a compaction has failed. LevelDB reports that only to later writes. */
  checkCompactions(): Promise<void> {
    return this.writeBatch(this.batch().del(UNUSED_KEY), false);
  }

  /** Writes the contents of the write-ahead log to a synced table. */
  async flush(): Promise<void> {
    await this.compact(UNUSED_KEY, UNUSED_KEY);
    await this.checkCompactions();
  }
}
