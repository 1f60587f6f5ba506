/** Copies the snapshots of some nodes to this machine. See "Cluster backups" in docs/internals/backups.md. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { escapeControlChars } from '../../observability/escape-control-chars.js';
import { StoreDamage } from '../../storage/files/errors.js';
import { sizeOfFiles } from '../../storage/files/files.js';
import { NAMES } from '../../storage/files/layout.js';
import { completeStore, download } from '../../storage/offline/cluster-backup/download.js';
import type { Manifest } from '../../storage/offline/cluster-backup/manifest.js';
import { checkRoomForCopy } from '../../storage/offline/new-database.js';
import { Progress, throttled } from '../../storage/offline/progress.js';
import { type StoreSummary, verifyStore } from '../../storage/offline/verify.js';
import { CommandError, EXIT } from '../exit.js';
import type { ClientOptions } from '../remote/api-client.js';
import { progressPrinter, verificationPrinter } from './progress.js';
import { NodeSnapshot } from './remote-snapshot.js';

export interface Taken {
  readonly snapshot: NodeSnapshot;
  readonly contents: Awaited<ReturnType<NodeSnapshot['take']>>;
}

export interface CopiedStore {
  readonly identity: Awaited<ReturnType<typeof completeStore>>;
  readonly summary: StoreSummary;
  /** The size of the database's files. */
  readonly bytes: number;
}

const POLL_MS = 200;
const WAIT_MESSAGE_MS = 10_000;

/** The caller must call `release`, whether or not the copy succeeds. */
export class SnapshotCopy {
  private readonly begun: NodeSnapshot[] = [];
  /** Ends the other transfers once one has failed. */
  private readonly failure = new AbortController();
  private error: unknown;

  constructor(
    private readonly options: ClientOptions,
    private readonly warn: (text: string) => void,
  ) {}

  async begin(node: string): Promise<NodeSnapshot> {
    const snapshot = await NodeSnapshot.begin(this.options, node, this.failure.signal);
    this.begun.push(snapshot);
    return snapshot;
  }

  /**
   * Takes all snapshots once the `sources` have finished their erasures. Only the snapshots in `sources` include their
   * node's store.
   */
  async take(snapshots: readonly NodeSnapshot[], sources = snapshots): Promise<Taken[]> {
    const report = throttled(WAIT_MESSAGE_MS, (nodes: string[]) =>
      this.warn(`waiting until purged messages are erased from the files of ${escapeControlChars(nodes.join(', '))}`),
    );
    for (; ; await sleep(POLL_MS)) {
      // The other nodes are asked too, because they would release a snapshot that is not used.
      const areReady = await this.together(snapshots, (snapshot) => snapshot.prepare(sources.includes(snapshot)));
      if (areReady.every(Boolean)) break;
      report(snapshots.filter((_, i) => !areReady[i]).map(({ node }) => node));
    }
    return this.together(snapshots, async (snapshot) => ({ snapshot, contents: await snapshot.take() }));
  }

  /** Writes each snapshot to its folder in `parent`, and returns the files outside the databases. */
  async download(
    taken: readonly Taken[],
    parent: string,
    folderOf: (node: string) => string,
  ): Promise<Manifest['files']> {
    const sizes = taken.flatMap(({ contents: { bytes, files } }) => [
      bytes,
      ...files.filter(({ path }) => !path.startsWith(`${NAMES.database}/`)).map((file) => file.bytes),
    ]);
    const total = sizes.reduce((sum, bytes) => sum + bytes, 0);
    await checkRoomForCopy(parent, total, 'the backup');
    const progress = new Progress(total, progressPrinter(this.warn));
    const files = await this.together(taken, async ({ snapshot, contents }) => {
      const read = async (path: string, offset: number): Promise<Buffer> => {
        const part = await snapshot.read(path, offset);
        progress.advance(part.length);
        return part;
      };
      const folder = join(parent, folderOf(snapshot.node));
      const listed = await download({ ...contents, read }, folder).catch((error) => failDamaged(snapshot, error));
      await snapshot.release();
      return listed;
    });
    return files.flat();
  }

  /** Makes a downloaded store a data directory, and runs the checks that a restore will run. */
  async complete({ snapshot, contents }: Taken, path: string): Promise<CopiedStore> {
    try {
      const identity = await completeStore(contents, path);
      // The download has already checked the tables.
      const { damage, summary } = await verifyStore(path, verificationPrinter(this.warn), () => Promise.resolve());
      if (summary === null) throw new StoreDamage(damage!);
      return { identity, summary, bytes: await sizeOfFiles(join(path, NAMES.database)) };
    } catch (error) {
      return failDamaged(snapshot, error);
    }
  }

  async release(): Promise<void> {
    await Promise.all(this.begun.map((snapshot) => snapshot.release()));
  }

  /** Waits for all tasks, also after a failure, so that none of them writes to a folder that is being deleted. */
  private async together<Item, Result>(
    items: readonly Item[],
    task: (item: Item) => Promise<Result>,
  ): Promise<Result[]> {
    const tasks = items.map(task);
    await Promise.all(
      tasks.map((one) =>
        one.catch((error) => {
          if (!this.failure.signal.aborted) this.error = error;
          this.failure.abort();
        }),
      ),
    );
    if (this.failure.signal.aborted) throw this.error;
    return Promise.all(tasks);
  }
}

function failDamaged({ node }: NodeSnapshot, error: unknown): never {
  if (!(error instanceof StoreDamage)) throw error;
  const text = `the copy of ${node} is damaged: ${error.message}; stop that node and run lumesh storage verify on its data directory`;
  throw new CommandError(EXIT.refused, escapeControlChars(text));
}
