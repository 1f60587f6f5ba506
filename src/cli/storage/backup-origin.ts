/** Describes when and from which cluster a backup was taken. */
import { escapeControlChars } from '../../observability/escape-control-chars.js';
import type { ClusterBackup, Manifest } from '../../storage/offline/cluster-backup/manifest.js';

export interface Origin extends Pick<Manifest, 'time' | 'release' | 'clusterName' | 'clusterId' | 'term'> {
  readonly directory: string;
  /** The names that `lumesh storage restore --node` accepts. */
  readonly nodes: readonly string[];
}

export function originOf({ path, manifest }: ClusterBackup): Origin {
  const { time, release, clusterName, clusterId, term } = manifest;
  const nodes = [...new Set(manifest.nodes.map(({ machine }) => machine))];
  return { directory: path, time, release, clusterName, clusterId, term, nodes };
}

export function describeOrigin(backup: ClusterBackup): string {
  const { directory, time, release, clusterName, clusterId, nodes } = originOf(backup);
  const rows = [
    ['Backup', directory],
    ['Taken', `${time} by lumesh ${release}`],
    ['Cluster', `${clusterName} (${clusterId})`],
    ['Nodes', nodes.join(', ')],
  ];
  return rows.map(([name, value]) => `  ${name.padEnd(16)}${escapeControlChars(value)}`).join('\n');
}
