/**
 * Rule D16: a term may compare only some channels if its participants have settled on the same placement before, in the
 * base term, and each lists the channels that can have changed since then. The replicas of any other channel were equal
 * when the base term ended, and no participant has written them since.
 */

import { hash128 } from '../../../peers/hash128.js';
import { compareNames } from '../../../util/compare-names.js';
import {
  diskIdsOf,
  isMajorityAbsent,
  openRosters,
  type Roster,
  type RosterLog,
  type RosterMember,
  realDiskId,
  storingMembers,
} from './roster.js';

/** A leaving node stores its list, so this type is part of the storage format. */
export interface ChangeList {
  /** The ID of the base term's roster (ancestry.ts), its `layoutOf`, and the disks that stored replicas under it. */
  readonly rosterId: string;
  readonly layout: string;
  readonly diskIds: readonly string[];
  readonly channels: readonly string[];
}

const encoder = new TextEncoder();

export const listedBytesOf = (channel: string): number => encoder.encode(JSON.stringify(channel)).length + 1;

/**
 * Equal for two rosters if they place every channel on the same disks, and have the same rules. A reboot renames the default
 * zone, so the zones count only by which members share them.
 */
export function layoutOf(roster: Roster): string {
  const zones = roster.members.map(({ zone }) => zone);
  return hashOf(roster, ({ diskId, zone }) => [diskId, zones.indexOf(zone)]);
}

/** The layout that the roster will have when the members that are away have returned. */
export const completeLayoutOf = (roster: Roster): string =>
  layoutOf({ ...roster, members: roster.members.map((member) => ({ ...member, diskId: realDiskId(member) })) });

/** The layout in the lists of release 0.7.0. */
const formerLayoutOf = (roster: Roster): string => hashOf(roster, ({ diskId, zone }) => [diskId, zone]);

function hashOf({ members, replicas, rules }: Roster, fieldsOf: (member: RosterMember) => unknown[]): string {
  const placed = members.map((member) => [member.nodeId, ...fieldsOf(member)]);
  const { a, b } = hash128(JSON.stringify([placed, replicas, rules]));
  return `${a}-${b}`;
}

/** Returns the sorted union of the participants' lists, or undefined if the log's last roster must compare all channels. */
export function mergeChangeLists(
  log: RosterLog,
  participants: readonly { readonly diskId: string; readonly changes?: ChangeList }[],
  maxBytes: number,
): ChangeList | undefined {
  const base = participants[0].changes;
  const open = openRosters(log);
  const next = open.at(-1)!;
  if (base === undefined || participants.length !== base.diskIds.length) return undefined;
  if (base.layout !== layoutOf(next) && base.layout !== formerLayoutOf(next)) return undefined;
  if (participants.some(({ changes }) => changes?.rosterId !== base.rosterId)) return undefined;
  if (!open.every((roster) => leavesEqualReplicasAlone(roster, next))) return undefined;
  const channels = [...new Set(participants.flatMap(({ changes }) => changes!.channels))];
  const bytes = channels.reduce((sum, channel) => sum + listedBytesOf(channel), 0);
  return bytes > maxBytes ? undefined : { ...base, channels: channels.sort(compareNames) };
}

/** Returns true if the open roster gives `TakeoverPlanner.isUnchanged` no reason to take over replicas that are equal. */
function leavesEqualReplicasAlone(roster: Roster, next: Roster): boolean {
  const present = diskIdsOf(storingMembers(next));
  const storing = storingMembers(roster);
  // If at most one disk was missing, the roster included one of any two replicas.
  const mayLack = next.replicas > 1 ? 1 : 0;
  // Any number of members can have been away, such as the workers of a machine, because each channel kept two replicas (D15).
  const hasSamePlacement = completeLayoutOf(roster) === layoutOf(next);
  return (
    storing.every(({ diskId }) => present.has(diskId)) &&
    (storing.length >= present.size - mayLack || hasSamePlacement) &&
    roster.rules === next.rules &&
    !roster.followsBypass &&
    !roster.diverged?.length &&
    !isMajorityAbsent(roster, present)
  );
}
