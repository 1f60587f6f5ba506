/** Builds rosters for the tests of durable history. A node's disk ID is its name in upper case. */

import type { Roster, RosterLog, RosterMember } from '../../../../src/core/history/durable/model/roster.js';

export const disk = (nodeId: string): RosterMember => ({ nodeId, diskId: nodeId.toUpperCase(), zone: nodeId });

export const disks = (names: string): RosterMember[] => [...names].map(disk);

export function roster(number: number, members: string, voters = members): Roster {
  return { number, members: disks(members), voters: disks(voters), replicas: 3, minMembers: 2 };
}

export function rosterLog(settled: Roster | null, ...unsettled: Roster[]): RosterLog {
  return { clusterId: 'cluster', settled, unsettled, forgotten: [] };
}
