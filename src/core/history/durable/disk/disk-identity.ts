/** Keeps the store's node record: the disk ID (rule D6), the rosters that this node has accepted, and its clock. */

import { invariant } from '../../../../errors.js';
import type { Random } from '../../../ports.js';
import { lastTerm } from '../model/roster.js';
import type { NodeRecord, Store } from '../model/store.js';
import type { Journal } from './journal.js';
import type { RetentionClock } from './retention-clock.js';

/** Returns 64 random bits as hexadecimal digits. */
export function randomId(random: Random): string {
  return [random.uint32(), random.uint32()].map((word) => word.toString(16).padStart(8, '0')).join('');
}

const BLANK = {
  replacesDamaged: false,
  rosters: null,
  ancestry: null,
  clock: null,
  isRetired: false,
  isRestored: false,
  wasBypassed: false,
} as const;

export class DiskIdentity {
  /** The newest record, which may not be on disk yet. */
  record: NodeRecord;

  constructor(
    private readonly nodeId: string,
    private readonly journal: Journal,
    private readonly clock: RetentionClock,
    private readonly random: Random,
  ) {
    this.record = { ...BLANK, nodeId, diskId: '' };
  }

  load({ node, wasDamaged, wasBypassed }: Store): void {
    if (node === null) return this.renew(wasDamaged);
    this.record = node;
    if (node.rosters === null) this.clock.reset();
    if (wasBypassed) this.save({ wasBypassed });
  }

  /** Rule D6: a disk without its earlier contents gets a new ID, so it is neither voter nor survivor of earlier rosters. */
  renew(replacesDamaged: boolean): void {
    this.clock.reset();
    this.save({ ...BLANK, diskId: randomId(this.random), replacesDamaged });
  }

  /** Writes the record with these changes and the current time. */
  save(changes: Partial<NodeRecord> = {}): void {
    const record = { ...this.record, ...changes, nodeId: this.nodeId, clock: this.clock.record() };
    const isRenewed = changes.diskId !== undefined;
    invariant(isRenewed || lastTerm(record.rosters) >= lastTerm(this.record.rosters), "a disk's term never goes back");
    this.record = record;
    this.journal.saveNode(this.record);
  }
}
