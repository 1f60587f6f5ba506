/** Checks the state of a cluster after its faults: the roster is settled, and exactly the replicas hold each channel. */

import type { EntryRecord, StreamRecord } from '../../core/history/durable/store.js';
import { positionAt } from '../../core/history/log/position.js';
import { type DurableCluster, type DurableSite, statusOf } from './durable-cluster.js';
import type { LogModel } from './log-model.js';
import { replicasIn } from './roster-model.js';
import type { DurableWorkload } from './workload.js';

/** Returns null if all running nodes have settled on a roster that consists of them, otherwise the reason. */
export function rosterBlocker(cluster: DurableCluster): string | null {
  const settled = cluster.rosters.newestSettled();
  const running = cluster.nodes.map(({ nodeId }) => nodeId).sort();
  if (running.length === 0) return 'no node is running';
  for (const node of cluster.nodes) {
    if (node.mesh.phase !== 'ready') return `${node.name} is ${node.mesh.phase}`;
    const { state, obstacle, term, members, waitingChannels, full } = statusOf(node);
    const { disk } = node.site as DurableSite;
    if (state !== 'settled') return `${node.name} is ${state}: ${obstacle?.text ?? 'no obstacle'}`;
    if (waitingChannels > 0) return `${node.name} has ${waitingChannels} waiting channels`;
    if (full.length > 0) return `${node.name} regards ${full.join(', ')} as full`;
    if (term !== settled?.number || disk.nodeRecord?.rosters?.settled?.number !== term)
      return `${node.name} has not stored roster ${term} as the newest settled roster`;
    if (members.map(({ nodeId }) => nodeId).join() !== running.join())
      return `the roster of ${node.name} has the members ${members.map(({ nodeId }) => nodeId)}, but ${running} are running`;
  }
  return null;
}

interface StoredReplica {
  readonly streams: StreamRecord[];
  readonly entries: EntryRecord[];
}

function storedReplica({ disk }: DurableSite, channel: string): StoredReplica {
  const stored: StoredReplica = { streams: [], entries: [] };
  for (const record of disk.records.values()) {
    if (record.kind === 'node' || record.channel !== channel) continue;
    if (record.kind === 'stream') stored.streams.push(record);
    else stored.entries.push(record);
  }
  return stored;
}

/** Returns null if exactly the channel's replicas hold it, in memory and on disk, otherwise the reason. */
export function placementBlocker(cluster: DurableCluster, channel: string): string | null {
  const replicas = replicasIn(cluster.rosters.newestSettled()!, channel);
  for (const node of cluster.nodes) {
    const isReplica = replicas.some(({ nodeId }) => nodeId === node.nodeId);
    const { streams, entries } = storedReplica(node.site as DurableSite, channel);
    if (isReplica !== (node.mesh.explainHistory(channel)?.copy != null))
      return `${node.name} ${isReplica ? 'lacks its' : 'has an extra'} replica of ${channel} in memory`;
    if (isReplica ? streams.length !== 1 : streams.length + entries.length > 0)
      return `${node.name} is ${isReplica ? 'a' : 'not a'} replica of ${channel} and stores ${streams.length} stream records and ${entries.length} messages`;
  }
  return null;
}

/** Checks each stored replica of the channel like a read, because the next power loss would make it the answer. */
export function checkDisks(cluster: DurableCluster, workload: DurableWorkload, model: LogModel): void {
  for (const site of cluster.sites.filter((one) => cluster.isUp(one))) {
    const { streams, entries } = storedReplica(site, model.channel.name);
    if (streams.length === 0) continue;
    const [{ epochHistory, lastOffset }] = streams;
    const messages = entries.map((entry) => ({ ...entry, position: positionAt(epochHistory, entry.offset) }));
    const end = positionAt(epochHistory, Math.max(lastOffset, entries.at(-1)?.offset ?? 0));
    for (const message of messages) workload.see(model, message);
    model.checkRead(`the disk of ${site.nodeId}`, model.baseline(), end, messages);
  }
}
