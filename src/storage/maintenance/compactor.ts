/**
 * Measures a database and erases removed records from its files. LevelDB compacts a level only when it exceeds a fixed
 * size, so on its own it would retain removed records for a long time, and forever once writes stop.
 */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Log } from '../../core/ports.js';
import { type Database, levelsOf, tablesOf } from '../files/database.js';
import { namesIn, unlessMissing } from '../files/files.js';
import { FIRST_KEY, type KeySpan } from '../records/keys.js';
import { withExactFirstKeys } from './first-keys.js';
import type { FreeSpace } from './free-space.js';
import { type Slice, slicesOf, WHOLE_STORE } from './slices.js';

const MIB = 1_048_576;
/** The space that removed records may occupy on a disk with room, so that a small database is not compacted constantly. */
const SLACK_BYTES = 16 * MIB;
/** One step of a compaction merges at most about this many bytes, and deletes its input only when it has finished. */
const MAX_STEP_BYTES = 128 * MIB;
/**
 * A manual compaction suspends LevelDB's own, and does not end while new tables keep arriving at level 0. Under heavy
 * writes, level 1 would then grow until a single step stalls the node. Writes therefore wait for the slice after this size.
 */
const MAX_WRITTEN_PER_SLICE = 16 * MIB;
/** Before a slice, LevelDB has up to this long to reduce levels 0 and 1, which every slice merges, to this size. */
const CATCH_UP_MS = 5000;
const MAX_UPPER_BYTES = 64 * MIB;
const POLL_MS = 100;
/** A table that has not been written for this long is complete. */
const COMPLETE_MS = 5000;
const MAX_MEASURE_ATTEMPTS = 3;
/** From this size, the compactions that lookups start in an unpatched LevelDB can cause most of the writes. */
const LARGE_STORE_BYTES = 256 * MIB;

export class Compactor {
  /** The size of the database's files at the last measurement, and the part of it that is in LevelDB's logs. */
  bytes = 0;
  logBytes = 0;
  /** The part of `bytes` that is in the manifest, which no compaction reduces. */
  private manifestBytes = 0;
  /** The manual compaction in progress, and the size of the writes since it began. */
  private slice: { readonly done: Promise<void>; writtenBytes: number } | null = null;
  /** The size of all batches since the database was opened. */
  writtenBytes = 0;
  /** Resolves when the slices that have been requested have ended. Two passes can run at once, and they take turns. */
  private turn: Promise<unknown> = Promise.resolve();
  private hasWarned = false;
  private hasCheckedBuild = false;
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
    if (this.tableSizes.size === 0)
      this.tableSizes = new Map(tablesOf(this.database).map(({ name, bytes }) => [name, bytes]));
    const complete = new Map<string, number>();
    let bytes = 0;
    let logBytes = 0;
    for (const name of names) {
      const stats = this.tableSizes.has(name) ? null : await unlessMissing(stat(join(location, name)));
      const size = stats?.size ?? this.tableSizes.get(name);
      // LevelDB has moved the records of a deleted file to another file, which this measurement may have missed.
      if (size === undefined) return false;
      if (stats && name.endsWith('.ldb') && Date.now() - stats.mtimeMs > COMPLETE_MS) this.tableSizes.set(name, size);
      if (this.tableSizes.has(name)) complete.set(name, size);
      bytes += size;
      if (name.endsWith('.log')) logBytes += size;
      if (/^MANIFEST-\d+$/.test(name)) this.manifestBytes = size;
    }
    this.tableSizes = complete;
    // The sizes may not include the writes that finished during the measurement.
    bytes += this.writtenBytes - writtenBefore;
    logBytes += this.writtenBytes - writtenBefore;
    // LevelDB may be compacting in the background, so a size is final only once it has been measured twice.
    this.isChanged ||= bytes !== this.bytes;
    this.bytes = bytes;
    this.logBytes = logBytes;
    if (bytes >= LARGE_STORE_BYTES && !this.hasCheckedBuild) this.checkBuild();
    return true;
  }

  private checkBuild(): void {
    this.hasCheckedBuild = true;
    if (this.database.patch !== 'none') return;
    this.log.warn(
      'with a store of this size, the LevelDB that npm installs can write ten times more than necessary; run `lumesh storage patch-leveldb` and restart the node, or build the image with REQUIRE_LEVELDB_PATCH=1',
      { storeBytes: this.bytes },
    );
  }

  /**
   * Returns true if the garbage is as large as the live records, or a quarter as large in a large database. That keeps the
   * cost of compaction proportional to the writes. If the disk is low on space, a tenth is enough.
   */
  isWorthwhile(liveBytes: number, removedBytes: number): boolean {
    const garbage = Math.min(removedBytes, this.bytes - this.manifestBytes - liveBytes);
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

  /** Erases the records in the sorted spans that were removed before the call, by rewriting their tables. */
  async compact(isStopped: () => boolean, spans: readonly KeySpan[] = WHOLE_STORE): Promise<void> {
    // This range is empty, so the call only converts the log to a table.
    await this.inTurn(() => this.database.compact(FIRST_KEY, FIRST_KEY));
    // A table that LevelDB writes after this listing holds no record together with its removal.
    const tables = await withExactFirstKeys(this.database.location, tablesOf(this.database));
    for (const slice of slicesOf(tables, spans)) {
      for (let ms = 0; ms < CATCH_UP_MS && this.isBehind() && !isStopped(); ms += POLL_MS) await sleep(POLL_MS);
      if (isStopped()) break;
      await this.inTurn(() => this.compactSlice(slice, spans === WHOLE_STORE ? 1 : 2));
    }
    await this.database.checkCompactions();
    await this.measure();
  }

  private inTurn(work: () => Promise<void>): Promise<void> {
    const done = this.turn.then(work);
    this.turn = Promise.allSettled([done]);
    return done;
  }

  private isBehind(): boolean {
    const upper = levelsOf(this.database).filter(({ level }) => level <= 1);
    return upper.reduce((sum, { bytes }) => sum + bytes, 0) > MAX_UPPER_BYTES;
  }

  /**
   * A round reaches the deepest level that overlapped the slice when it began, and LevelDB's own compactions can move a
   * table below that meanwhile. Another round follows if that has created a level. A narrow slice always gets a second
   * one, because it need not have overlapped the existing levels.
   */
  private async compactSlice({ from, to, unusedKeys }: Slice, minRounds: number): Promise<void> {
    const { database } = this;
    const deletions = database.batch();
    for (const key of unusedKeys) deletions.del(key);
    await database.writeBatch(deletions, false);
    const deepestLevel = (): number => levelsOf(database).at(-1)?.level ?? 0;
    for (let round = 0, depth = -1; round < minRounds || depth < deepestLevel(); round++) {
      depth = deepestLevel();
      const done = database.compact(from, to).finally(() => {
        this.slice = null;
      });
      this.slice = { done, writtenBytes: 0 };
      await done;
    }
  }
}
