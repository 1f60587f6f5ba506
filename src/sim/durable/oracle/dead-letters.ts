/** The oracle's knowledge of the dead-letter channel, which one worker pool of a run uses. */

import type { SimNode } from '../../world/sim-node.js';
import { idOf } from '../workloads/workload.js';
import type { RosterModel } from './roster-model.js';

export const DEAD_LETTERS = 'dead';
/** The channel retains every message of a run. */
export const DEAD_LETTER_RULE = { channels: [DEAD_LETTERS], size: 10_000, ttlMs: 30 * 86_400_000, durable: true };

export class DeadLetters {
  /** The IDs of the messages that have reached a disk, and of those that the last read has found. */
  readonly synced = new Set<number>();
  private found = new Set<number>();
  /** The IDs of the dead letters that were stored since the last backup began, and of those that the last one may lack. */
  private recent: number[] = [];
  private doubtful: readonly number[] = [];
  /** The IDs of the dead letters that a restore may have removed without returning them to their pool. */
  private readonly discarded = new Set<number>();

  constructor(private readonly rosters: RosterModel) {}

  onSynced(data: Uint8Array): void {
    this.synced.add(idOf(data));
    this.recent.push(idOf(data));
  }

  /** Must be called in a turn of the node. */
  read({ mesh }: SimNode): void {
    mesh.history.read(DEAD_LETTERS, { limit: DEAD_LETTER_RULE.size }, (outcome) => {
      if (outcome.ok && outcome.recovered) this.found = new Set(outcome.messages.map(({ data }) => idOf(data)));
    });
  }

  /** Returns true if the message is in the channel, or was in it before a loss that the guarantees allow. */
  has(id: number): boolean {
    const mayBeLost = this.rosters.mayRestartEmpty(DEAD_LETTERS) || this.rosters.uncopied.has(DEAD_LETTERS);
    return this.found.has(id) || this.discarded.has(id) || (mayBeLost && this.synced.has(id));
  }

  backupBegan(): void {
    this.recent = [];
  }

  /** The copies of several stores can have a message's removal from its pool without its dead letter. */
  backupEnded(isShared: boolean): void {
    this.doubtful = isShared ? [] : [...this.recent];
  }

  /** Called after a restore. */
  rollBack(): void {
    for (const id of this.doubtful) this.discarded.add(id);
  }
}
