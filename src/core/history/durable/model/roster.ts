/**
 * Rosters record which disks may hold acknowledged data. A roster is a numbered list of members that every node syncs
 * before anyone uses it. Nodes store rosters as they are declared here, so these types are part of the storage format.
 * See docs/internals/durability.md.
 */

import { Ring } from '../../../peers/ring.js';
import { parseJsonOrNull } from '../../../util/json.js';
import { areRuleSets, type RuleSet } from '../../log/policy.js';

export interface Disk {
  readonly nodeId: string;
  readonly diskId: string;
}

export interface RosterMember extends Disk {
  readonly zone: string;
}

/** One channel pattern of a durable rule that no member has any more (removed-rules.ts). */
export interface RemovedRule {
  readonly pattern: string;
  readonly size: number;
  readonly ttlMs: number;
  /** The cluster's running time at which the grace period ends. */
  readonly until: number;
}

export interface Roster {
  /** The term of all writes under this roster. Rosters can share a number, but only one of them is ever activated. */
  readonly number: number;
  /** The nodes that determine the placement, sorted by node ID. All of them store replicas, except those that are away. */
  readonly members: readonly RosterMember[];
  /** The disks of which a majority must be present to form a later roster (rule D2). */
  readonly voters: readonly Disk[];
  /** The number of replicas per channel. */
  readonly replicas: number;
  /** The fewest members that a later roster may have. It is 1 only until a single-node cluster has grown to three. */
  readonly minMembers: number;
  /** The members' rule sets that have durable rules, as JSON. It is empty if a member ran a release before 0.5.0. */
  readonly rules?: string;
  /** Releases before 0.9.0 ignore and omit them. */
  readonly removedRules?: readonly RemovedRule[];
  /** True if all participants had run without their data directories since the previous roster. */
  readonly followsBypass?: boolean;
  /** The IDs of the participating disks that were written on another branch of the cluster (ancestry.ts). */
  readonly diverged?: readonly string[];
  /**
   * No roster after the one with this number, up to this one, can have overlooked a channel. A channel that existed then
   * and is gone now was therefore deleted. It is 0 or absent if a release before 0.6.0 formed or stored the roster.
   */
  readonly losslessSince?: number;
}

const AWAY = 'away:';

/**
 * Rule D15: a member that is away keeps its place on the ring, but receives no writes. It is listed under the ID of a disk
 * that does not exist, so its real disk is not a survivor of this roster, even to a release that knows nothing of this rule.
 */
export const asAway = (member: RosterMember): RosterMember => ({ ...member, diskId: AWAY + realDiskId(member) });
export const isAway = ({ diskId }: Disk): boolean => diskId.startsWith(AWAY);
export const realDiskId = (disk: Disk): string => (isAway(disk) ? disk.diskId.slice(AWAY.length) : disk.diskId);

/** Returns the members that store replicas. */
export const storingMembers = ({ members }: Roster): RosterMember[] => members.filter((member) => !isAway(member));

export function ruleSetsOf({ rules }: Roster): RuleSet[] | null {
  const sets = rules ? parseJsonOrNull(rules) : null;
  return areRuleSets(sets) ? sets : null;
}

/** The rosters of a cluster, as far as one node knows them. */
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

/** Returns the rosters under which data may have been acknowledged and not yet transferred, oldest first. */
export function openRosters(log: RosterLog | null): Roster[] {
  if (log === null) return [];
  return log.settled === null ? [...log.unsettled] : [log.settled, ...log.unsettled];
}

/** Returns the highest roster number in the log, or 0. */
export function lastTerm(log: RosterLog | null): number {
  return openRosters(log).at(-1)?.number ?? 0;
}

/** The number of forgotten disks that a cluster remembers. */
const MAX_FORGOTTEN = 256;

/**
 * Combines logs of one cluster. Unsettled rosters that differ only in their number impose the same conditions, so only
 * the newest is kept. The log therefore does not grow while the same nodes fail repeatedly.
 */
export function mergeLogs(logs: readonly RosterLog[]): RosterLog {
  let settled: Roster | null = null;
  for (const log of logs)
    if (log.settled !== null && log.settled.number > (settled?.number ?? 0)) settled = log.settled;
  const later = logs
    .flatMap(({ unsettled }) => unsettled)
    .filter(({ number }) => number > (settled?.number ?? 0))
    .sort(byNumber);
  const distinct = new Map(later.map((roster) => [compositionOf(roster), roster]));
  return {
    clusterId: logs[0].clusterId,
    settled,
    unsettled: [...distinct.values()].sort(byNumber),
    forgotten: distinctDisks(logs.flatMap(({ forgotten }) => forgotten)).slice(-MAX_FORGOTTEN),
  };
}

const byNumber = (a: Roster, b: Roster): number => a.number - b.number;

function compositionOf(roster: Roster): string {
  const { members, voters, replicas, minMembers, rules = '', followsBypass = false, diverged = [] } = roster;
  const placement = members.map(({ nodeId, diskId, zone }) => [nodeId, diskId, zone]);
  const voterIds = voters.map(({ diskId }) => diskId);
  return JSON.stringify([placement, voterIds, replicas, minMembers, rules, followsBypass, diverged]);
}

function distinctDisks(disks: readonly Disk[]): Disk[] {
  return [...new Map(disks.map(({ nodeId, diskId }) => [diskId, { nodeId, diskId }])).values()];
}

export const diskIdsOf = (disks: readonly Disk[]): Set<string> => new Set(disks.map(({ diskId }) => diskId));

export const nodeIdsOf = (disks: readonly Disk[]): string[] => [...new Set(disks.map(({ nodeId }) => nodeId))].sort();

/** Returns the members and voters of the open rosters that are neither present nor forgotten. */
export function missingDisks(log: RosterLog | null, present: readonly Disk[]): Disk[] {
  const accounted = diskIdsOf([...present, ...(log?.forgotten ?? [])]);
  const disks = openRosters(log).flatMap((roster) => [...storingMembers(roster), ...roster.voters]);
  return distinctDisks(disks).filter(({ diskId }) => !accounted.has(diskId));
}

/** Returns true if the absent voters could have formed a roster without the others. Only forgetting them allows this. */
export function isMajorityAbsent({ voters }: Roster, present: ReadonlySet<string>): boolean {
  return 2 * voters.filter(({ diskId }) => !present.has(diskId)).length > voters.length;
}

/** The node IDs of each channel's replicas, with the leader first. Equal lists are usually the same array. */
export type RosterRing = Pick<Ring, 'replicas' | 'replicaSets'>;

/** Returns the replica placement of the roster. It depends only on the stored roster, never on the current view. */
export function ringOf({ members, replicas }: Pick<Roster, 'members' | 'replicas'>): RosterRing {
  const zones = new Map(members.map(({ nodeId, zone }) => [nodeId, zone]));
  const ring = new Ring([...zones.keys()], { replicas, replicateAllUpTo: 0 }, zones);
  const away = nodeIdsOf(members.filter(isAway));
  if (away.length === 0) return ring;
  const known = new Map<readonly string[], readonly string[]>();
  const withoutAway = (placed: readonly string[]): readonly string[] => {
    if (!known.has(placed))
      known.set(
        placed,
        placed.filter((nodeId) => !away.includes(nodeId)),
      );
    return known.get(placed)!;
  };
  return {
    replicas: (channel) => withoutAway(ring.replicas(channel)),
    replicaSets: () => ring.replicaSets().map(withoutAway),
  };
}
