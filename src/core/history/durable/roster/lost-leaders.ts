/**
 * If a term begins without a leader, the remaining replicas commit that leader's last entries without delivering them.
 * Channel subscribers fetch those entries, but pattern subscribers cannot, so they are notified of a gap.
 */

import type { Placement } from '../model/placement.js';
import { nodeIdsOf, openRosters, storingMembers } from '../model/roster.js';

/** Returns true if a term after `before`, up to `next`, may have begun without a leader that had not handed over its channels. */
export function mayHaveLostLeader(before: Placement, next: Placement): boolean {
  const { log } = next.definition;
  // The rosters before a settled one are no longer known.
  if ((log.settled?.number ?? 0) > before.number) return true;
  const missed = openRosters(log).filter(({ number }) => number > before.number && number < next.number);
  const memberLists = missed.map((roster) => nodeIdsOf(storingMembers(roster)));
  return nodeIdsOf(storingMembers(before.roster)).some(
    (nodeId) =>
      !next.hasParticipant(nodeId) ||
      (!next.participant(nodeId).isLeaving && memberLists.some((members) => !members.includes(nodeId))),
  );
}
