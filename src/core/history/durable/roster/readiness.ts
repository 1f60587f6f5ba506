/**
 * Decides whether an operator who waits for `/readyz` may stop the next node. A node that the cluster counts on for copies
 * that it does not have yet is never ready, whatever happens to the other nodes meanwhile.
 */

import type { DiskIdentity } from '../disk/disk-identity.js';
import { diskIdsOf, openRosters, type Roster, type RosterLog } from '../model/roster.js';

export class Readiness {
  /** True until the first term after the start is known to move no data, or the cluster turns out to be waiting. */
  private isStarting = true;
  /** True if the store was empty when this process began to use it. */
  private isNew = false;
  /** True once this node has learned that a roster exists. */
  private knowsCluster = false;
  /** True once a roster with this disk as a member has settled. */
  private hasCopies = false;

  constructor(private readonly identity: Pick<DiskIdentity, 'record'>) {}

  get isCatchingUp(): boolean {
    return !this.hasCopies && (this.isStarting || this.lacksCopies);
  }

  private get lacksCopies(): boolean {
    const { rosters, isRestored } = this.identity.record;
    if (this.isNew) return this.knowsCluster || rosters !== null;
    const [oldest, ...later] = openRosters(rosters);
    return later.some((roster) => this.isMemberOf(roster)) && (isRestored || !this.isMemberOf(oldest));
  }

  /** Called when the store has been opened or emptied. */
  storeOpened(): void {
    this.isNew = this.identity.record.rosters === null;
    this.hasCopies = false;
  }

  clusterSeen(): void {
    this.knowsCluster = true;
  }

  /** A waiting cluster needs its nodes to start, and a rollout that waits for readiness would not start them. */
  clusterWaits(): void {
    this.isStarting = false;
  }

  /** If all open rosters have the same members, every replica is where the cluster expects it. */
  termActivated(log: RosterLog): void {
    const memberLists = openRosters(log).map(({ members }) => [...diskIdsOf(members)].sort().join());
    if (new Set(memberLists).size === 1) this.isStarting = false;
  }

  rosterSettled(roster: Roster): void {
    this.isStarting = false;
    this.hasCopies ||= this.isMemberOf(roster);
  }

  private isMemberOf({ members }: Roster): boolean {
    return diskIdsOf(members).has(this.identity.record.diskId);
  }
}
