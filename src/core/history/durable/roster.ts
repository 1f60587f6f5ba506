/**
 * Rosters record which disks may hold acknowledged data. A roster is a numbered list of members that every node syncs
 * before anyone uses it. Nodes store rosters as they are declared here, so these types are part of the storage format.
 * See docs/internals/durability.md.
 */

export interface Disk {
  readonly nodeId: string;
  readonly diskId: string;
}

export interface RosterMember extends Disk {
  readonly zone: string;
}

export interface Roster {
  /** The term of all writes under this roster. Rosters can share a number, but only one of them is ever activated. */
  readonly number: number;
  /** The nodes that store replicas, sorted by node ID. */
  readonly members: readonly RosterMember[];
  /** The disks of which a majority must be present to form a later roster (rule D2). */
  readonly voters: readonly Disk[];
  /** The number of replicas per channel. */
  readonly replicas: number;
  /** The fewest members that a later roster may have. It is 1 only until a single-node cluster has grown to three. */
  readonly minMembers: number;
}

/** What a node knows about the rosters of its cluster. */
export interface RosterLog {
  /** A random ID that is created with the first roster. */
  readonly clusterId: string;
  /** The newest roster to which all channels were transferred, or null before the first one. */
  readonly settled: Roster | null;
  /** The later rosters, oldest first. Together with `settled`, they are the open rosters. */
  readonly unsettled: readonly Roster[];
  /** The disks that an operator has declared permanently lost. */
  readonly forgotten: readonly Disk[];
}
