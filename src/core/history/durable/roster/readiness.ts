/**
 * Decides whether an operator who waits for `/readyz` may stop the next node. A node that the cluster counts on for copies
 * that it does not have yet is never ready, whatever happens to the other nodes meanwhile.
 */

import type { JoinGate } from '../../../membership/join-gate.js';
import type { PeerTable } from '../../../peers/peer-table.js';
import type { DiskIdentity } from '../disk/disk-identity.js';
import { diskIdsOf, openRosters, type Roster, type RosterLog } from '../model/roster.js';

export class Readiness {
  /** True until the first term after the start is known to move no data, or the cluster turns out to be waiting. */
  private isStarting = true;
  /** True if the store was empty when this process began to use it. */
  private isNew = false;
  /** True once this node has learned that a roster exists. */
  private knowsCluster = false;
  /** True if this node was ready when the first roster was formed, and has been a member of every roster since. */
  private isFounder = false;
  /** True once a roster with this disk as a member has settled. */
  private hasCopies = false;
  /** True while the record that ends the wait is being synced. */
  private awaitsSync = false;

  constructor(
    private readonly identity: Pick<DiskIdentity, 'record'>,
    private readonly gate: Pick<JoinGate, 'hasSilentSeeds'>,
    private readonly peers: Pick<PeerTable, 'inView'>,
  ) {}

  get isCatchingUp(): boolean {
    return !this.hasCopies && !this.isFounder && (this.isStarting || this.awaitsSync || this.lacksCopies);
  }

  private get lacksCopies(): boolean {
    const { rosters, isRestored } = this.identity.record;
    // A new node that is cut off cannot tell whether it replaces a disk of a running cluster.
    if (this.isNew) return this.knowsCluster || rosters !== null || this.gate.hasSilentSeeds();
    const [oldest, ...later] = openRosters(rosters);
    return later.some((roster) => this.isMemberOf(roster)) && (isRestored || !this.isMemberOf(oldest));
  }

  /** Called when the store has been opened or emptied. */
  storeOpened(): void {
    this.isNew = this.identity.record.rosters === null;
    this.hasCopies = false;
    this.isFounder = false;
  }

  clusterSeen(): void {
    this.knowsCluster = true;
  }

  /** A waiting cluster needs its nodes to start, and a rollout that waits for readiness would not start them. */
  clusterWaits(): void {
    this.isStarting = false;
  }

  /**
   * Called when the coordinator cannot form a roster. A new node ignores the report until it has contacted all seeds and
   * members. Otherwise, a node that was cut off would be ready between finding the cluster and receiving its first update.
   */
  obstacleReported(): void {
    const mayBeCutOff = this.gate.hasSilentSeeds() || this.peers.inView.some((peer) => !peer.hasHadSession);
    if (!this.isNew || !mayBeCutOff) this.clusterWaits();
  }

  /** Called before the node records a roster. A new cluster has nothing to copy, so its nodes stay ready. */
  rosterAccepting(log: RosterLog): void {
    this.isFounder ||= this.isNew && log.settled === null && !this.isCatchingUp;
    this.isFounder &&= openRosters(log).every((roster) => this.isMemberOf(roster));
  }

  /** If all open rosters have the same members, every replica is where the cluster expects it. */
  termActivated(log: RosterLog): void {
    const memberLists = openRosters(log).map(({ members }) => [...diskIdsOf(members)].sort().join());
    if (new Set(memberLists).size === 1) this.isStarting = false;
  }

  /** Called before the node records that a roster has settled. */
  rosterSettling(): void {
    this.awaitsSync = this.isCatchingUp;
  }

  /** Called once that record is on disk. Until then, a crash could make the cluster depend on the earlier disks again. */
  rosterSettled(roster: Roster): void {
    this.awaitsSync = false;
    this.isStarting = false;
    this.hasCopies ||= this.isMemberOf(roster);
  }

  private isMemberOf({ members }: Roster): boolean {
    return diskIdsOf(members).has(this.identity.record.diskId);
  }
}
