/**
 * Measures a database and erases removed records from its files. LevelDB compacts a level only when it exceeds a fixed
 * size, so on its own it would retain removed records for a long time, and forever once writes stop. This file does not
 * depend on the layout of the keys.
 */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Log } from '../core/ports.js';
import type { Database } from './database.js';
import { namesIn, unlessMissing } from './files.js';
import type { FreeSpace } from './free-space.js';

const MIB = 1_048_576;
/** The space that removed records may occupy on a disk with room, so that a small database is not compacted constantly. */
const SLACK_BYTES = 16 * MIB;
/** One step of a compaction merges at most about this many bytes, and deletes its input only when it has finished. */
const MAX_STEP_BYTES = 128 * MIB;
const LEVELS = [0, 1, 2, 3, 4, 5, 6];
/** All keys are between these two. No key begins with the byte 0xff. */
const FIRST_KEY = Buffer.alloc(1);
const LAST_KEY = Buffer.alloc(1, 0xff);

export interface CompactorOptions {
  readonly space: Pick<FreeSpace, 'bytes' | 'isLow'>;
  /** A key that every batch writes. The keys that are one byte shorter and one zero byte longer must be unused. */
  readonly anchorKey: string;
  /** A compaction starts at most this long after a record was removed. */
  readonly eraseSeconds: number;
  /** True if an earlier process may have left removed records in the files. */
  readonly isReopened: boolean;
  /** Returns the size of the records that have not been removed. */
  liveBytes(): number;
  readonly log: Log;
}

export class Compactor {
  /** The size of the database's files at the last measurement, and the part of it that is in LevelDB's logs. */
  bytes = 0;
  logBytes = 0;
  /** The size of the records that were removed since the last compaction began. */
  private removedBytes = 0;
  /** The time by which the next compaction must start, on the clock of `performance.now`. */
  private eraseAt: number;
  private hasWarned = false;
  private isChanged = true;
  private running: Promise<void> | null = null;

  constructor(
    private readonly database: Database,
    private readonly options: CompactorOptions,
  ) {
    this.eraseAt = options.isReopened ? 0 : Number.POSITIVE_INFINITY;
  }

  /** The free space that LevelDB may need for a compaction that it starts itself, which cannot be postponed. */
  get workingBytes(): number {
    return Math.min(this.bytes, MAX_STEP_BYTES);
  }

  /** Accounts for a batch that has been synced. */
  noteBatch(writtenBytes: number, removedBytes: number): void {
    this.bytes += writtenBytes;
    this.logBytes += writtenBytes;
    this.removedBytes += removedBytes;
    this.isChanged = true;
    if (removedBytes > 0) this.eraseAt = Math.min(this.eraseAt, performance.now() + this.options.eraseSeconds * 1000);
  }

  /** Compacts the database if that is due and the disk has room for it. */
  maintain(): Promise<void> {
    this.running ??= this.run()
      // If the disk has failed, the next write reports it.
      .catch(() => undefined)
      .finally(() => {
        this.running = null;
      });
    return this.running;
  }

  async measure(): Promise<void> {
    this.isChanged = false;
    const { location } = this.database;
    let bytes = 0;
    let logBytes = 0;
    for (const name of await namesIn(location)) {
      const size = (await unlessMissing(stat(join(location, name))))?.size ?? 0;
      bytes += size;
      if (name.endsWith('.log')) logBytes += size;
    }
    // LevelDB may be compacting in the background, so a size is final only once it has been measured twice.
    this.isChanged ||= bytes !== this.bytes;
    this.bytes = bytes;
    this.logBytes = logBytes;
  }

  private async run(): Promise<void> {
    if (this.isChanged) await this.measure();
    if (!(this.isWorthwhile() || performance.now() >= this.eraseAt) || !this.hasRoom()) return;
    this.removedBytes = 0;
    this.eraseAt = Number.POSITIVE_INFINITY;
    await this.compact();
    await this.measure();
  }

  /**
   * Returns true if half of the database is garbage, which keeps the cost of compaction proportional to the writes. If
   * the disk is low on space, a tenth is enough.
   */
  private isWorthwhile(): boolean {
    const live = this.options.liveBytes();
    const garbage = Math.min(this.removedBytes, this.bytes - live);
    return garbage > (this.options.space.isLow ? Math.max(live / 10, MIB / 4) : Math.max(live, SLACK_BYTES));
  }

  /** A compaction that fills the disk would make every later write fail. It copies the logs, and then the live records. */
  private hasRoom(): boolean {
    const { space, log } = this.options;
    const neededBytes = this.logBytes + Math.min(this.options.liveBytes(), MAX_STEP_BYTES) + MIB;
    const hasRoom = space.bytes >= neededBytes;
    if (!hasRoom && !this.hasWarned)
      log.error('the disk has no room to erase removed messages; free some space or enlarge the disk', {
        event: 'storage_full',
        freeBytes: space.bytes,
        neededBytes,
      });
    this.hasWarned = !hasRoom;
    return hasRoom;
  }

  /**
   * LevelDB merges each level into the next, so it rewrites a table of the deepest level only if a newer table overlaps
   * it. A table that came straight from a log can hold a record together with its removal. Such a table also holds the
   * anchor key, so deleting an unused key on each side of the anchor creates the overlap.
   */
  private async compact(): Promise<void> {
    const { database } = this;
    const { anchorKey } = this.options;
    const compactUpTo = (last: Buffer) => database.compactRange(FIRST_KEY, last, { keyEncoding: 'buffer' });
    // This range is empty, so the call only converts the log to a table.
    await compactUpTo(FIRST_KEY);
    // LevelDB's own compactions can move a table to a new level, which the current pass does not reach.
    for (let depth = -1; depth < this.deepestLevel(); ) {
      depth = this.deepestLevel();
      await database.batch().del(anchorKey.slice(0, -1)).del(`${anchorKey}\0`).write();
      await compactUpTo(LAST_KEY);
    }
  }

  private deepestLevel(): number {
    const tablesAt = (level: number): number => Number(this.database.getProperty(`leveldb.num-files-at-level${level}`));
    return Math.max(0, ...LEVELS.filter((level) => tablesAt(level) > 0));
  }
}
