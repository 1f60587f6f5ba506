/** Adjusts the node record of a repaired store. See docs/internals/repair.md "The node record". */
import { randomBytes } from 'node:crypto';
import { lastTerm, openRosters, type Roster } from '../../../core/history/durable/model/roster.js';
import type { NodeRecord } from '../../../core/history/durable/model/store.js';

/** The highest term, time and running time that the channels of a store contain. */
export interface Horizon {
  term: number;
  time: number;
  runningMs: number;
}

/** The default of `cluster.ring.replicas`, which matters only if more nodes join later. */
const REPLICAS = 3;

const randomId = (): string => randomBytes(8).toString('hex');

export function hasReplicas(node: NodeRecord | null): boolean {
  return openRosters(node?.rosters ?? null).some(({ members, replicas }) => members.length > 1 && replicas > 1);
}

/** Returns a term that is lower than the effective term of every intact replica, or 1 (rule D4). */
export const termBeforeReplicas = ({ rosters }: NodeRecord): number => Math.max(1, (rosters?.settled?.number ?? 0) - 1);

/** Returns the record for a store that may differ from the one that the node wrote. */
export function repairedNode(found: NodeRecord | null, horizon: Horizon): NodeRecord | null {
  if (horizon.term === 0 && found === null) return null;
  // The list of changed channels would keep the next term from comparing the repaired ones (rule D16).
  const { changes: _changes, ...node } = found ?? newNode(horizon);
  const rosters = openRosters(node.rosters);
  if (rosters.some(({ members }) => members.length > 1)) return { ...node, isRestored: true };
  if (lastTerm(node.rosters) >= horizon.term) return node;
  // The next roster needs a higher number than every head, because the term of a replica never goes back.
  const disk = { nodeId: node.nodeId, diskId: node.diskId };
  const alone = { members: [{ ...disk, zone: disk.nodeId }], voters: [disk], replicas: REPLICAS, minMembers: 1 };
  const settled: Roster = { ...(rosters.at(-1) ?? alone), number: horizon.term };
  const { clusterId = randomId(), forgotten = [] } = node.rosters ?? {};
  return { ...node, replacesDamaged: false, ancestry: null, rosters: { clusterId, settled, unsettled: [], forgotten } };
}

function newNode({ time, runningMs }: Horizon): NodeRecord {
  return {
    nodeId: 'repaired',
    diskId: randomId(),
    replacesDamaged: false,
    rosters: null,
    ancestry: null,
    clock: { time, wallTime: time, runningMs, gaps: [] },
    isRetired: false,
    isRestored: false,
    wasBypassed: false,
  };
}
