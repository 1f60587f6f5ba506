/** Chooses the stores of a cluster backup, checks that they belong to one settled term, and describes them in a manifest. */
import { join } from 'node:path';
import { escapeControlChars } from '../../observability/escape-control-chars.js';
import { version } from '../../runtime/version.js';
import type { Manifest } from '../../storage/offline/cluster-backup/manifest.js';
import { CommandError, EXIT } from '../exit.js';
import type { ClientOptions } from '../remote/api-client.js';
import { placeOf, type SettledCluster } from './backup-members.js';
import type { NodeSnapshot } from './remote-snapshot.js';
import { SnapshotCopy } from './snapshot-copy.js';

interface Subject extends SettledCluster {
  readonly time: string;
  /** The names of all nodes with disks that the status has mentioned. */
  readonly disks: readonly string[];
}

const refusal = (text: string): CommandError =>
  new CommandError(EXIT.refused, escapeControlChars(`cannot back up the cluster: ${text}`));

export const notSettled = (reason: string): CommandError =>
  refusal(`${reason}; try again when lumesh storage status shows every node as settled`);

export class ClusterCopy {
  private readonly snapshots: NodeSnapshot[] = [];

  constructor(
    private readonly options: ClientOptions & { readonly from?: string },
    private readonly cluster: Subject,
    private readonly folder: string,
    private readonly warn: (text: string) => void,
  ) {}

  run(): Promise<Manifest> {
    const copy = new SnapshotCopy(this.options, this.warn);
    return this.copyWith(copy).finally(() => copy.release());
  }

  private async copyWith(copy: SnapshotCopy): Promise<Manifest> {
    const { time, clusterId, term, members } = this.cluster;
    for (const { nodeId } of members) this.snapshots.push(await copy.begin(nodeId));
    for (const { node, prepared } of this.snapshots) this.checkTerm(node, prepared.term);
    const sources = this.chooseSources();
    const taken = await copy.take(this.snapshots, sources);
    for (const { snapshot, contents } of taken) this.checkTerm(snapshot.node, contents.term);
    const files = await copy.download(taken, this.folder, (node) => this.folderOf(node));

    const stores: Manifest['stores'] = [];
    const disks = new Set(this.cluster.disks);
    for (const one of taken.filter(({ snapshot }) => sources.includes(snapshot))) {
      const { node } = one.snapshot;
      const folder = this.folderOf(node);
      const { identity, summary, bytes } = await copy.complete(one, join(this.folder, folder));
      const isMember = members.some(({ nodeId, diskId }) => nodeId === node && diskId === identity.diskId);
      this.checkTerm(node, isMember ? identity.term : 0);
      const { batches: batch, channels, messages, mapEntries } = summary;
      stores.push({ folder, node, batch, channels, entries: messages + mapEntries, bytes });
      for (const other of identity.rosterNodes) disks.add(other);
    }
    const { clusterName } = sources[0].prepared;
    const nodes = this.listNodes(disks, stores);
    return { time, release: version, clusterName, clusterId, term, stores, nodes, files };
  }

  private folderOf(node: string): string {
    return `member-${this.cluster.members.findIndex(({ nodeId }) => nodeId === node) + 1}`;
  }

  /** Returns the nodes whose stores are copied. */
  private chooseSources(): NodeSnapshot[] {
    const { snapshots, options } = this;
    const names = snapshots.map(({ node }) => node);
    if (!snapshots[0].prepared.holdsEveryChannel) {
      if (options.from === undefined) return snapshots;
      throw refusal('it needs every store, because no node holds every channel; omit --from');
    }
    const source = snapshots.find(({ node }) => node === (options.from ?? names[0]));
    if (source === undefined) throw refusal(`--from must be one of ${names.join(', ')}`);
    return [source];
  }

  private checkTerm(node: string, term: number): void {
    if (term !== this.cluster.term) throw notSettled(`the nodes with disks have changed, as ${node} reports`);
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
