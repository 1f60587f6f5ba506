/**
 * Rule D3: a channel resumes only if at least one of its replicas under every open roster is present. Every replica has
 * every acknowledged entry, so such a survivor proves that the newest entries are among the present nodes.
 */

import {
  type Disk,
  diskIdsOf,
  isMajorityAbsent,
  nodeIdsOf,
  openRosters,
  type Roster,
  type RosterLog,
  type RosterRing,
  ringOf,
} from './roster.js';

/** An open roster with its placement. */
class OpenRoster {
  private ring: RosterRing | null = null;
  constructor(readonly roster: Roster) {}

  replicasOf(channel: string): readonly Disk[] {
    const { members, replicas } = this.roster;
    if (members.length <= replicas) return members;
    this.ring ??= ringOf(this.roster);
    return this.disksOf(this.ring.replicas(channel));
  }
  replicaSets(): Disk[][] {
    this.ring ??= ringOf(this.roster);
    return this.ring.replicaSets().map((nodeIds) => this.disksOf(nodeIds));
  }
  private disksOf(nodeIds: readonly string[]): Disk[] {
    return this.roster.members.filter(({ nodeId }) => nodeIds.includes(nodeId));
  }
}

export type Verdict = 'current' | 'unproven' | 'deleted' | 'obsolete' | 'stale';

const NONE: readonly string[] = [];

export class Survivors {
  /** True if no channel has to wait, including channels that no present node knows about. */
  readonly isComplete: boolean;
  private readonly present: ReadonlySet<string>;
  private readonly forgotten: ReadonlySet<string>;
  private readonly settled: OpenRoster | null;
  /** The open rosters that lack enough members for some channel to have no survivor. Usually there are none. */
  private readonly doubtful: readonly OpenRoster[];

  /** The newest open roster of which most voters are absent, which only forgetting allows, or 0. */
  private readonly outvotedTerm: number;

  constructor(log: RosterLog, present: readonly Disk[]) {
    this.present = diskIdsOf(present);
    this.forgotten = diskIdsOf(log.forgotten);
    this.settled = log.settled && new OpenRoster(log.settled);
    this.outvotedTerm = openRosters(log).findLast((roster) => isMajorityAbsent(roster, this.present))?.number ?? 0;
    this.doubtful = openRosters(log)
      .filter(({ members, replicas }) => this.absentOf(members).length >= Math.min(replicas, members.length))
      .map((roster) => new OpenRoster(roster));
    this.isComplete = this.doubtful.every((placement) =>
      placement.replicaSets().every((replicas) => this.awaitedOf(replicas).length === 0),
    );
  }

  /** Returns the nodes that the channel is waiting for, or an empty array if it may resume. */
  missing(channel: string): readonly string[] {
    if (this.isComplete) return NONE;
    return nodeIdsOf(this.doubtful.flatMap((placement) => this.awaitedOf(placement.replicasOf(channel))));
  }

  /**
   * Judges the newest replica that was found for a channel that has its survivors. `holder` is the disk that has it.
   *
   * - `current`: it has all acknowledged entries.
   * - `unproven`: newer entries may have been on forgotten disks.
   * - `deleted`: a roster settled without the channel while the holder was away. The channel had been deleted, or its
   *   creation was never acknowledged.
   * - `obsolete`: like `deleted`, but the cluster may instead have lost the channel with forgotten or reverted disks.
   * - `stale`: the holder was restored from a backup, and an absent replica may have newer entries.
   */
  judge(channel: string, term: number, holder: string): Verdict {
    // A replica that was written in a later term includes everything from the earlier rosters.
    const isLost = (placement: OpenRoster): boolean =>
      placement.roster.number > term && placement.replicasOf(channel).every(({ diskId }) => this.forgotten.has(diskId));
    if (this.doubtful.some(isLost)) return 'unproven';
    if (this.settled === null || term >= this.settled.roster.number) return 'current';
    // When a roster settles, every replica has its effective term. An older replica is therefore left over or restored.
    const replicas = this.settled.replicasOf(channel);
    const { number, losslessSince } = this.settled.roster;
    if (!replicas.some(({ diskId }) => diskId === holder))
      return term >= (losslessSince || number) ? 'deleted' : 'obsolete';
    return this.absentOf(replicas).every(({ diskId }) => this.forgotten.has(diskId)) ? 'current' : 'stale';
  }

  /** True if enough members of an open roster are absent for some channel to have no replica left. */
  get hasLostReplicas(): boolean {
    return this.doubtful.length > 0;
  }

  /** Returns the number of the settled roster if the disk is a replica of the channel under it, otherwise 0. */
  settledTermOf(channel: string, diskId: string): number {
    return this.settled?.replicasOf(channel).some((disk) => disk.diskId === diskId) ? this.settled.roster.number : 0;
  }

  /** Returns true if absent voters could have continued a replica of this term under a roster that no present node knows. */
  mayHaveContinued(term: number): boolean {
    return term <= this.outvotedTerm;
  }

  private absentOf(disks: readonly Disk[]): Disk[] {
    return disks.filter(({ diskId }) => !this.present.has(diskId));
  }

  /** Returns the replicas that are not forgotten if none of the replicas is present. */
  private awaitedOf(replicas: readonly Disk[]): Disk[] {
    const absent = this.absentOf(replicas);
    return absent.length < replicas.length ? [] : absent.filter(({ diskId }) => !this.forgotten.has(diskId));
  }
}
