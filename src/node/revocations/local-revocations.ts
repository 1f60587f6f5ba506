/** This node's copy of the revocation lists. It closes the connections that a change covers, and saves the lists. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Revocation } from '../../access/revocation-list.js';
import type { ListName, RecordKey } from '../../access/revocation-target.js';
import type { Revocations } from '../../access/revocations.js';
import type { Log } from '../../core/ports.js';
import type { ScriptLogins } from '../../scripting/script-logins.js';
import type { RevocationFile } from '../../storage/files/revocation-file.js';

/** Each batch inspects all connections and rewrites the file, so batches are followed by a pause. */
const MIN_PAUSE_MS = 20;
/** The pause is at least this many times the time for which the batch blocked the event loop. */
const PAUSE_FACTOR = 10;
const MAX_PAUSE_MS = 1000;

export interface AppliedBatch {
  /** The record that covers each connection that was closed. */
  readonly closed: readonly RecordKey[];
  /** False if the node has a data directory but could not write the file. */
  readonly isSaved: boolean;
}

const noKeys = (): Record<ListName, Set<string>> => ({ users: new Set(), sessions: new Set() });

export class LocalRevocations {
  /** The keys of the records that changed since the last batch began. */
  private changed = noKeys();
  private isUnsaved = false;
  private hasFailed = false;
  /** The batch that has not begun yet. */
  private next: Promise<AppliedBatch> | null = null;
  /** Resolves when the latest batch has finished. */
  private latest: Promise<unknown> = Promise.resolve();
  private pausedUntil = 0;
  private isClosed = false;

  constructor(
    readonly revocations: Revocations,
    private readonly logins: readonly Pick<ScriptLogins, 'closeRevoked'>[],
    /** Undefined if the node has no data directory. */
    private readonly file: Pick<RevocationFile, 'path' | 'write'> | undefined,
    private readonly log: Log,
  ) {}

  /** Tokens are refused from this call on. The promise resolves when the connections are closed and the list is saved. */
  apply(list: ListName, records: readonly Revocation[]): Promise<AppliedBatch> {
    for (const record of records) {
      if (!this.revocations.merge(list, record)) continue;
      this.changed[list].add(record.user);
      this.isUnsaved = true;
    }
    this.next ??= this.latest
      .then(() => delay(Math.max(0, this.pausedUntil - performance.now())))
      .then(() => this.runBatch());
    this.latest = this.next;
    return this.next;
  }

  /** Removes expired records, and retries a write that failed. */
  maintain(): void {
    for (const list of Object.values(this.revocations.lists)) if (list.removeExpired()) this.isUnsaved = true;
    if (this.isUnsaved) void this.apply('users', []);
  }

  /** Waits for the pending batches. Later ones do not write, because the directory's lock is about to be released. */
  async close(): Promise<void> {
    await this.latest;
    this.isClosed = true;
  }

  private async runBatch(): Promise<AppliedBatch> {
    const { changed } = this;
    this.changed = noKeys();
    this.next = null;
    const start = performance.now();
    const closed =
      changed.users.size + changed.sessions.size === 0
        ? []
        : this.logins.flatMap((logins) => logins.closeRevoked(changed));
    const saving = this.save();
    const now = performance.now();
    this.pausedUntil = now + Math.min(MAX_PAUSE_MS, Math.max(MIN_PAUSE_MS, (now - start) * PAUSE_FACTOR));
    return { closed, isSaved: await saving };
  }

  private async save(): Promise<boolean> {
    const { isUnsaved } = this;
    this.isUnsaved = false;
    if (this.file === undefined || !isUnsaved) return true;
    if (this.isClosed) return false;
    try {
      const { users, sessions } = this.revocations.lists;
      await this.file.write(users.all(), sessions.all());
      this.hasFailed = false;
    } catch (error) {
      if (!this.hasFailed)
        this.log.error('cannot save the token revocations; they stay in effect, and the write is retried', {
          path: this.file.path,
          reason: (error as Error).message,
        });
      this.hasFailed = true;
      this.isUnsaved = true;
    }
    return !this.hasFailed;
  }
}
