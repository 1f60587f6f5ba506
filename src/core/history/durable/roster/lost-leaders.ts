/**
 * If a term begins without a leader, the remaining replicas commit that leader's last entries without delivering them.
 * Channel subscribers fetch those entries. Pattern subscribers do not know which channels to fetch, so they get a gap,
 * unless the leader returns soon and its term lists the channels that have changed (rule D16).
 */

import type { CoreContext } from '../../../context.js';
import type { Cancel } from '../../../ports.js';
import type { GroupOwner } from '../../leader/group.js';
import { patternsOf } from '../../log/policy.js';
import { mayBeOfTerm } from '../model/epoch-names.js';
import type { Placement } from '../model/placement.js';
import { nodeIdsOf, openRosters, type Roster, storingMembers } from '../model/roster.js';

export class LostLeaders {
  /** While a gap is postponed, the last placement before a leader was lost. */
  private pending: { readonly before: Placement; readonly cancel: Cancel } | null = null;
  /** True once a node with a disk has connected while this node was serving clients. */
  private hasMetDiskWhileReady = false;

  constructor(
    private readonly context: Pick<CoreContext, 'clock' | 'timeouts' | 'selfId'>,
    private readonly owner: Pick<GroupOwner, 'host' | 'checkPatterns'>,
  ) {}

  diskConnected(): void {
    this.hasMetDiskWhileReady ||= this.owner.host.phase === 'ready';
  }

  /**
   * Reports a gap if pattern subscribers may have missed messages before the first term that this node learns of. If this node
   * was ready before it connected to a node with a disk, earlier leaders did not know its subscribers. Those leaders cannot
   * report that loss if they have restarted since.
   */
  firstTermBegan(next: Placement): void {
    const [oldest] = openRosters(next.definition.log);
    const knowsEarlierRoster = oldest !== undefined && oldest.number < next.number;
    const canDecide = knowsEarlierRoster && !this.hasMetDiskWhileReady;
    if (canDecide ? mayHaveLostLeader(oldest, next) : next.number > 1) this.notify(next);
  }

  /** `changed` is the list of the term `next`, if it has one. */
  termBegan(before: Placement, next: Placement, changed: readonly string[] | undefined): void {
    const { clock, timeouts } = this.context;
    if (this.pending === null && mayHaveLostLeader(before.roster, next))
      this.pending = { before, cancel: clock.after(timeouts.briefExclusionMs, () => this.raiseGap()) };
    if (this.pending === null) return;
    const since = this.pending.before;
    const absent = nodeIdsOf(storingMembers(since.roster)).filter((nodeId) => !next.hasParticipant(nodeId));
    if (absent.length > 0 && absent.every((nodeId) => this.isConnected(nodeId))) return;
    const isLater = (epoch: string): boolean => isOfTermAfter(epoch, since.number, next.number);
    if (absent.length === 0 && changed !== undefined && this.owner.checkPatterns(changed, isLater)) this.clear();
    else this.raiseGap();
  }

  /** Raises the postponed gap, if there is one. */
  raiseGap(): void {
    if (this.pending === null) return;
    const { before } = this.pending;
    this.clear();
    this.notify(before);
  }

  private notify({ durableRuleSets }: Placement): void {
    this.owner.host.raisePatternGap(patternsOf(durableRuleSets, ({ durable }) => durable === true));
  }

  private clear(): void {
    this.pending?.cancel();
    this.pending = null;
  }

  private isConnected(nodeId: string): boolean {
    return nodeId === this.context.selfId || Boolean(this.owner.host.peers.find(nodeId)?.session);
  }
}

/** Returns true if the epoch may have begun in a term after `first`, up to `last`. */
function isOfTermAfter(epoch: string, first: number, last: number): boolean {
  for (let term = first + 1; term <= last; term++) if (mayBeOfTerm(epoch, term)) return true;
  return false;
}

/** Returns true if a term after `before`, up to `next`, may have begun without a leader that had not handed over its channels. */
function mayHaveLostLeader(before: Roster, next: Placement): boolean {
  const { log } = next.definition;
  // The rosters before a settled one are no longer known.
  if ((log.settled?.number ?? 0) > before.number) return true;
  const missed = openRosters(log).filter(({ number }) => number > before.number && number < next.number);
  const memberLists = missed.map((roster) => nodeIdsOf(storingMembers(roster)));
  return nodeIdsOf(storingMembers(before)).some(
    (nodeId) =>
      !next.hasParticipant(nodeId) ||
      (!next.participant(nodeId).isLeaving && memberLists.some((members) => !members.includes(nodeId))),
  );
}
