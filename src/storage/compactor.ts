/**
 * Measures a database and reclaims the space of removed records. LevelDB compacts a level only when it exceeds a fixed
 * size, so on its own it would retain removed records for a long time, and forever once writes stop.
 */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { TOTALS_KEY } from './codec.js';
import type { Database } from './database.js';
import { namesIn, unlessMissing } from './files.js';

/** The space that removed records may always occupy, so that a small database is not compacted constantly. */
const SLACK_BYTES = 16_777_216;

export class Compactor {
  /** The size of the database's files at the last measurement. */
  bytes = 0;
  /** The size after the last compaction, and the number of records removed since it began. */
  private compactedBytes = 0;
  private removed = 0;
  private isChanged = true;
  private running: Promise<void> | null = null;

  constructor(private readonly database: Database) {}

  noteBatch(removed: number): void {
    this.removed += removed;
    this.isChanged = true;
  }

  /**
   * Measures the database if it has changed, and compacts it if about half of it may be garbage, judging by its growth
   * or by the number of removals. That keeps the cost proportional to the writes. On a nearly full disk, a tenth is enough.
   */
  maintain(records: number, isNearlyFull: boolean): Promise<void> {
    this.running ??= this.run(records, isNearlyFull)
      // If the disk has failed, the next write reports it.
      .catch(() => undefined)
      .finally(() => {
        this.running = null;
      });
    return this.running;
  }

  private async run(records: number, isNearlyFull: boolean): Promise<void> {
    if (this.isChanged) await this.measure();
    const hasDoubled = this.bytes > 2 * this.compactedBytes + SLACK_BYTES;
    const isWorthwhile = isNearlyFull
      ? this.removed > records / 10
      : this.removed > records && this.bytes > SLACK_BYTES;
    if (this.removed === 0 || !(hasDoubled || isWorthwhile)) return;
    this.removed = 0;
    await this.database.compactRange('0', TOTALS_KEY);
    await this.measure();
    this.compactedBytes = this.bytes;
  }

  private async measure(): Promise<void> {
    this.isChanged = false;
    const { location } = this.database;
    let bytes = 0;
    for (const name of await namesIn(location)) bytes += (await unlessMissing(stat(join(location, name))))?.size ?? 0;
    this.bytes = bytes;
  }
}
