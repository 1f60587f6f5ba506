/** The steps of one cluster backup, from the snapshots to the manifest. See "Cluster backups" in docs/internals/backups.md. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { escapeControlChars } from '../../observability/escape-control-chars.js';
import { version } from '../../runtime/version.js';
import { StoreDamage } from '../../storage/files/errors.js';
import { sizeOfFiles } from '../../storage/files/files.js';
import { NAMES } from '../../storage/files/layout.js';
import type { SnapshotContents } from '../../storage/maintenance/snapshot-session.js';
import { completeStore, download } from '../../storage/offline/cluster-backup/download.js';
import type { Manifest } from '../../storage/offline/cluster-backup/manifest.js';
import { checkRoomForCopy } from '../../storage/offline/new-database.js';
import { Progress, throttled } from '../../storage/offline/progress.js';
import { verifyStore } from '../../storage/offline/verify.js';
import { CommandError, EXIT } from '../exit.js';
import type { ClientOptions } from '../remote/api-client.js';
import { placeOf, type SettledCluster } from './backup-members.js';
import { progressPrinter, verificationPrinter } from './progress.js';
import { NodeSnapshot } from './remote-snapshot.js';

interface Subject extends SettledCluster {
  readonly time: string;
  /** The names of all nodes with disks that the status has mentioned. */
  readonly disks: readonly string[];
}

interface Taken {
  readonly snapshot: NodeSnapshot;
  readonly contents: SnapshotContents;
}

const POLL_MS = 200;
const WAIT_MESSAGE_MS = 10_000;

const refusal = (text: string): CommandError =>
  new CommandError(EXIT.refused, escapeControlChars(`cannot back up the cluster: ${text}`));

export const notSettled = (reason: string): CommandError =>
  refusal(`${reason}; try again when lumesh storage status shows every node as settled`);

export class ClusterCopy {
  private readonly snapshots: NodeSnapshot[] = [];
  /** Ends the other transfers once one has failed. */
  private readonly failure = new AbortController();
  private error: unknown;

  constructor(
    private readonly options: ClientOptions & { readonly from?: string },
    private readonly cluster: Subject,
    private readonly folder: string,
    private readonly warn: (text: string) => void,
  ) {}

  async run(): Promise<Manifest> {
    let sources: NodeSnapshot[];
    let taken: Taken[];
    let files: Manifest['files'];
    try {
      await this.begin();
      sources = this.chooseSources();
      await this.waitForErasures(sources);
      taken = await this.together(this.snapshots, (snapshot) => this.take(snapshot));
      files = await this.download(taken);
    } finally {
      await Promise.all(this.snapshots.map((snapshot) => snapshot.release()));
    }
    const stores: Manifest['stores'] = [];
    const disks = new Set(this.cluster.disks);
    for (const one of taken.filter(({ snapshot }) => sources.includes(snapshot))) {
      const { store, rosterNodes } = await this.verify(one).catch((error) => failDamaged(one.snapshot, error));
      stores.push(store);
      for (const node of rosterNodes) disks.add(node);
    }
    const { time, clusterId, term } = this.cluster;
    const { clusterName } = sources[0].prepared;
    return {
      time,
      release: version,
      clusterName,
      clusterId,
      term,
      stores,
      nodes: this.listNodes(disks, stores),
      files,
    };
  }

  private folderOf(node: string): string {
    return `member-${this.cluster.members.findIndex(({ nodeId }) => nodeId === node) + 1}`;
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

  private async begin(): Promise<void> {
    for (const { nodeId } of this.cluster.members) {
      const snapshot = await NodeSnapshot.begin(this.options, nodeId, this.failure.signal);
      if (snapshot !== null) this.snapshots.push(snapshot);
    }
  }

  /** Returns the nodes whose stores are copied. */
  private chooseSources(): NodeSnapshot[] {
    const { snapshots, cluster, options } = this;
    const names = snapshots.map(({ node }) => node);
    const older = cluster.members.map(({ nodeId }) => nodeId).filter((node) => !names.includes(node));
    if (snapshots.length === 0) throw refusal('every node with a disk runs a release before 0.16.0; upgrade the nodes');
    for (const { node, prepared } of snapshots) this.checkTerm(node, prepared.term);
    if (!snapshots[0].prepared.holdsEveryChannel) {
      if (older.length > 0)
        throw refusal(`it needs every store, but ${older.join(', ')} run a release before 0.16.0; finish the upgrade`);
      if (options.from === undefined) return snapshots;
      throw refusal('it needs every store, because no node holds every channel; omit --from');
    }
    const source = snapshots.find(({ node }) => node === (options.from ?? names[0]));
    if (source === undefined) throw refusal(`--from must be one of ${names.join(', ')}`);
    if (older.length > 0)
      this.warn(
        `warning: the backup lacks any files in set-aside/ of these nodes, which run a release before 0.16.0: ${escapeControlChars(older.join(', '))}`,
      );
    return [source];
  }

  private checkTerm(node: string, term: number): void {
    if (term !== this.cluster.term) throw notSettled(`the nodes with disks have changed, as ${node} reports`);
  }

  /** The other nodes are asked too, because they would release a snapshot that is not used. */
  private async waitForErasures(sources: readonly NodeSnapshot[]): Promise<void> {
    const report = throttled(WAIT_MESSAGE_MS, (nodes: string[]) =>
      this.warn(`waiting until purged messages are erased from the files of ${escapeControlChars(nodes.join(', '))}`),
    );
    for (; ; await sleep(POLL_MS)) {
      const areReady = await this.together(this.snapshots, (snapshot) => snapshot.prepare(sources.includes(snapshot)));
      if (areReady.every(Boolean)) return;
      report(this.snapshots.filter((_, i) => !areReady[i]).map(({ node }) => node));
    }
  }

  private async take(snapshot: NodeSnapshot): Promise<Taken> {
    const contents = await snapshot.take();
    this.checkTerm(snapshot.node, contents.term);
    return { snapshot, contents };
  }

  private async download(taken: readonly Taken[]): Promise<Manifest['files']> {
    const sizes = taken.flatMap(({ contents: { bytes, files } }) => [
      bytes,
      ...files.filter(({ path }) => !path.startsWith(`${NAMES.database}/`)).map((file) => file.bytes),
    ]);
    const total = sizes.reduce((sum, bytes) => sum + bytes, 0);
    await checkRoomForCopy(this.folder, total, 'the backup');
    const progress = new Progress(total, progressPrinter(this.warn));
    const files = await this.together(taken, async ({ snapshot, contents }) => {
      const read = async (path: string, offset: number): Promise<Buffer> => {
        const part = await snapshot.read(path, offset);
        progress.advance(part.length);
        return part;
      };
      const folder = join(this.folder, this.folderOf(snapshot.node));
      const listed = await download({ ...contents, read }, folder).catch((error) => failDamaged(snapshot, error));
      await snapshot.release();
      return listed;
    });
    return files.flat();
  }

  /** Runs the checks that a restore will run. Also returns the names in the store's list of nodes with disks. */
  private async verify({
    snapshot: { node },
    contents,
  }: Taken): Promise<{ store: Manifest['stores'][number]; rosterNodes: readonly string[] }> {
    const folder = this.folderOf(node);
    const path = join(this.folder, folder);
    const { diskId, term, rosterNodes } = await completeStore(contents, path);
    const isMember = this.cluster.members.some((member) => member.nodeId === node && member.diskId === diskId);
    this.checkTerm(node, isMember ? term : 0);
    // The download has already checked the tables.
    const { damage, summary } = await verifyStore(path, verificationPrinter(this.warn), () => Promise.resolve());
    if (summary === null) throw new StoreDamage(damage!);
    const { batches: batch, channels, messages, mapEntries } = summary;
    const bytes = await sizeOfFiles(join(path, NAMES.database));
    const store = { folder, node, batch, channels, entries: messages + mapEntries, bytes };
    return { store, rosterNodes };
  }

  private listNodes(disks: ReadonlySet<string>, stores: Manifest['stores']): Manifest['nodes'] {
    const workers = new Map(this.snapshots.map(({ node, prepared }) => [node, prepared.workers]));
    const names = [...disks].sort();
    return names.map((node) => {
      const diskId = this.cluster.members.find(({ nodeId }) => nodeId === node)?.diskId;
      const store = (stores.find((one) => one.node === node) ?? stores[0]).folder;
      const member = diskId === undefined ? null : { diskId, store, folder: this.folderOf(node) };
      return { node, ...placeOf(node, workers, names), member };
    });
  }
}

function failDamaged({ node }: NodeSnapshot, error: unknown): never {
  if (!(error instanceof StoreDamage)) throw error;
  throw refusal(
    `the copy of ${node} is damaged: ${error.message}; stop that node and run lumesh storage verify on its data directory`,
  );
}
