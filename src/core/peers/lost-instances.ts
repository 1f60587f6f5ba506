/**
 * Remembers processes that left the view without a graceful leave. Such a process may have kept publishing messages
 * that this node missed. If the same process returns, its sequence numbers reveal the gap (frame-dispatcher.ts). If it
 * has restarted, only this class can reveal the gap (rule 12 in docs/internals/routing.md).
 */
import type { Identity } from '../frames/index.js';
import { setBounded } from '../util/bounded-map.js';

/** Maximum number of node IDs remembered, equal to the tombstone limit. The oldest is evicted first. */
const MAX_NODES = 4096;
/** Maximum number of lost instances remembered for one node ID. More would not change the result. */
const MAX_INSTANCES = 4;

export class LostInstances {
  /** The lost instance IDs of each node, with the most recently lost node last. */
  private readonly lost = new Map<string, readonly number[]>();
  /** The instance ID of each node that sent this node a goodbye, which proves that this node was in its last view. */
  private readonly leftGracefully = new Map<string, number>();

  /** Records that a process has left the view or was reported dead. */
  ended(process: Identity): void {
    if (this.hasSaidGoodbye(process)) return;
    const { nodeId, boot } = process;
    const instances = this.lost.get(nodeId) ?? [];
    if (!instances.includes(boot)) setBounded(this.lost, nodeId, [...instances, boot].slice(-MAX_INSTANCES), MAX_NODES);
  }

  /** Records a graceful leave. The goodbye may arrive after gossip has already reported the departure. */
  saidGoodbye({ nodeId, boot }: Identity): void {
    const instances = this.lost.get(nodeId)?.filter((instance) => instance !== boot) ?? [];
    if (instances.length > 0) this.lost.set(nodeId, instances);
    else this.lost.delete(nodeId);
    setBounded(this.leftGracefully, nodeId, boot, MAX_NODES);
  }

  hasSaidGoodbye({ nodeId, boot }: Identity): boolean {
    return this.leftGracefully.get(nodeId) === boot;
  }

  /**
   * Called when a session begins. Returns true, once, if the process replaces a lost instance with the same node ID.
   */
  follows({ nodeId, boot }: Identity): boolean {
    const instances = this.lost.get(nodeId) ?? [];
    this.lost.delete(nodeId);
    return instances.some((instance) => instance !== boot);
  }
}
