/** The part of a store in one cluster backup: it finishes the pending erasures, takes a snapshot, and serves its files. */
import type { NodeRecord } from '../../core/history/durable/model/store.js';
import type { Database } from '../files/database.js';
import { StorageError } from '../files/errors.js';
import { readFormat } from '../files/layout.js';
import type { Committer } from '../log/committer.js';
import type { ReadQueue } from '../log/read-queue.js';
import { readNode } from '../records/node-record.js';
import { FileSnapshot, type SnapshotFile } from './file-snapshot.js';
import type { Maintenance } from './maintenance.js';
import { ReadPacer } from './read-pacer.js';

export interface SessionDeps {
  readonly directory: string;
  readonly database: Database;
  readonly committer: Committer;
  readonly maintenance: Maintenance;
  readonly reads: ReadQueue;
}

export interface SnapshotContents {
  readonly format: number;
  /** The database has at least this batch. */
  readonly batch: number;
  /** The approximate size of the database, or 0 if it is not included. */
  readonly bytes: number;
  readonly files: readonly SnapshotFile[];
}

export class SnapshotSession {
  /** The time at which the database was requested, on the clock of `performance.now`, or null. */
  private requestedAt: number | null = null;
  private taken: Promise<{ readonly snapshot: FileSnapshot; readonly contents: SnapshotContents }> | null = null;
  private wasSpaceLow = false;
  private wasNearlyFull = false;
  private readonly pacer: ReadPacer;

  constructor(private readonly deps: SessionDeps) {
    this.pacer = new ReadPacer(deps.committer);
  }

  /** The node record that is on disk now. */
  get node(): NodeRecord | null {
    return readNode(this.deps.database);
  }

  /**
   * Includes the database in the snapshot. Returns true once its files no longer contain the data that was removed
   * explicitly before the first call. Throws a StorageError if the disk has no room to erase it.
   */
  prepareDatabase(): boolean {
    if (this.taken !== null) throw new StorageError('the snapshot has already been taken');
    this.requestedAt ??= performance.now();
    return this.deps.maintenance.expediteErasures(this.requestedAt);
  }

  /** Takes the snapshot, unless it has been taken. The store then erases nothing until `close` is called. */
  async take(): Promise<SnapshotContents> {
    if (this.taken === null && this.requestedAt !== null && !this.prepareDatabase())
      throw new StorageError('the store has not finished its erasures');
    this.taken ??= this.takeFiles(this.requestedAt !== null);
    return (await this.taken).contents;
  }

  /** Fills the buffer from a file of the snapshot, and returns the filled part. */
  async read(path: string, offset: number, buffer: Buffer): Promise<Buffer> {
    if (this.taken === null) throw new StorageError('the snapshot has not been taken');
    const { snapshot } = await this.taken;
    return this.pacer.run(() => this.deps.reads.run(() => snapshot.read(path, offset, buffer)));
  }

  /** True if the disk has filled up since the snapshot, which keeps the tables that compactions have replaced. */
  get isFillingDisk(): boolean {
    const { space, snapshots } = this.deps.maintenance;
    return snapshots.has(this) && ((space.isLow && !this.wasSpaceLow) || (space.isNearlyFull && !this.wasNearlyFull));
  }

  async close(): Promise<void> {
    const taken = await this.taken?.catch(() => null);
    await taken?.snapshot.close().finally(() => this.deps.maintenance.snapshots.delete(this));
  }

  private async takeFiles(hasDatabase: boolean): Promise<{ snapshot: FileSnapshot; contents: SnapshotContents }> {
    const { directory, database, committer, maintenance } = this.deps;
    const { batch } = committer.totals;
    const snapshot = await FileSnapshot.take(directory, hasDatabase ? database : null);
    // The format file changes before the first batch that needs the new format, so it is read afterwards.
    const format = await readFormat(directory).catch((error) => snapshot.close().then(() => Promise.reject(error)));
    this.wasSpaceLow = maintenance.space.isLow;
    this.wasNearlyFull = maintenance.space.isNearlyFull;
    if (hasDatabase) maintenance.snapshots.add(this);
    const bytes = hasDatabase ? maintenance.compactor.bytes : 0;
    return { snapshot, contents: { format, batch, bytes, files: snapshot.files } };
  }
}
