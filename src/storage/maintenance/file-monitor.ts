/**
 * Notices that another program has deleted or replaced files of a running store. LevelDB would keep using the files that
 * it has open, so the node would acknowledge writes that its next start cannot find.
 */
import { open, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { type Database, tablesOf } from '../files/database.js';
import { isSystemError, StorageError, StoreDamage } from '../files/errors.js';
import { namesIn, unlessMissing } from '../files/files.js';
import { NAMES } from '../files/layout.js';
import { newestLogOf } from '../files/level.js';

/** The header of the first record in a log. It has a checksum, so a log that was emptied does not get it again. */
const HEADER_BYTES = 7;
/** Listing the tables blocks the event loop, so a store skips one check of its tables for this many that it has. */
const TABLES_PER_SKIP = 64;
const ADVICE = 'exclude the data directory from cleanup jobs and log rotation';

interface LogIdentity {
  readonly name: string;
  readonly inode: bigint;
  /** Empty until the log has a record. */
  readonly header: string;
}

export class FileMonitor {
  /** The tables that were seen and may still be in use, and the newest of LevelDB's write-ahead logs. */
  private readonly tables: Set<string>;
  private log: LogIdentity | null = null;
  private manifestBytes = 0;
  private checksToSkip = 0;
  private checking: Promise<void> | null = null;

  constructor(
    private readonly database: Database,
    private readonly directory: string,
    /** Called if a check finds that LevelDB has created a table, or has moved one to another level. */
    private readonly onCompacting: () => void,
  ) {
    this.tables = new Set(tablesOf(database).map(({ name }) => name));
  }

  /** Rejects if a file that the next start needs is gone. */
  check(isLast = false): Promise<void> {
    if (isLast) this.checksToSkip = 0;
    this.checking ??= this.checkFiles().finally(() => {
      this.checking = null;
    });
    return this.checking;
  }

  private async checkFiles(): Promise<void> {
    // A listing can miss a file that is being renamed or created, so a second one must confirm the result.
    const missing = (await this.findMissing()) === null ? null : await this.findMissing();
    if (missing === null) return;
    if (missing !== 'log') throw new StoreDamage(`${missing} is missing`);
    const problem = `the write-ahead log (${NAMES.database}/*.log) was deleted or replaced`;
    // The log's records are still in memory, and this call writes them to a table.
    await this.database.flush().catch((error) => {
      throw isSystemError(error) ? new StorageError(`${problem}; ${ADVICE}`) : error;
    });
    throw new StorageError(`${problem}; the node has written its contents to another file; ${ADVICE}`);
  }

  private async findMissing(): Promise<string | null> {
    const [outer, names] = await Promise.all([namesIn(this.directory), namesIn(this.database.location)]);
    const file = [NAMES.format, NAMES.marker].find((name) => !outer.includes(name));
    if (file !== undefined) return file;
    if (!names.includes('CURRENT')) return `${NAMES.database}/CURRENT`;
    const manifest = names.find((name) => name.startsWith('MANIFEST-'));
    if (manifest === undefined) return `the manifest in ${NAMES.database}/`;
    await this.noteChanges(names, manifest);
    const table = this.checksToSkip-- > 0 ? null : this.findMissingTable(names);
    return table ?? ((await this.hasLog(names)) ? null : 'log');
  }

  /**
   * Detects compactions by their new tables or by the size of the manifest. Moving a table to another level creates no
   * file, and changes only the manifest.
   */
  private async noteChanges(names: readonly string[], manifest: string): Promise<void> {
    const [knownTables, knownBytes] = [this.tables.size, this.manifestBytes];
    for (const name of names) if (name.endsWith('.ldb')) this.tables.add(name);
    this.manifestBytes = (await unlessMissing(stat(join(this.database.location, manifest))))?.size ?? 0;
    if (this.tables.size > knownTables || this.manifestBytes !== knownBytes) this.onCompacting();
  }

  private findMissingTable(names: readonly string[]): string | null {
    const present = new Set(names);
    const gone = new Set([...this.tables].filter((name) => !present.has(name)));
    const table = gone.size === 0 ? undefined : tablesOf(this.database).find(({ name }) => gone.has(name));
    if (table !== undefined) return `the table ${table.name}`;
    for (const name of gone) this.tables.delete(name);
    if (gone.size > 0) this.checksToSkip = Math.floor(this.tables.size / TABLES_PER_SKIP);
    return null;
  }

  private async hasLog(names: readonly string[]): Promise<boolean> {
    const name = newestLogOf(names);
    if (name === undefined) return false;
    const [known, found] = [this.log, await unlessMissing(this.identify(name))];
    // LevelDB has moved on to its next log.
    if (found === null) return true;
    if (known?.name === name && (known.inode !== found.inode || !found.header.startsWith(known.header))) return false;
    this.log = found;
    return true;
  }

  private async identify(name: string): Promise<LogIdentity> {
    const file = await open(join(this.database.location, name));
    try {
      const { buffer, bytesRead } = await file.read(Buffer.alloc(HEADER_BYTES), 0, HEADER_BYTES, 0);
      return { name, inode: (await file.stat({ bigint: true })).ino, header: buffer.toString('hex', 0, bytesRead) };
    } finally {
      await file.close();
    }
  }
}
