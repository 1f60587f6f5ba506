/**
 * Verifies a running store in the background: first the checksums of its tables, and then every record against the totals.
 * It runs after a start that did not verify the store, and then once a day.
 */
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Database, tablesOf } from '../files/database.js';
import { StoreDamage } from '../files/errors.js';
import { readInto, unlessMissing } from '../files/files.js';
import { checkTable } from '../files/table-checksums.js';
import type { Committer } from '../log/committer.js';
import type { ReadQueue } from '../log/read-queue.js';
import { FIRST_KEY, isKind } from '../records/keys.js';
import { Scan } from '../records/records.js';
import { Tally } from '../records/totals.js';

/** After each step, the scrub pauses for this multiple of the step's duration. Tables come first and are more urgent. */
const TABLE_PAUSE = 3;
const RECORD_PAUSE = 9;
const MAX_PAUSE_MS = 250;

type Change = readonly [key: Buffer, checksum: number, sign: 1 | -1];

export class Scrubber {
  constructor(
    private readonly database: Database,
    private readonly reads: ReadQueue,
    private readonly committer: Committer,
  ) {}

  /** Rejects with StoreDamage if a table is damaged. It ends early if the store stops. */
  async checkTables(): Promise<void> {
    const tables = tablesOf(this.database);
    // A buffer for each table would leave tens of megabytes to the garbage collector. The extra byte reveals a longer file.
    const buffer = Buffer.allocUnsafeSlow(tables.reduce((most, { bytes }) => Math.max(most, bytes), 0) + 1);
    const gone = new Set<string>();
    for (const { name } of tables) {
      if (this.committer.isStopped) return;
      const startedAt = performance.now();
      const bytes = await this.reads.run(() => unlessMissing(readTable(buffer, join(this.database.location, name))));
      if (bytes !== null) checkTable(name, bytes);
      else gone.add(name);
      await pause(startedAt, TABLE_PAUSE);
    }
    // A compaction may have replaced those tables.
    const missing = gone.size === 0 ? undefined : tablesOf(this.database).find(({ name }) => gone.has(name));
    if (missing !== undefined) throw new StoreDamage(`the table ${missing.name} is missing`);
  }

  /**
   * Rejects with StoreDamage if a record is altered, lost or resurrected. One iterator for the whole scan would keep removed
   * records on disk. Each page therefore has its own, and the tally follows the changes to the keys that it has passed.
   */
  async checkRecords(): Promise<void> {
    const { committer } = this;
    const tally = new Tally();
    let changes: Change[] = [];
    let cursor: Buffer = FIRST_KEY;
    const openPage = () => {
      for (const [key, checksum, sign] of changes) if (key.compare(cursor) <= 0) tally.count(checksum, sign);
      changes = [];
      committer.observer = (...change) => void changes.push(change);
      return { scan: new Scan(this.database, { gt: cursor }), totals: committer.totals };
    };
    try {
      while (!committer.isStopped) {
        const { scan, totals } = await committer.between(openPage);
        const startedAt = performance.now();
        const page = await this.reads.run(() => scan.next()).finally(() => scan.close());
        tally.countPage(page);
        if (page.length === 0 || isKind(page[page.length - 1][0], 'totals')) return tally.compare(totals);
        cursor = page[page.length - 1][0];
        await pause(startedAt, RECORD_PAUSE);
      }
    } finally {
      committer.observer = null;
    }
  }
}

/** Reads as much of a file as fits, and returns that part of the buffer. */
async function readTable(buffer: Buffer, path: string): Promise<Buffer> {
  const file = await open(path);
  return readInto(file, buffer).finally(() => file.close());
}

const pause = (startedAt: number, factor: number): Promise<void> =>
  sleep(Math.min(MAX_PAUSE_MS, factor * (performance.now() - startedAt)));
