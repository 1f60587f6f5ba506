/** Keeps this node's snapshot for a cluster backup, and releases it when its backup has ended or disappeared. */
import { randomUUID } from 'node:crypto';
import type { SnapshotRead } from '../../api/methods/snapshots.js';
import type { ParamsOf, ResultOf } from '../../api/methods/table.js';
import { holdsEveryChannel, settledRosterOf } from '../../core/history/durable/model/shared-copy.js';
import { recordInternalError } from '../../core/monitoring/internal-error.js';
import type { Cancel, Ports } from '../../core/ports.js';
import { isClosed, isExpected, StorageError } from '../../storage/files/errors.js';
import type { LevelStore } from '../../storage/level-store.js';
import type { SnapshotSession } from '../../storage/maintenance/snapshot-session.js';
import { SNAPSHOT_IDLE_SECONDS, withChecksum } from '../../storage/maintenance/snapshot-transfer.js';

export interface SnapshotDeps extends Pick<Ports, 'clock' | 'log' | 'meter'> {
  readonly store: Pick<LevelStore, 'snapshotSession'>;
  readonly clusterName: string;
  readonly workers: string[];
  /** The most that one read returns. */
  readonly partBytes: number;
}

/** A command reads one part at a time, but it repeats a read that has timed out. */
const MAX_READS = 4;

/** Each method rejects with a StorageError whose message is meant for the caller. */
export class LocalSnapshots {
  private current: { readonly id: string; readonly session: SnapshotSession } | null = null;
  private cancelExpiry: Cancel | null = null;
  private reads = 0;

  constructor(private readonly deps: SnapshotDeps) {}

  async prepare(params: ParamsOf<'storage.snapshot.prepare'>): Promise<ResultOf<'storage.snapshot.prepare'>> {
    const { clusterName, workers } = this.deps;
    const id = params.id ?? this.begin();
    const session = this.use(id);
    const ready = !params.database || session.prepareDatabase();
    const roster = settledRosterOf(session.node);
    const isShared = roster !== null && holdsEveryChannel(roster);
    return { id, ready, term: roster?.number ?? 0, holdsEveryChannel: isShared, clusterName, workers };
  }

  async take({ id }: ParamsOf<'storage.snapshot.take'>): Promise<ResultOf<'storage.snapshot.take'>> {
    const session = this.use(id);
    const contents = await session.take();
    return { ...contents, term: settledRosterOf(session.node)?.number ?? 0 };
  }

  /** Returns a part of a file, followed by its CRC-32. Resolves with null if too many reads are waiting for the disk. */
  async read({ id, path, offset }: SnapshotRead): Promise<Buffer | null> {
    const session = this.use(id);
    if (session.isFillingDisk) {
      this.end();
      throw new StorageError(
        'its disk is running out of space, because the snapshot keeps the files that compactions have replaced; enlarge the disk, or back up at a time with fewer writes',
      );
    }
    if (this.reads >= MAX_READS) return null;
    this.reads++;
    return withChecksum(this.deps.partBytes, (buffer) => session.read(path, offset, buffer)).finally(
      () => this.reads--,
    );
  }

  async release({ id }: ParamsOf<'storage.snapshot.release'>): Promise<ResultOf<'storage.snapshot.release'>> {
    if (this.current?.id === id) this.end();
    return {};
  }

  /** Returns the reason why a method has failed, and logs the error if it is a bug. */
  reasonOf(error: unknown): string {
    if (isExpected(error) || isClosed(error)) return (error as Error).message;
    recordInternalError(this.deps, 'a backup', error);
    return 'it had an internal error; see its log';
  }

  private begin(): string {
    this.end();
    this.current = { id: randomUUID(), session: this.deps.store.snapshotSession() };
    return this.current.id;
  }

  private use(id: string): SnapshotSession {
    if (this.current?.id !== id)
      throw new StorageError(
        `its snapshot has ended, because the node has restarted, another backup has begun, or it was not used for ${SNAPSHOT_IDLE_SECONDS} seconds`,
      );
    this.cancelExpiry?.();
    this.cancelExpiry = this.deps.clock.after(SNAPSHOT_IDLE_SECONDS * 1000, () => this.end());
    return this.current.session;
  }

  private end(): void {
    this.current?.session.close().catch((error) => this.reasonOf(error));
    this.current = null;
  }
}
