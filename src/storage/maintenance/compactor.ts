/**
 * Measures a database and erases removed records from its files. LevelDB compacts a level only when it exceeds a fixed
 * size, so on its own it would retain removed records for a long time, and forever once writes stop.
 */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Log } from '../../core/ports.js';
import { type Database, type Table, tablesOf } from '../files/database.js';
import { namesIn, unlessMissing } from '../files/files.js';
import { FIRST_KEY, LAST_KEY } from '../records/keys.js';
import type { FreeSpace } from './free-space.js';

const MIB = 1_048_576;
/** The space that removed records may occupy on a disk with room, so that a small database is not compacted constantly. */
const SLACK_BYTES = 16 * MIB;
/** One step of a compaction merges at most about this many bytes, and deletes its input only when it has finished. */
const MAX_STEP_BYTES = 128 * MIB;
/**
 * The database is compacted in slices of this size. That limits the temporary space and the delay of a shutdown, and lets
 * LevelDB run the compactions without which it would delay writes.
 */
const SLICE_BYTES = 32 * MIB;
/**
 * A manual compaction suspends LevelDB's own, and does not end while new tables keep arriving at level 0. Under heavy
 * writes, level 1 would then grow until a single step stalls the node. Writes therefore wait for the slice after this size.
 */
const MAX_WRITTEN_PER_SLICE = 16 * MIB;
/** Before a slice, LevelDB has up to this long to reduce levels 0 and 1, which every slice merges, to this size. */
const CATCH_UP_MS = 5000;
const MAX_UPPER_BYTES = 64 * MIB;
const POLL_MS = 100;
const MAX_MEASURE_ATTEMPTS = 3;
/** No key ends with these bytes, because UTF-8 has no byte 0xff and the keys that end with a number are shorter. */
const UNUSED_SUFFIX = Buffer.alloc(17, 0xff).fill(0, 0, 1);

export class Compactor {
  /** The size of the database's files at the last measurement, and the part of it that is in LevelDB's logs. */
  bytes = 0;
  logBytes = 0;
  /** The manual compaction in progress, and the size of the writes since it began. */
  private slice: { readonly done: Promise<void>; writtenBytes: number } | null = null;
  private writtenBytes = 0;
  private hasWarned = false;
  private isChanged = true;
  /** The sizes of the tables that were complete at the last measurement. A table never changes afterwards. */
  private tableSizes = new Map<string, number>();

  constructor(
    private readonly database: Database,
    private readonly space: Pick<FreeSpace, 'bytes' | 'isLow'>,
    private readonly log: Log,
  ) {}

  /** The free space that LevelDB may need for a compaction that it starts itself, which cannot be postponed. */
  get workingBytes(): number {
    return Math.min(this.bytes, MAX_STEP_BYTES);
  }

  /** A promise for which the next write must wait, or null. */
  get backpressure(): Promise<void> | null {
    return this.slice !== null && this.slice.writtenBytes > MAX_WRITTEN_PER_SLICE ? this.slice.done : null;
  }

  noteWritten(bytes: number): void {
    if (this.slice !== null) this.slice.writtenBytes += bytes;
    this.writtenBytes += bytes;
    this.bytes += bytes;
    this.logBytes += bytes;
    this.isChanged = true;
  }

  async measureIfChanged(): Promise<void> {
    if (this.isChanged) await this.measure();
  }

  /** If files keep disappearing during the measurement, the previous sizes remain until the next one. */
  async measure(): Promise<void> {
    for (let i = 0; i < MAX_MEASURE_ATTEMPTS; i++) if (await this.tryToMeasure()) return;
    this.isChanged = true;
  }

  private async tryToMeasure(): Promise<boolean> {
    this.isChanged = false;
    const writtenBefore = this.writtenBytes;
    const { location } = this.database;
    const names = await namesIn(location);
    if (names.some((name) => name.endsWith('.ldb') && !this.tableSizes.has(name)))
      this.tableSizes = new Map(tablesOf(this.database).map(({ name, bytes }) => [name, bytes]));
    let bytes = 0;
    let logBytes = 0;
    for (const name of names) {
      const size = this.tableSizes.get(name) ?? (await unlessMissing(stat(join(location, name))))?.size;
      // LevelDB has moved the records of a deleted file to another file, which this measurement may have missed.
      if (size === undefined) return false;
      bytes += size;
      if (name.endsWith('.log')) logBytes += size;
    }
    // The sizes may not include the writes that finished during the measurement.
    bytes += this.writtenBytes - writtenBefore;
    logBytes += this.writtenBytes - writtenBefore;
    // LevelDB may be compacting in the background, so a size is final only once it has been measured twice.
    this.isChanged ||= bytes !== this.bytes;
    this.bytes = bytes;
    this.logBytes = logBytes;
    return true;
  }

  /**
   * Returns true if the garbage is as large as the live records, or a quarter as large in a large database. That keeps the
   * cost of compaction proportional to the writes. If the disk is low on space, a tenth is enough.
   */
  isWorthwhile(liveBytes: number, removedBytes: number): boolean {
    const garbage = Math.min(removedBytes, this.bytes - liveBytes);
    if (this.space.isLow) return garbage > Math.max(liveBytes / 10, MIB / 4);
    return garbage > Math.max(SLACK_BYTES, Math.min(liveBytes, MAX_STEP_BYTES), liveBytes / 4);
  }

  /** A compaction that fills the disk would make every later write fail. It copies the logs, and then the live records. */
  hasRoom(liveBytes: number): boolean {
    const neededBytes = this.logBytes + Math.min(liveBytes, MAX_STEP_BYTES) + MIB;
    const hasRoom = this.space.bytes >= neededBytes;
    if (!hasRoom && !this.hasWarned)
      this.log.error('the disk has no room to erase removed messages; free some space or enlarge the disk', {
        event: 'storage_full',
        freeBytes: this.space.bytes,
        neededBytes,
      });
    this.hasWarned = !hasRoom;
    return hasRoom;
  }

  /** Rewrites every table, and so erases the records that were removed before the call. */
  async compact(isStopped: () => boolean): Promise<void> {
    // This range is empty, so the call only converts the log to a table.
    await this.database.compactRange(FIRST_KEY, FIRST_KEY);
    for (let from: Buffer = FIRST_KEY; from !== LAST_KEY && !isStopped(); ) {
      for (let ms = 0; ms < CATCH_UP_MS && this.isBehind() && !isStopped(); ms += POLL_MS) await sleep(POLL_MS);
      from = await this.compactSlice(from);
    }
    await this.measure();
  }

  private isBehind(): boolean {
    const upper = tablesOf(this.database).filter(({ level }) => level <= 1);
    return upper.reduce((sum, { bytes }) => sum + bytes, 0) > MAX_UPPER_BYTES;
  }

  /**
   * Compacts the slice that begins at `from`, and returns its end. LevelDB merges each level into the next, so it rewrites
   * a table of the deepest level only if a newer table overlaps it. Such a table can hold a record together with its
   * removal, so deleting an unused key next to its first key creates the overlap.
   */
  private async compactSlice(from: Buffer): Promise<Buffer> {
    const { database } = this;
    let tables = tablesOf(database);
    const to = endOfSlice(tables, from);
    // LevelDB's own compactions can move a table to a new level, which the current pass does not reach.
    for (let depth = -1; depth < deepestLevel(tables); tables = tablesOf(database)) {
      depth = deepestLevel(tables);
      const overlaps = database.batch();
      for (const { firstKey } of tables)
        if (firstKey.compare(from) >= 0 && firstKey.compare(to) < 0)
          overlaps.del(Buffer.concat([firstKey, UNUSED_SUFFIX]));
      await overlaps.write();
      const done = database.compactRange(from, to).finally(() => {
        this.slice = null;
      });
      this.slice = { done, writtenBytes: 0 };
      await done;
    }
    return to;
  }
}

const deepestLevel = (tables: readonly Table[]): number => tables.at(-1)?.level ?? 0;

function endOfSlice(tables: readonly Table[], from: Buffer): Buffer {
  const later = tables.filter(({ firstKey }) => firstKey.compare(from) > 0);
  let bytes = 0;
  for (const table of later.sort((a, b) => a.firstKey.compare(b.firstKey))) {
    bytes += table.bytes;
    if (bytes >= SLICE_BYTES) return table.firstKey;
  }
  return LAST_KEY;
}
