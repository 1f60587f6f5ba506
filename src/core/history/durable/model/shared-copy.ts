/** The rules by which the copy of one store restores several nodes. See "Cluster backups" in docs/internals/backups.md. */
import { type Disk, type Roster, ringOf, storingMembers } from './roster.js';
import type { NodeRecord } from './store.js';

/** Returns the roster of a disk that has accepted none since that roster settled, or else null. */
export function settledRosterOf(record: NodeRecord | null): Roster | null {
  return record?.rosters?.unsettled.length === 0 ? record.rosters.settled : null;
}

/** Returns true if every member that stores replicas has a replica of every channel. */
export function holdsEveryChannel(roster: Roster): boolean {
  const { length } = storingMembers(roster);
  return ringOf(roster)
    .replicaSets()
    .every((replicas) => replicas.length === length);
}

/**
 * Returns the record with which a copy of one member's store replaces the store of another member. The copy has every
 * acknowledged entry of that member (rule D1). Its list of changed channels (rule D16) and its lack of space describe
 * only the original disk.
 */
export function recordForDisk({ changes: _changes, ...record }: NodeRecord, { nodeId, diskId }: Disk): NodeRecord {
  return { ...record, nodeId, diskId, isRetired: false };
}
