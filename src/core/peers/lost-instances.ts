/**
 * Remembers processes that left the view without a graceful leave. Such a process may have kept publishing messages
 * that this node missed. If the same process returns, its sequence numbers reveal the gap (frame-dispatcher.ts). If it
 * has restarted, only this record does (rule 12 in docs/internals/routing.md).
 */
import type { Identity } from '../frames/index.js';
import { setBounded } from '../util/bounded-map.js';

/** Maximum number of node IDs remembered, equal to the tombstone limit. The oldest is evicted first. */
const MOST = 4096;
/** Maximum number of lost instances remembered for one node ID. More would not change the result. */
const MOST_LIVES = 4;

export class LostInstances {
  /** The lost instance IDs of each node, with the most recently lost node last. */
  private readonly lost = new Map<string, readonly number[]>();
  /** The instance ID of each node that sent this node a goodbye, which proves that this node was in its last view. */
  private readonly parted = new Map<string, number>();

  /** Records that a process has left the view or was reported dead. */
  ended({ nodeId, boot }: Identity): void {
    if (this.parted.get(nodeId) === boot) return;
    const lives = this.lost.get(nodeId) ?? [];
    if (!lives.includes(boot)) setBounded(this.lost, nodeId, [...lives, boot].slice(-MOST_LIVES), MOST);
  }

  /** Records a graceful leave. The goodbye may arrive after gossip has already reported the departure. */
  saidGoodbye({ nodeId, boot }: Identity): void {
    const lives = this.lost.get(nodeId)?.filter((one) => one !== boot) ?? [];
    if (lives.length > 0) this.lost.set(nodeId, lives);
    else this.lost.delete(nodeId);
    setBounded(this.parted, nodeId, boot, MOST);
  }

  /**
   * Called when a session begins. Returns true, once, if the process replaces a lost instance with the same node ID.
   */
  follows({ nodeId, boot }: Identity): boolean {
    const lives = this.lost.get(nodeId) ?? [];
    this.lost.delete(nodeId);
    return lives.some((one) => one !== boot);
  }
}
