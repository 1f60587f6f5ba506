/** This node's copy of the record of the last backup, which it keeps in its data directory. */
import type { Log } from '../../core/ports.js';
import { type BackupRecord, readBackupRecord, writeBackupRecord } from '../../storage/files/backup-record-file.js';

/** Returns the record that all nodes keep in the end, or `a` if both are equal. */
export function newerOf(a: BackupRecord | null, b: BackupRecord | null): BackupRecord | null {
  if (a === null || b === null) return a ?? b;
  if (a.generation !== b.generation) return b.generation > a.generation ? b : a;
  return (b.time ?? Number.NEGATIVE_INFINITY) > (a.time ?? Number.NEGATIVE_INFINITY) ? b : a;
}

export class LocalRecord {
  private saved: BackupRecord | null;
  private saving: Promise<void> | null = null;
  /** The last record whose failed write was logged. */
  private logged: BackupRecord | null = null;
  private isClosed = false;

  private constructor(
    private readonly directory: string,
    private readonly log: Log,
    private record: BackupRecord | null,
  ) {
    this.saved = record;
  }

  /** A file that cannot be read counts as missing, because monitoring must not prevent a start. */
  static async load(directory: string, log: Log): Promise<LocalRecord> {
    const record = await readBackupRecord(directory).catch(({ message }: Error) => {
      log.warn(
        'cannot read the time of the last backup; if no other node has it, run lumesh storage record-backup or take a backup',
        { directory, error: message },
      );
      return null;
    });
    return new LocalRecord(directory, log, record);
  }

  get current(): BackupRecord | null {
    return this.record;
  }

  /** Adopts the record if it is newer, and retries a failed write. Resolves with true if the file is up to date. */
  async merge(other: BackupRecord | null): Promise<boolean> {
    this.record = newerOf(this.record, other);
    while (this.saving !== null) await this.saving;
    const { record } = this;
    if (record === null || record === this.saved) return true;
    if (this.isClosed) return false;
    this.saving = this.save(record);
    await this.saving;
    return record === this.saved;
  }

  /** Ends the writes. The node must call this before it unlocks the directory. */
  async close(): Promise<void> {
    this.isClosed = true;
    await this.saving;
  }

  private async save(record: BackupRecord): Promise<void> {
    try {
      await writeBackupRecord(this.directory, record);
      this.saved = record;
    } catch (error) {
      if (this.logged !== record)
        this.log.warn('cannot save the time of the last backup; the node retries every minute', {
          directory: this.directory,
          error: (error as Error).message,
        });
      this.logged = record;
    }
    this.saving = null;
  }
}
