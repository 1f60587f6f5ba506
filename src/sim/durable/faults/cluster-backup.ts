/** The job `lumesh storage backup --cluster`. It judges its snapshots only by the node records, as the command does. */

import { type Roster, type RosterMember, storingMembers } from '../../../core/history/durable/model/roster.js';
import { holdsEveryChannel, recordForDisk, settledRosterOf } from '../../../core/history/durable/model/shared-copy.js';
import type { NodeRecord } from '../../../core/history/durable/model/store.js';
import type { SeededRandom } from '../../world/random.js';
import type { DiskSnapshot } from '../../world/sim-store.js';
import type { DurableCluster } from '../durable-cluster.js';
import type { DurableSite } from '../site.js';
import type { FaultTimers } from './fault-timers.js';

/** The contents of each site's disk after a restore. The other sites get empty disks. */
export type RestoredDisks = ReadonlyMap<DurableSite, DiskSnapshot>;

export interface Copies {
  readonly disks: RestoredDisks;
  /** True if all disks come from the snapshot of one store. */
  readonly isShared: boolean;
}

export class ClusterBackup {
  constructor(
    private readonly cluster: DurableCluster,
    private readonly timers: FaultTimers,
    private readonly random: SeededRandom,
  ) {}

  /** Runs the command once, through the API of the site. `done` receives null if it refuses or fails. */
  run(api: DurableSite, done: (copies: Copies | null) => void): void {
    const record = this.snapshotOf(api)?.nodeRecord ?? null;
    const roster = settledRosterOf(record);
    if (roster === null) return done(null);
    const members = this.membersToCopy(roster);
    const isSettled = (other: NodeRecord | null): boolean => this.isSameTerm(other, record!);
    const others = this.membersToAsk(roster);
    if (!others.every((one) => isSettled(this.snapshotOf(this.siteOf(one))?.nodeRecord ?? null))) return done(null);
    const snapshots = new Map<string, DiskSnapshot>();
    // A node that is busy or paused takes its snapshot late.
    const spreadMs = this.random.pick([5, 50, 50, 2000]);
    const copy = ([member, ...rest]: RosterMember[]): void =>
      this.timers.later(this.random.logUniform(0.1, spreadMs), () => {
        const snapshot = this.snapshotOf(this.siteOf(member));
        if (snapshot === null || !isSettled(snapshot.nodeRecord)) return done(null);
        this.cluster.note(member.nodeId, 'is backed up');
        snapshots.set(member.nodeId, snapshot);
        if (rest.length > 0) copy(rest);
        else done({ disks: this.distribute(roster, snapshots), isShared: snapshots.size === 1 });
      });
    copy(members);
  }

  /** Returns the members whose stores are copied, in the order of their snapshots. */
  membersToCopy(roster: Roster): RosterMember[] {
    const members = this.random.shuffle(storingMembers(roster));
    return holdsEveryChannel(roster) ? members.slice(0, 1) : members;
  }

  /**
   * Returns the members that must be settled in the term after the backup has begun. The copied one is not enough: if the
   * others have continued without it, its record is still settled, but its store lacks acknowledged messages.
   */
  membersToAsk(roster: Roster): RosterMember[] {
    return storingMembers(roster);
  }

  isSameTerm(record: NodeRecord | null, first: NodeRecord): boolean {
    const isSameCluster = record?.rosters?.clusterId === first.rosters!.clusterId;
    return isSameCluster && settledRosterOf(record)?.number === settledRosterOf(first)!.number;
  }

  private siteOf({ nodeId }: RosterMember): DurableSite {
    return this.cluster.sites.find((site) => site.nodeId === nodeId)!;
  }

  /** Returns null if the site has no process. The files can already contain the batch that is being synced. */
  private snapshotOf(site: DurableSite): DiskSnapshot | null {
    return this.cluster.isUp(site) ? site.disk.snapshot(this.random.chance(0.5)) : null;
  }

  /** Gives each member its own snapshot, or else the only one, as `lumesh storage restore` does. */
  private distribute(roster: Roster, snapshots: ReadonlyMap<string, DiskSnapshot>): RestoredDisks {
    const [first] = snapshots.values();
    return new Map(
      storingMembers(roster).map((member) => {
        const snapshot = snapshots.get(member.nodeId) ?? first;
        return [this.siteOf(member), { ...snapshot, nodeRecord: recordForDisk(snapshot.nodeRecord!, member) }];
      }),
    );
  }
}
