/** Keeps the store's node record: the disk ID (rule D6) and the rosters that this node has accepted. */

import type { Random } from '../../ports.js';
import type { Journal } from './journal.js';
import type { RosterLog } from './roster.js';
import type { NodeRecord } from './store.js';

/** Returns 64 random bits as hexadecimal digits. */
export function randomId(random: Random): string {
  return [random.uint32(), random.uint32()].map((word) => word.toString(16).padStart(8, '0')).join('');
}

export class DiskIdentity {
  diskId = '';
  rosters: RosterLog | null = null;
  replacesDamaged = false;
  private recordId = 0;

  constructor(
    private readonly nodeId: string,
    private readonly journal: Journal,
    private readonly random: Random,
  ) {}

  load(id: number, { diskId, rosters, replacesDamaged }: NodeRecord): void {
    this.recordId = id;
    this.diskId = diskId;
    this.rosters = rosters;
    this.replacesDamaged = replacesDamaged;
  }

  /** Rule D6: a disk without its earlier contents gets a new ID, so it is neither voter nor witness for earlier rosters. */
  renew(replacesDamaged: boolean): void {
    this.diskId = randomId(this.random);
    this.rosters = null;
    this.replacesDamaged = replacesDamaged;
    this.save();
  }

  setRosters(rosters: RosterLog): void {
    this.rosters = rosters;
    this.replacesDamaged = false;
    this.save();
  }

  private save(): void {
    const { diskId, rosters, replacesDamaged } = this;
    this.journal.remove(this.recordId);
    this.recordId = this.journal.add({ kind: 'node', nodeId: this.nodeId, diskId, rosters, replacesDamaged });
  }
}
