/** This node's copy of the revocation lists. It closes the connections that a change covers, and saves the lists. */
import { setImmediate, setTimeout } from 'node:timers/promises';
import type { Revocation } from '../../access/revocation-list.js';
import type { ListName, RecordKey } from '../../access/revocation-target.js';
import type { Revocations } from '../../access/revocations.js';
import type { Log } from '../../core/ports.js';
import type { ScriptLogins } from '../../scripting/connections/script-logins.js';
import type { RevocationFile } from '../../storage/files/revocation-file.js';
import { revocationCapacity } from './capacity.js';

/**
 * A batch that closes many connections blocks the event loop, so the next one starts only after this multiple of that time.
 * There is no minimum, because a backend that revokes one user after another would wait for it in every call.
 */
const PAUSE_FACTOR = 10;
const MAX_PAUSE_MS = 1000;

const SYSTEM_TIME = {
  now: (): number => performance.now(),
  wait: (ms: number): Promise<void> => (ms < 1 ? setImmediate() : setTimeout(ms)),
};

export interface AppliedBatch {
  /** The record that covers each connection that was closed. */
  readonly closed: readonly RecordKey[];
  /** False if the node has a data directory but could not write the file. */
  readonly isSaved: boolean;
}

const noKeys = (): Record<ListName, Set<string>> => ({ users: new Set(), sessions: new Set() });

export class LocalRevocations {
  /** The number of records that fit into the heap. Computing it reads the cgroup's files, which is too slow for each call. */
  readonly capacity = revocationCapacity();
  /** The keys of the records that changed since the last batch began. */
  private changed = noKeys();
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
    private readonly file: Pick<RevocationFile, 'path' | 'save' | 'compactIfDue' | 'close'> | undefined,
    private readonly log: Log,
    private readonly time = SYSTEM_TIME,
  ) {}

  /** Tokens are refused from this call on. The promise resolves when the connections are closed and the list is saved. */
  apply(list: ListName, records: readonly Revocation[]): Promise<AppliedBatch> {
    for (const record of records) if (this.revocations.merge(list, record)) this.changed[list].add(record.user);
    this.next ??= this.latest
      .then(() => this.time.wait(Math.max(0, this.pausedUntil - this.time.now())))
      .then(() => this.runBatch());
    this.latest = this.next;
    return this.next;
  }

  /** Retries a write that failed, and compacts the file. */
  maintain(): void {
    if (this.hasFailed) void this.apply('users', []);
    else
      this.file
        ?.compactIfDue()
        .catch((error: Error) => this.warn('cannot compact the file of token revocations', error.message));
  }

  /** Waits for the pending batches. Later ones do not write, because the directory's lock is about to be released. */
  async close(): Promise<void> {
    await this.latest;
    this.isClosed = true;
    // A batch may have begun in the meantime.
    await this.latest;
    await this.file?.close();
  }

  private warn(message: string, reason: string): void {
    this.log.warn(message, { path: this.file?.path, reason });
  }

  private async runBatch(): Promise<AppliedBatch> {
    const { changed } = this;
    this.changed = noKeys();
    this.next = null;
    const start = this.time.now();
    const closed =
      changed.users.size + changed.sessions.size === 0
        ? []
        : this.logins.flatMap((logins) => logins.closeRevoked(changed));
    const saving = this.save(changed);
    const now = this.time.now();
    this.pausedUntil = now + Math.min(MAX_PAUSE_MS, (now - start) * PAUSE_FACTOR);
    return { closed, isSaved: await saving };
  }

  private async save(changed: Record<ListName, Set<string>>): Promise<boolean> {
    const isUnsaved = this.hasFailed || changed.users.size + changed.sessions.size > 0;
    if (this.file === undefined || !isUnsaved) return true;
    if (this.isClosed) return false;
    const recordsOf = (list: ListName): Revocation[] =>
      [...changed[list]].flatMap((key) => this.revocations.lists[list].get(key) ?? []);
    try {
      await this.file.save({ users: recordsOf('users'), sessions: recordsOf('sessions') });
      this.hasFailed = false;
    } catch (error) {
      if (!this.hasFailed)
        this.log.error('cannot save the token revocations; they stay in effect, and the write is retried', {
          path: this.file.path,
          reason: (error as Error).message,
        });
      this.hasFailed = true;
    }
    return !this.hasFailed;
  }
}
