/** Implements the Store port on an open LevelDB database. open-store.ts creates it. */
import type { ChainedBatch } from 'classic-level';
import type { Store, StoreBatch, StoreContents } from '../core/history/durable/store.js';
import type { Log, Meter } from '../core/ports.js';
import { invariant } from '../errors.js';
import { setSharedInterval } from '../runtime/timers.js';
import { encodeRecord, encodeTotals, KEY_BYTES, keyOf, TOTALS_KEY } from './codec.js';
import { Compactor } from './compactor.js';
import type { Database } from './database.js';
import { type StorageError, storageError } from './errors.js';
import { FreeSpace } from './free-space.js';
import { writeMarker } from './layout.js';
import type { Unlock } from './lock.js';
import type { RecordSizes } from './record-sizes.js';
import { SetAsideFile } from './set-aside.js';
import { countRecord, type Totals } from './totals.js';

export interface StoreOptions {
  /** An absolute path. */
  readonly directory: string;
  readonly minFreeBytes: number;
  readonly eraseSeconds: number;
  readonly log: Log;
  readonly meter: Meter;
}

/** A verified database and its contents. */
export interface OpenedDatabase extends StoreContents {
  readonly database: Database;
  readonly totals: Totals;
  readonly sizes: RecordSizes;
}

/** A chained batch, which costs a fraction of the CPU time of a batch that is passed as an array. */
type Operations = ChainedBatch<Database, string, Buffer>;

interface EncodedBatch {
  readonly operations: Operations;
  /** The size of the operations, and of the records that they remove. */
  readonly bytes: number;
  readonly removedBytes: number;
}

/** A write fails once it has been pending for this long. */
const STALL_SECONDS = 30;
/** The space that a start needs for LevelDB's manifests and other small files. */
const START_BYTES = 1_048_576;

/** A write in progress. Its age is counted in ticks, so that time during which the process was paused is excluded. */
interface PendingWrite {
  readonly done: Promise<void>;
  readonly startTick: number;
}

export class LevelStore implements Store {
  readonly directory: string;
  /** Set once a write has failed or stalled. The store then writes nothing more, and the node must stop. */
  failure: StorageError | null = null;
  /** Resolves when `failure` is set. */
  readonly failed: Promise<void>;
  private resolveFailed: () => void = () => undefined;
  private readonly space: FreeSpace;
  private readonly compactor: Compactor;
  private readonly setAside: SetAsideFile;
  private readonly stopTimer: () => void;
  private ticks = 0;
  /** The numbers of the last batch that is on disk, and of the batch in the marker file. */
  private syncedBatch: number;
  private markedBatch: number;
  private batchWrite: PendingWrite | null = null;
  private markerWrite: PendingWrite | null = null;
  private closing: Promise<void> | null = null;

  constructor(
    private readonly opened: OpenedDatabase,
    private readonly unlock: Unlock,
    private readonly options: StoreOptions,
  ) {
    const { directory, minFreeBytes, eraseSeconds, log } = options;
    this.directory = directory;
    this.failed = new Promise((resolve) => {
      this.resolveFailed = resolve;
    });
    this.space = new FreeSpace(directory, minFreeBytes, log, () => this.compactor.workingBytes);
    this.compactor = new Compactor(opened.database, {
      space: this.space,
      anchorKey: TOTALS_KEY,
      eraseSeconds,
      isReopened: opened.totals.batch > 0,
      liveBytes: () => opened.sizes.bytes,
      log,
    });
    this.setAside = new SetAsideFile(directory);
    this.syncedBatch = opened.totals.batch;
    this.markedBatch = opened.totals.batch;
    this.stopTimer = setSharedInterval(1000, () => void this.tick());
  }

  get isNearlyFull(): boolean {
    return this.space.isNearlyFull;
  }

  /** The space on the file system that is available to this process. */
  get freeBytes(): number {
    return this.space.bytes;
  }

  /** The size of the database, without damaged stores and messages that were set aside. */
  get bytesOnDisk(): number {
    return this.compactor.bytes;
  }

  wallTime(): number {
    return Date.now();
  }

  load(): StoreContents {
    return { wasDamaged: this.opened.wasDamaged, records: this.opened.records };
  }

  write(batch: StoreBatch, synced: () => void): void {
    if (this.failure !== null || this.closing !== null) return;
    invariant(this.batchWrite === null, 'a store writes one batch at a time');
    const startedAt = performance.now();
    const encoded = this.encode(batch);
    const done = this.commit(batch, encoded).then(
      () => {
        this.batchWrite = null;
        this.syncedBatch++;
        this.compactor.noteBatch(encoded.bytes, encoded.removedBytes);
        this.options.meter.observe('storage_sync_seconds', (performance.now() - startedAt) / 1000);
        if (this.failure === null && this.closing === null) synced();
      },
      (error) => {
        this.batchWrite = null;
        this.fail(error);
      },
    );
    this.batchWrite = { done, startTick: this.ticks };
  }

  /** Does the periodic work: detects stalls, advances the marker, measures the disk and compacts. It runs every second. */
  async tick(): Promise<void> {
    if (this.failure !== null) return;
    this.ticks++;
    if ([this.batchWrite, this.markerWrite].some((write) => write && this.ticks - write.startTick > STALL_SECONDS))
      return this.fail(new Error(`the disk has not completed a write in ${STALL_SECONDS} seconds`));
    if (this.closing !== null) return;
    await Promise.all([this.advanceMarker(), this.reclaimSpace()]);
  }

  /** Measures the database and the disk. */
  async measure(): Promise<void> {
    await this.compactor.measure();
    await this.space.measure();
  }

  private async reclaimSpace(): Promise<void> {
    await this.space.measure();
    if (this.closing !== null) return;
    await this.compactor.maintain();
    if (this.isNearlyFull) await this.space.measure();
  }

  /**
   * Waits for the write in progress, whose callback is not called, updates the marker and releases the directory. After
   * a stall, it returns without waiting, and the directory stays locked until the write ends.
   */
  close(): Promise<void> {
    this.closing ??= this.release();
    return this.closing;
  }

  private async release(): Promise<void> {
    const finish = async (): Promise<void> => {
      await Promise.all([this.batchWrite?.done, this.markerWrite?.done]);
      await this.advanceMarker();
      await this.opened.database.close().finally(this.unlock);
    };
    const finished = finish().catch((error) => this.fail(error));
    await Promise.race([finished, this.failed]);
    if (this.batchWrite === null && this.markerWrite === null) await finished;
    this.stopTimer();
  }

  /** Encodes a batch and applies it to the totals and the sizes. */
  private encode({ added, removed }: StoreBatch): EncodedBatch {
    const { totals, sizes } = this.opened;
    const operations = this.opened.database.batch();
    let bytes = 0;
    let removedBytes = 0;
    for (const { id, record } of added) {
      const key = keyOf(id);
      const value = encodeRecord(key, record);
      operations.put(key, value);
      countRecord(totals, id, 1);
      sizes.add(id, value.length + KEY_BYTES);
      bytes += value.length;
    }
    for (const id of removed) {
      operations.del(keyOf(id));
      countRecord(totals, id, -1);
      removedBytes += sizes.remove(id);
    }
    totals.batch++;
    operations.put(TOTALS_KEY, encodeTotals(totals));
    return { operations, bytes: bytes + operations.length * KEY_BYTES, removedBytes };
  }

  /** Returns true if the node could still start after a write of this size. A start copies LevelDB's logs to tables. */
  private hasRoomFor(bytes: number): boolean {
    return this.space.bytes - bytes >= this.compactor.logBytes + bytes + START_BYTES;
  }

  /** Reclaims what space it can. Throws if the disk still has no room for the write. */
  private async makeRoomFor(bytes: number): Promise<void> {
    // A compaction that is already running may not include the latest removals.
    await this.compactor.maintain();
    await this.reclaimSpace();
    await this.measure();
    if (!this.hasRoomFor(bytes))
      throw new Error(`No space left for a write of ${bytes} bytes, because a restart needs the remaining space`);
  }

  private async commit({ setAside }: StoreBatch, { operations, bytes }: EncodedBatch): Promise<void> {
    if (!this.hasRoomFor(bytes)) await this.makeRoomFor(bytes);
    this.space.reserve(bytes);
    if (setAside.length > 0) {
      const file = await this.setAside.append(setAside);
      this.options.log.warn('saved discarded messages to a file', { file, messages: setAside.length });
    }
    await operations.write({ sync: true });
  }

  private advanceMarker(): Promise<void> | undefined {
    const batch = this.syncedBatch;
    if (this.failure !== null || this.markerWrite !== null || batch === this.markedBatch) return this.markerWrite?.done;
    const done = writeMarker(this.directory, batch)
      .then(
        () => {
          this.markedBatch = batch;
        },
        (error: NodeJS.ErrnoException) => {
          // A lack of file descriptors is not a failure of the disk, so the next tick tries again.
          if (error.code !== 'EMFILE' && error.code !== 'ENFILE') this.fail(error);
        },
      )
      .finally(() => {
        this.markerWrite = null;
      });
    this.markerWrite = { done, startTick: this.ticks };
    return done;
  }

  private fail(error: unknown): void {
    if (this.failure !== null) return;
    this.failure = storageError(`cannot write to ${this.directory} (storage.directory)`, error);
    this.options.log.error('stopping because a write to the data directory failed', {
      event: 'storage_failed',
      error: this.failure.message,
    });
    this.resolveFailed();
  }
}
